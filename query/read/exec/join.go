package exec

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/plan"
)

// loop runs inner for each row of outer.
type loop struct {
	outer, inner operator
	single       bool // outer has at most one row
}

func (l *loop) describe() (string, []operator) {
	if o, ok := l.inner.(*optional); ok {
		return "nested loop left join", []operator{l.outer, o.in}
	}
	return "nested loop", []operator{l.outer, l.inner}
}

func (l *loop) run(x *run, emit func() error) error {
	return l.outer.run(x, func() error { return l.inner.run(x, emit) })
}

// optional has a row of NULLs if its input has none.
type optional struct {
	in        operator
	columns   []plan.Column
	unmatched bool // it has only that row
}

func (o *optional) describe() (string, []operator) { return "left join", []operator{o.in} }

func (o *optional) run(x *run, emit func() error) (err error) {
	found := false
	if o.unmatched {
		found, err = x.first(o.in)
	} else {
		err = o.in.run(x, func() error {
			found = true
			return emit()
		})
	}
	if found || err != nil {
		return err
	}
	for _, c := range o.columns {
		x.frame[c] = datum.Value{}
	}
	return emit()
}

// fullJoin is a left join, followed by the rows of the right side that have no match.
type fullJoin [2]operator

func (f fullJoin) describe() (string, []operator) { return "full join", f[:] }

func (f fullJoin) run(x *run, emit func() error) error {
	if err := f[0].run(x, emit); err != nil {
		return err
	}
	return f[1].run(x, emit)
}

func (p *planner) fullJoin(n *plan.Node, op *plan.Join, have plan.Set) (e estimate) {
	var sides fullJoin
	for i, in := range n.Inputs {
		other := matching(n.Inputs[1-i], op)
		outer, inner := p.build(in, need{have: have}), p.build(other, need{have: have.Union(in.Produces)})
		sides[i], e.rows = &loop{outer: outer.op, inner: &optional{inner.op, p.used(other), i == 1}}, e.rows+outer.rows*inner.rows
		e.include(&outer, 1)
		e.include(&inner, outer.rows)
	}
	e.op = sides
	return e
}

// matching returns the rows of one input that satisfy the conditions of a join.
func matching(in *plan.Node, j *plan.Join) *plan.Node { return plan.New(&plan.Join{On: j.On}, in) }
