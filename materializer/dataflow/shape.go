package dataflow

import (
	"encoding/json"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// shape is an analysis in which two terms are equal only if they are computed between the same stages.
// A stage is any operator other than a filter or a projection. Plans whose results have the same rowSet
// have the same stages, and these store the same rows under the same keys.
type shape struct {
	*analysis
	stages []*operator
}

// shapeOf returns nil unless g has a plan of version 2 or later.
func shapeOf(g *catalog.Generation) *shape {
	a, err := analyze(g)
	if err != nil || a.Version == flowplan.FirstVersion {
		return nil
	}
	s := &shape{analysis: a}
	for _, op := range a.operators {
		if op.convert != nil {
			a.describe(op)
		} else {
			s.describeStage(op)
			s.stages = append(s.stages, op)
		}
	}
	return s
}

func (s *shape) describeStage(op *operator) {
	m := &meaning{columns: map[string]term{}}
	if op.Op == flowplan.Source {
		s.describeSource(op, m)
	}
	for port, in := range op.inputs {
		from := s.meanings[in.Node]
		m.rows = append(m.rows, from.rowSet())
		for _, f := range in.fields { // the inputs of a Union have the same names
			m.columns[f.Name] = termOf(port, m.columns[f.Name], from.columns[f.Name])
		}
	}
	m.describeFunctions(op)
	m.rows = []term{termOf(len(s.stages), append(m.rows, m.settings(op))...)}
	columns := map[string]term{}
	for _, f := range op.fields {
		columns[f.Name] = termOf(f.Type.String(), m.columns[f.Name], m.rows[0])
	}
	s.meanings[op.Node] = &meaning{columns: columns, rows: m.rows}
}

// describeFunctions adds the aggregates and calls of op to the columns of its input.
func (m *meaning) describeFunctions(op *operator) {
	for _, a := range op.Aggregates {
		m.columns[a.Name] = termOf(fmt.Sprint(a.Func, a.Distinct, string(a.Separator)), append(m.terms(a.Arg, a.When), m.order(a.Order))...)
	}
	for _, c := range op.Calls {
		args := append(m.terms(c.Arg, c.Other, c.Ahead), m.terms(c.Start...)...)
		m.columns[c.Name] = termOf(fmt.Sprint(c.Func, c.Rows, c.Limit, c.Moving, c.SkipsNulls), args...)
	}
}

func (m *meaning) order(order []flowplan.Order) (t term) {
	for _, by := range order {
		t = termOf(fmt.Sprint(by.Desc, by.NullsFirst), t, m.columns[by.Column])
	}
	return t
}

// settings identifies all of a stage except for the values that it computes or passes on.
func (m *meaning) settings(op *operator) term {
	all := m.terms(slices.Concat(op.Keys, op.RightKeys, []string{op.Session, op.Only})...)
	all = append(all, m.expression(op.Where), m.order(op.Order), m.order(op.RightOrder))
	for kind, bounds := range [][]flowplan.Bound{op.Bounds, op.Interval, op.Expires} {
		for _, b := range bounds {
			all = append(all, termOf(fmt.Sprint(kind, b.Offset, b.Leaves), m.columns[b.Column], clockTerm(b.Clock)))
		}
	}
	for _, c := range op.Calls {
		if c.Limit > 0 {
			all = append(all, m.columns[c.Name])
		}
	}
	n := *op.Node
	n.Inputs, n.Fields, n.Aggregates, n.Calls, n.Name, n.Session, n.Only = nil, nil, nil, nil, "", "", ""
	n.Keys, n.RightKeys, n.Where, n.Order, n.RightOrder, n.Bounds, n.Interval, n.Expires = nil, nil, nil, nil, nil, nil, nil, nil
	rest, _ := json.Marshal(n) // it was decoded from JSON
	return termOf(fmt.Sprint(string(rest), op.Name != "", op.sequence != nil && op.sequence.hasRanks), all...)
}

// computed returns the terms that a filter or a projection evaluates.
func (s *shape) computed(op *operator) (all []term) {
	if op.Op == flowplan.Filter {
		return []term{s.meanings[op.Node].rowSet()}
	}
	for _, c := range op.Columns {
		if c.Expr != nil {
			all = append(all, s.meanings[op.Node].columns[c.Name])
		}
	}
	return all
}
