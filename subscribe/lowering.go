package subscribe

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/query/bind"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// lowering converts the operators of a plan to the programs of a live query. A program reads a row of
// the table or, after GROUP BY, the keys and aggregates of a group.
type lowering struct {
	*plan.Query
	live      *liveQuery
	budget    *meter.Budget
	where     []*plan.Condition
	projected map[plan.Column]*plan.Scalar // the columns that are computed from the current row
	fields    []datum.Field                // of the current row
	grouped   bool
}

// lower binds q.bound, and sets the programs of q.
func (q *liveQuery) lower() error {
	live := &bind.Live{Table: q.table, Budget: meter.NewBudget(liveAllowance), Repeat: new(repetition).add}
	bound, err := bind.Query(q.bound.Relational, bind.Options{Standing: true, Live: live})
	switch {
	case problem.As(err) != nil:
		return err
	case err != nil:
		return problem.New(problem.Unsupported, "this query cannot be live: %v", err)
	case bound.Misread != nil:
		return bound.Misread
	}
	fields := q.table.Fields()
	q.cost = newQueryCost(len(fields))
	l := &lowering{Query: bound.Query, live: q, budget: meter.NewBudget(liveAllowance), projected: map[plan.Column]*plan.Scalar{}, fields: fields}
	if err := l.node(l.Root); err != nil {
		return err
	}
	q.outputs = make([]output, len(l.Outputs))
	for i, o := range l.Outputs {
		if q.outputs[i], err = l.output(o); err != nil {
			return err
		}
	}
	return q.addConditions(l.where, fields, l.budget)
}

func (l *lowering) node(n *plan.Node) error {
	for _, in := range n.Inputs {
		if err := l.node(in); err != nil {
			return err
		}
	}
	switch op := n.Op.(type) {
	case *plan.Project:
		l.projected[op.Column] = op.Value
	case *plan.Join:
		return l.filter(op.On)
	case *plan.Group:
		return l.group(op)
	case *plan.Sort:
		return l.sort(op.Order)
	}
	return nil
}

func (l *lowering) filter(on []*plan.Condition) (err error) {
	if !l.grouped {
		l.where = on
		return nil
	}
	parts := make([]expr.Node, len(on))
	for i, c := range on {
		parts[i] = l.Expand(c.Node, l.expression)
	}
	l.live.plan.Grouping.Having, err = expr.CompileFilterWithin(l.budget, parse.Balanced("AND", parts), l.fields)
	return err
}

// isStored reports whether the current row is one of the table, and has c.
func (l *lowering) isStored(c plan.Column) bool { return !l.grouped && l.projected[c] == nil }

// expression returns c as an expression over l.fields.
func (l *lowering) expression(c plan.Column) expr.Node {
	switch {
	case l.projected[c] != nil:
		return l.Expand(l.projected[c].Node, l.expression)
	case l.grouped:
		return plan.Ref(c)
	}
	return expr.Column{Name: l.fields[c].Name}
}

// program returns the program that computes c from the current row.
func (l *lowering) program(c plan.Column) (*expr.Program, error) {
	if s := l.projected[c]; s != nil && !l.grouped && !slices.ContainsFunc(s.Columns(), func(i int) bool { return i >= len(l.fields) }) {
		l.live.cost.add(s.Program)
		return s.Program, nil
	}
	p, err := expr.CompileWithin(l.budget, l.expression(c), l.fields)
	if err == nil && !l.grouped {
		l.live.cost.add(p)
	}
	return p, err
}

func (l *lowering) output(of plan.Output) (o output, err error) {
	o = output{name: of.Name, member: append(appendString(nil, of.Name), ':')}
	switch c := of.Column; {
	case l.isStored(c):
		o.column, o.typ = int(c), l.fields[c].Type
		l.live.cost.add(nil)
		return o, nil
	case l.grouped:
		o.program, err = expr.CompileOutputWithin(l.budget, l.expression(c), l.fields)
	default:
		o.program, err = l.program(c)
	}
	if err == nil {
		o.typ = o.program.Type().Shown()
	}
	return o, err
}
