package exec

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/plan"
)

// Selection holds the conditions that a row of a scan must satisfy to affect the result. It is not safe for
// concurrent use.
type Selection struct {
	scan       *plan.Scan
	conditions []*plan.Condition
	inputs     map[plan.Column]datum.Value

	row       *row.Row
	undecided bool // the condition has read another table, a subquery or a computed column
}

// Selections returns the Selection of each scan, for the parameters and the session of e. Any may be nil.
func (p *Program) Selections(ctx context.Context, e Env) map[*plan.Scan]*Selection {
	x, err := p.start(ctx, e)
	defer p.finish(x)
	if err != nil {
		return nil
	}
	s := selector{inputs: map[plan.Column]datum.Value{}, found: map[*plan.Scan]*Selection{}}
	for _, in := range p.query.Inputs {
		s.inputs[in.Column] = x.frame[in.Column].Clone()
	}
	s.visit(p.query.Root, nil)
	for _, lazy := range p.query.Lazy {
		if lazy.Rows != nil {
			s.visit(lazy.Rows, nil)
		}
	}
	return s.found
}

type selector struct {
	inputs map[plan.Column]datum.Value
	found  map[*plan.Scan]*Selection
}

// visit passes the conditions that all rows of n must satisfy down through joins.
func (s *selector) visit(n *plan.Node, above []*plan.Condition) {
	if scan, ok := n.Op.(*plan.Scan); ok {
		if s.found[scan] != nil { // several operators share it
			above = nil
		}
		s.found[scan] = &Selection{scan: scan, conditions: above, inputs: s.inputs}
	}
	for i, in := range n.Inputs {
		switch join, ok := n.Op.(*plan.Join); {
		case !ok || join.Kind == plan.Full:
			s.visit(in, nil)
		case join.Kind == plan.Inner:
			s.visit(in, slices.Concat(above, join.On))
		case i == 0:
			s.visit(in, above)
		default:
			s.visit(in, join.On)
		}
	}
}

// Admits reports whether a row may affect the result. s may be nil.
func (s *Selection) Admits(r *row.Row) bool {
	return s == nil || !slices.ContainsFunc(s.conditions, func(c *plan.Condition) bool {
		s.row, s.undecided = r, false
		v, err := c.Eval(s)
		return err == nil && !s.undecided && (v.IsNull() || !v.Bool())
	})
}

// Column implements expr.Row.
func (s *Selection) Column(i int) datum.Value {
	if place, ok := s.scan.Place(plan.Column(i)); ok {
		return s.row.Column(place)
	}
	v, known := s.inputs[plan.Column(i)]
	s.undecided = s.undecided || !known
	return v
}
