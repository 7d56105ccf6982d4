package exec

import (
	"cmp"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/routine/callback"
)

// stepsPerEffect is allowed in addition for each callback with effects, which costs as much in DuckDB.
const stepsPerEffect = 4

var errCallback = &Fallback{Reason: "it calls a function, which this execution may not do"}

// callback computes a plan.Callback.
func (s *subquery) callback(x *run, t datum.Type) (v datum.Value, err error) {
	if x.Calls == nil {
		return v, errCallback
	}
	args := make([]datum.Value, len(s.Fields))
	for i, field := range s.Fields {
		if v, err = x.eval(field); err != nil {
			return v, err
		}
		args[i] = datum.Shown(v)
	}
	v, err = x.Calls.Call(s.Target, args)
	if err == nil && s.Effects {
		x.extraSteps += stepsPerEffect
		err = x.reserve(callback.RecordSize(v)) // it must fall back before the journal is full
	}
	if err != nil || v.IsNull() || v.Fits(t) {
		return v, err
	}
	return datum.Convert(v, t)
}

// isDue reports whether s must run even if the columns that it reads are unchanged. One evaluation of
// an expression may read a column several times, but causes its effects once.
func (s *subquery) isDue(x *run) bool {
	if !s.Effects || s.Rows != nil && len(s.reads) == 0 || x.caused[s] == x.evaluation {
		return false
	}
	if x.caused == nil {
		x.caused = map[*subquery]int{}
	}
	x.caused[s] = x.evaluation
	return true
}

// numbers yields the row numbers of a statement-local relation. It needs no list, so that LIMIT can
// end a long one.
type numbers struct {
	first, last *plan.Scalar
	column      plan.Column
}

// unnestOperator returns numbers for a series up to the result of a callback.
func (p *planner) unnestOperator(op *plan.Unnest) operator {
	series := p.LazyOf(op.Lists[0].Node)
	if len(op.Columns) == 1 && series != nil && series.Kind == plan.Series && len(series.Fields) == 2 {
		if last := p.LazyOf(series.Fields[1].Node); last != nil && last.Kind == plan.Callback {
			return numbers{series.Fields[0], series.Fields[1], op.Columns[0]}
		}
	}
	return unnest{op}
}

func (numbers) describe() (string, []operator) { return "list", nil }

func (n numbers) run(x *run, emit func() error) error {
	first, err := x.eval(n.first)
	if first.IsNull() {
		return err
	}
	last, err := x.eval(n.last)
	for i := first.Int(); err == nil && !last.IsNull() && i >= first.Int() && i <= last.Int(); i++ {
		x.frame[n.column] = datum.IntOf(datum.BigInt, i)
		err = cmp.Or(emit(), x.step(1))
	}
	return err
}
