package exec

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/plan"
)

// subquery computes a lazy column.
type subquery struct {
	*plan.Lazy
	estimate
	reads []plan.Column
}

func (p *planner) subquery(c plan.Column) *subquery {
	if p.lazy[c] != nil {
		return p.lazy[c]
	}
	s := &subquery{Lazy: p.Lazy[c], reads: p.Lazy[c].Reads.Columns()}
	switch s.Kind {
	case plan.Record, plan.Series, plan.Member, plan.Callback, plan.HostedCall:
		p.evaluates(&s.estimate, s.Fields...)
	case plan.Exists:
		s.estimate = p.build(s.Rows, need{have: s.Reads, limit: oneRow})
	case plan.Single, plan.List:
		s.estimate = p.build(s.Rows, need{have: s.Reads})
	}
	p.lazy[c] = s
	return s
}

// compute sets the column, unless the values that the subquery reads are the same as last time.
func (s *subquery) compute(x *run, c plan.Column) (err error) {
	last, known := x.memos[c]
	if s.isDue(x) || !known || !slices.EqualFunc(s.reads, last, func(c plan.Column, v datum.Value) bool { return x.frame[c] == v }) {
		if x.memos == nil {
			x.memos = map[plan.Column][]datum.Value{}
		}
		if x.memos[c] = x.save(last[:0], s.reads); len(s.reads) == 0 && x.tree.division != nil {
			defer x.setPart(x.setPart(""))
		}
		x.frame[c], err = s.value(x, c)
	}
	if err == nil && s.Kind == plan.List { // the reader searches it
		const elementsPerStep = 16
		err = x.step(len(x.frame[c].List()) / elementsPerStep)
	}
	return err
}

func (s *subquery) value(x *run, c plan.Column) (datum.Value, error) {
	switch s.Kind {
	case plan.Callback:
		return s.callback(x, x.query.Fields[c].Type)
	case plan.HostedCall:
		return x.callHost(s.Lazy)
	case plan.Record:
		return s.record(x)
	case plan.Series:
		return s.series(x)
	case plan.Member:
		return datum.Value{}, errExpression
	case plan.Exists:
		found, err := x.first(s.op)
		return datum.BoolOf(found), err
	case plan.Single, plan.List:
	}
	var all []datum.Value
	err := s.op.run(x, func() error {
		if s.Kind == plan.Single && len(all) > 0 {
			return errExpression
		}
		all = append(all, x.frame[s.Value])
		return x.reserve(x.frame[s.Value].Size())
	})
	switch {
	case s.Kind == plan.List:
		return datum.ListOf(all), err
	case len(all) == 0:
		return datum.Value{}, err
	}
	return all[0], err
}

// record returns the form in which package pgeval takes a record. It ignores the names of the fields.
func (s *subquery) record(x *run) (datum.Value, error) {
	object := append(make([]byte, 0, 256), '{')
	for _, field := range s.Fields {
		v, err := x.eval(field)
		if err == nil {
			err = x.reserve(v.Size())
		}
		if err != nil {
			return datum.Value{}, err
		}
		object = append(datum.AppendWithScales(append(object, `"f":`...), datum.Shown(v)), ',')
	}
	object[len(object)-1] = '}'
	return datum.JSONOf(string(object)), nil
}

func (s *subquery) series(x *run) (datum.Value, error) {
	args := [3]int64{2: 1}
	for i, field := range s.Fields {
		v, err := x.eval(field)
		if v.IsNull() {
			return v, err
		}
		args[i] = v.Int()
	}
	const safe = 1 << 61 // sums do not overflow
	first, last, step := args[0], args[1], args[2]
	if step == 0 || slices.Min(args[:]) < -safe || slices.Max(args[:]) > safe {
		return datum.Value{}, errExpression
	}
	if (last-first)/step > maxRows {
		return datum.Value{}, errSteps
	}
	var all []datum.Value
	for n := first; n == last || (n < last) == (step > 0); n += step {
		all = append(all, datum.IntOf(datum.BigInt, n))
	}
	return datum.ListOf(all), x.step(len(all))
}
