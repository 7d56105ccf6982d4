package compiled

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/bind"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/subscribe/result"
)

// lowering converts the operators of a plan to the programs of a live query. A program reads a row of
// the table or, after GROUP BY, the keys and aggregates of a group.
type lowering struct {
	*plan.Query
	live      *Query
	budget    *meter.Budget
	where     []*plan.Condition
	projected map[plan.Column]*plan.Scalar // the columns that are computed from the current row
	fields    []datum.Field                // of the current row
	grouped   bool
}

// lower binds q.bound, and sets the programs of q.
func (q *Query) lower() error {
	live := &bind.Live{Table: q.Table, Budget: meter.NewBudget(liveAllowance), Repeat: new(repetition).add}
	bound, err := bind.Query(q.bound.Relational, bind.Options{Standing: true, Live: live})
	switch {
	case problem.As(err) != nil:
		return err
	case err != nil:
		return parse.ErrNotIncremental
	case bound.Misread != nil:
		return bound.Misread
	}
	fields := q.Table.Fields()
	q.cost = queryCost{spare: len(fields) + 16}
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
	l.live.Plan.Grouping.Having, err = expr.CompileFilterWithin(l.budget, parse.Balanced("AND", parts), l.fields)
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
	o = output{name: of.Name, member: append(datum.AppendJSON(nil, datum.TextOf(of.Name)), ':')}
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
	if err != nil {
		return o, err
	}
	o.typ, o.long = o.program.Type().Shown(), announced(l.expression(of.Column))
	if o.long != nil {
		o.typ = o.long.Held.Plain()
	}
	return o, nil
}

// announced returns the type of an output that is a long number of digits.Exact.Live, or else nil.
func announced(n expr.Node) *pgvalue.Type {
	if call, _ := n.(expr.Call); call.Name == "pg_long_of" && len(call.Args) == 2 {
		if scale, _ := call.Args[1].(expr.Literal); scale.Value.Kind().IsInteger() {
			return new(digits.Announced(uint8(scale.Value.Int())))
		}
	}
	return nil
}

// maxResultRows is the maximum sum of LIMIT and OFFSET.
const maxResultRows = 10_000

// hasResult reports whether a live query groups or sorts its rows. Otherwise they are sent directly.
func hasResult(s *parse.Relational) bool {
	return len(s.Terms)+len(s.GroupBy)+len(s.OrderBy) > 0 || s.Having != nil
}

// startPlan sets q.Plan, without its grouping and order.
func (q *Query) startPlan() error {
	r := q.bound
	if r.Limit.N < 0 || r.Offset.N < 0 || r.Limit.N > maxResultRows || r.Offset.N > maxResultRows-r.Limit.N {
		return parse.ErrNotIncremental
	}
	if q.Table.Kind == catalog.Stream {
		return parse.ErrNotIncremental // its rows expire without a change
	}
	q.Plan = &result.Plan{Offset: int(r.Offset.N), Limit: int(r.Limit.N), Encode: q.appendRow}
	return nil
}

func (l *lowering) group(op *plan.Group) error {
	g := new(result.Grouping)
	var fields []datum.Field
	for _, c := range op.Keys {
		p, err := l.program(c)
		if err == nil {
			err = datum.CheckGroupKey(p.Type())
		}
		if err != nil {
			return err
		}
		g.Keys, fields = append(g.Keys, p), append(fields, datum.Field{Name: l.Fields[c].Name, Type: p.Type()})
	}
	extremes := len(op.Keys) == 0 && !slices.ContainsFunc(op.Aggregates, func(a *plan.Aggregate) bool {
		return a.Function != plan.Min && a.Function != plan.Max || a.Filter != nil
	})
	for _, call := range op.Aggregates {
		a, err := l.aggregate(call, extremes)
		if err != nil {
			return err
		}
		g.Aggregates, fields = append(g.Aggregates, a), append(fields, datum.Field{Name: l.Fields[call.Result].Name, Type: a.Type})
	}
	l.live.Plan.Grouping, l.fields, l.grouped = g, fields, true
	clear(l.projected)
	return nil
}

func (l *lowering) aggregate(call *plan.Aggregate, extreme bool) (a result.Aggregate, err error) {
	var arg, filter *expr.Program
	if len(call.Args) > 0 {
		if arg, err = l.program(call.Args[0]); err != nil {
			return a, err
		}
	}
	if extreme {
		l.live.Extremes = append(l.live.Extremes, access.Order{Place: l.sortPlace(call.Args[0], arg), Desc: call.Function == plan.Max})
	}
	if call.Filter != nil {
		filter = call.Filter.Program
		l.live.cost.add(filter)
	}
	return result.NewAggregate(call.Name, arg, filter, call.Distinct)
}

// sortPlace returns the place in an access.Order for a column that p computes from a row of the table.
func (l *lowering) sortPlace(c plan.Column, p *expr.Program) int {
	if l.isStored(c) {
		return int(c)
	}
	s := &l.live.sorted
	s.nodes, s.programs = append(s.nodes, l.expression(c)), append(s.programs, p)
	return len(l.fields) + len(s.nodes) - 1
}

func (l *lowering) sort(order []plan.Order) error {
	q := l.live
	for _, o := range order {
		p, err := l.program(o.Column)
		if err != nil {
			return err
		}
		q.Plan.Order = append(q.Plan.Order, result.OrderKey{Program: p, Desc: o.Desc, NullsFirst: o.NullsFirst})
		if !l.grouped {
			q.Order = append(q.Order, access.Order{Place: l.sortPlace(o.Column, p), Desc: o.Desc, NullsFirst: o.NullsFirst})
		}
	}
	if !l.grouped {
		q.Order = append(q.Order, KeyOrder(q.Table)...)
	}
	return nil
}
