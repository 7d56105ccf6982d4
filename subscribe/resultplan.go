package subscribe

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/subscribe/result"
)

// maxResultRows is the maximum sum of LIMIT and OFFSET.
const maxResultRows = 10_000

// hasResult reports whether a live query groups or sorts its rows. Otherwise they are sent directly.
func hasResult(s *parse.Relational) bool {
	return len(s.Terms)+len(s.GroupBy)+len(s.OrderBy) > 0 || s.Having != nil
}

// startPlan sets q.plan, without its grouping and order.
func (q *liveQuery) startPlan() error {
	r := q.bound
	if r.Limit.N < 0 || r.Offset.N < 0 || r.Limit.N > maxResultRows || r.Offset.N > maxResultRows-r.Limit.N {
		return problem.New(problem.OutOfRange, "LIMIT and OFFSET of a live query are from 0 to %d together", maxResultRows)
	}
	if q.table.Kind == catalog.Stream {
		return problem.New(problem.Unsupported, "%s is a stream: its rows expire without a change, so a live result of them would be wrong", q.table.QualifiedName()).
			WithHint("subscribe to the rows, last_rows=n begins with the newest n, or keep the result in a table with a primary key")
	}
	q.plan = &result.Plan{Offset: int(r.Offset.N), Limit: int(r.Limit.N), Encode: q.appendRow}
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
	l.live.plan.Grouping, l.fields, l.grouped = g, fields, true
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
		l.live.extremes = append(l.live.extremes, access.Order{Place: l.sortPlace(call.Args[0], arg), Desc: call.Function == plan.Max})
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
		q.plan.Order = append(q.plan.Order, result.OrderKey{Program: p, Desc: o.Desc, NullsFirst: o.NullsFirst})
		if !l.grouped {
			q.order = append(q.order, access.Order{Place: l.sortPlace(o.Column, p), Desc: o.Desc, NullsFirst: o.NullsFirst})
		}
	}
	if !l.grouped {
		q.order = append(q.order, keyOrder(q.table)...)
	}
	return nil
}
