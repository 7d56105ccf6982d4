package exec

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/plan"
)

type setOperation struct {
	*plan.SetOperation
	in [2]operator
}

func (p *planner) setOperation(n *plan.Node, op *plan.SetOperation, want need) estimate {
	if len(want.order) > 0 || op.Kind != plan.Union {
		want.limit = nil
	}
	want.order = nil
	s := &setOperation{SetOperation: op}
	e := estimate{op: s}
	for side, operand := range op.Operands {
		in := p.build(n.Inputs[side], want.across(func(c plan.Column) (plan.Column, bool) {
			i := slices.Index(op.Columns, c)
			return operand[max(i, 0)], i >= 0
		}))
		s.in[side], e.rows = in.op, e.rows+in.rows
		e.include(&in, 1)
	}
	return e
}

// firstOfEach plans a UNION ALL of which only the first rows in an order are needed. They are among
// the first rows of its operands.
func (p *planner) firstOfEach(n *plan.Node, order []plan.Order, want need) (e estimate, ok bool) {
	op, ok := n.Op.(*plan.SetOperation)
	if !ok || op.Kind != plan.Union || want.limit == nil {
		return e, false
	}
	s := &setOperation{SetOperation: op}
	for side, operand := range op.Operands {
		own := slices.Clone(order)
		for i, o := range own {
			own[i].Column = operand[slices.Index(op.Columns, o.Column)]
		}
		in := p.sort(n.Inputs[side], &plan.Sort{Order: own}, want)
		s.in[side], e.rows = &limit{in: in.op, Limit: want.limit, keepsOffset: true}, e.rows+min(in.rows, prefixRows)
		e.include(&in, 1)
	}
	e.op = s
	return e, true
}

func (s *setOperation) describe() (string, []operator) {
	return []string{"union", "intersect", "except"}[s.Kind], s.in[:]
}

// operand runs one input with its values in the columns of the result.
func (s *setOperation) operand(x *run, side int, emit func() error) error {
	return s.in[side].run(x, func() error {
		for i, c := range s.Columns {
			x.frame[c] = x.frame[s.Operands[side][i]]
		}
		return emit()
	})
}

func (s *setOperation) run(x *run, emit func() error) error {
	if s.Kind == plan.Union {
		if err := s.operand(x, 0, emit); err != nil {
			return err
		}
		return s.operand(x, 1, emit)
	}
	var others counter
	if err := s.operand(x, 1, func() error {
		_, err := others.add(x, s.Columns, 1)
		return err
	}); err != nil {
		return err
	}
	return s.operand(x, 0, func() error {
		if left, err := others.add(x, s.Columns, -1); err != nil || (left > 0) != (s.Kind == plan.Intersect) {
			return err
		}
		return emit()
	})
}

type recursion struct {
	setOperation
	of *plan.Recursion
}

func (p *planner) recursion(n *plan.Node, op *plan.Recursion, want need) estimate {
	first, step := p.build(n.Inputs[0], need{have: want.have}), p.build(n.Inputs[1], need{have: want.have.With(op.Previous)})
	e := estimate{op: &recursion{setOperation{&op.SetOperation, [2]operator{first.op, step.op}}, op}, rows: first.rows + step.rows}
	e.include(&first, 1)
	e.include(&step, 1)
	return e
}

func (r *recursion) describe() (string, []operator) { return "recursive union", r.in[:] }

func (r *recursion) run(x *run, emit func() error) error {
	var seen counter
	for side := 0; ; side = 1 {
		var rows []datum.Value
		err := r.operand(x, side, func() error {
			if before, err := seen.add(x, r.Columns, 1); err != nil || before > 0 && r.of.Distinct {
				return err
			}
			rows = x.save(rows, r.Columns)
			return emit()
		})
		if err != nil || len(rows) == 0 {
			return err
		}
		x.frame[r.of.Previous] = datum.ListOf(rows)
	}
}
