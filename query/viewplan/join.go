package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/query/plan"
)

// joined translates a join of two inputs.
func (p *planner) joined(n *plan.Node, op *plan.Join) *relation {
	if op.Kind == plan.Full {
		return p.fullJoin(n, op.On)
	}
	if q := p.nearestOf(n.Inputs[1]); q != nil {
		return p.joinedAsOf(n, op, q)
	}
	left, right := p.build(n.Inputs[0]), p.build(n.Inputs[1])
	switch {
	case op.Kind == plan.Left:
		return p.leftJoin(left, right, op.On)
	case len(op.On) == 0 && isTableFunction(n.Inputs[1]): // it needs no state, even if it reads no column
		return p.lateral(left, right)
	}
	return p.where(p.apply(dataflow.InnerJoin, left, right), op.On)
}

// leftJoin joins each subquery of ON with the input that it reads. If it reads both, the join is lateral.
func (p *planner) leftJoin(left, right *relation, conditions []*plan.Condition) *relation {
	var on []expr.Node
	for _, n := range p.subqueriesLast(conditions) {
		n = p.Expand(n, func(c plan.Column) (value expr.Node) {
			if !p.subqueryReads(c, right) {
				left, value = p.resolve(left, plan.Ref(c))
				return value
			}
			if p.subqueryReads(c, left) {
				right, on = p.filterAll(right, on), nil
			}
			right, value = p.resolve(right, plan.Ref(c))
			return value
		})
		on = append(on, n)
	}
	return p.apply(dataflow.LeftJoin, left, right, on...)
}

// subqueryReads reports whether c is a lazy column that reads r.
func (p *planner) subqueryReads(c plan.Column, r *relation) bool {
	l := p.Lazy[c]
	return l != nil && slices.ContainsFunc(l.Reads.Columns(), func(c plan.Column) bool { return r.provides(ref(p.columns[c])) })
}

// fullJoin is the union of a left join and the right rows that have no match.
func (p *planner) fullJoin(n *plan.Node, on []*plan.Condition) *relation {
	matched := p.leftJoin(p.build(n.Inputs[0]), p.build(n.Inputs[1]), on)
	columns := slices.DeleteFunc(n.Produces.Columns(), func(c plan.Column) bool { return !matched.provides(ref(p.columns[c])) })
	first := p.operandOf(matched, columns)
	left, found := p.extend(p.build(n.Inputs[0]), boolean(true))
	unmatched := p.filter(p.leftJoin(p.build(n.Inputs[1]), left, on), isNull(ref(found)))
	return p.unite(columns, first, p.operandOf(unmatched, columns))
}
