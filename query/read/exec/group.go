package exec

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/plan"
)

type grouper struct {
	in         operator
	keys       []plan.Column // those of presorted come first
	presorted  ordering      // a group is complete when one of these columns changes
	aggregates []*aggregateCall
}

func (p *planner) group(in *plan.Node, op *plan.Group, want need) estimate {
	if e, ok := p.extremes(in, op, want.have); ok {
		return e
	}
	keys := plan.Set{}.With(op.Keys...)
	want = want.on(keys)
	if i := slices.IndexFunc(want.order, func(o plan.Order) bool { return !keys.Has(o.Column) }); i >= 0 {
		want.order = want.order[:i]
	}
	if len(want.order) == 0 || len(want.bounds) > 0 {
		want.order, want.limit = nil, nil
	}
	want.exact = false
	e := p.build(in, want)
	sorted := want.order[:e.ordered]
	g := &grouper{in: e.op, keys: slices.Concat(plan.ColumnsOf(sorted), op.Keys), presorted: p.ordering(sorted)}
	for _, a := range op.Aggregates {
		g.aggregates = append(g.aggregates, p.aggregate(a))
		if a.Filter != nil {
			p.evaluates(&e, a.Filter)
		}
	}
	e.op = g
	if len(op.Keys) == 0 {
		e.rows, e.one = 1, true
	}
	return e
}

func (g *grouper) describe() (string, []operator) { return "aggregate", []operator{g.in} }

// groups is the state of a grouper.
type groups struct {
	*grouper
	all   []group // in the order of their first rows
	byKey map[string]int
	key   []byte
}

type group struct {
	values []datum.Value
	states []accumulator
}

func (g *grouper) run(x *run, emit func() error) error {
	s := &groups{grouper: g}
	if len(g.keys) == 0 {
		s.all = []group{{states: make([]accumulator, len(g.aggregates))}}
	} else {
		s.byKey = map[string]int{}
	}
	if err := g.in.run(x, func() error {
		i, err := s.find(x, emit)
		for j := 0; err == nil && j < len(g.aggregates); j++ {
			err = g.aggregates[j].add(x, &s.all[i].states[j])
		}
		return err
	}); err != nil {
		return err
	}
	return s.flush(x, emit)
}

// find returns the group of the current row. It first emits the groups that are complete.
func (s *groups) find(x *run, emit func() error) (int, error) {
	if len(s.keys) == 0 {
		return 0, nil
	}
	s.key = x.appendKey(s.key[:0], s.keys)
	if i, ok := s.byKey[string(s.key)]; ok {
		return i, nil
	}
	values := x.save(nil, s.keys)
	if len(s.all) > 0 && s.presorted.compare(s.all[0].values, values) != 0 {
		if err := s.flush(x, emit); err != nil {
			return 0, err
		}
		x.restore(s.keys, values)
	}
	s.byKey[string(s.key)] = len(s.all)
	s.all = append(s.all, group{values, make([]accumulator, len(s.aggregates))})
	return len(s.all) - 1, x.reserve(len(s.key) + (len(values)+4*len(s.aggregates))*valueBytes)
}

func (s *groups) flush(x *run, emit func() error) (err error) {
	for _, g := range s.all {
		x.restore(s.keys, g.values)
		for i, a := range s.aggregates {
			if x.frame[a.Result], err = a.result(&g.states[i]); err != nil {
				return err
			}
		}
		if err := emit(); err != nil {
			return err
		}
	}
	s.all = s.all[:0]
	clear(s.byKey)
	return nil
}

// extremes computes min and max from the first row of a sorted input each.
type extremes struct {
	in         []operator
	aggregates []*plan.Aggregate
}

func (p *planner) extremes(in *plan.Node, op *plan.Group, have plan.Set) (e estimate, ok bool) {
	if len(op.Keys) > 0 || slices.ContainsFunc(op.Aggregates, func(a *plan.Aggregate) bool {
		return a.Function != plan.Min && a.Function != plan.Max || len(a.Args) > 1 || a.Filter != nil
	}) {
		return e, false
	}
	all := &extremes{aggregates: op.Aggregates}
	for _, a := range op.Aggregates {
		sorted := p.build(in, need{have: have, order: []plan.Order{{Column: a.Args[0], Desc: a.Function == plan.Max}}, limit: oneRow})
		if sorted.ordered == 0 {
			return e, false
		}
		all.in = append(all.in, sorted.op)
		e.include(&sorted, 1/max(sorted.cost, 1))
	}
	e.op, e.rows, e.one = all, 1, true
	return e, true
}

func (e *extremes) describe() (string, []operator) { return "first row", e.in }

func (e *extremes) run(x *run, emit func() error) error {
	for i, a := range e.aggregates {
		found, err := x.first(e.in[i])
		if err != nil {
			return err
		}
		x.frame[a.Result] = datum.Value{}
		if found {
			x.frame[a.Result] = x.frame[a.Args[0]]
		}
	}
	return emit()
}
