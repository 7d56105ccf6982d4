package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/query/plan"
)

// joined translates a join of two inputs.
func (tr *translator) joined(n *plan.Node, op *plan.Join) *relation {
	if op.Kind == plan.Full {
		return tr.fullJoin(n, op.On)
	}
	if q := tr.nearestOf(n.Inputs[1]); q != nil {
		return tr.joinedAsOf(n, op, q)
	}
	left, right := tr.build(n.Inputs[0]), tr.build(n.Inputs[1])
	switch {
	case op.Kind == plan.Left:
		return tr.leftJoin(left, right, op.On)
	case len(op.On) == 0 && isTableFunction(n.Inputs[1]): // it needs no state, even if it reads no column
		return tr.rewriter.lateral(left, right)
	}
	return tr.where(tr.rewriter.apply(flowplan.InnerJoin, left, right), op.On)
}

// leftJoin joins each subquery of ON with the input that it reads. If it reads both, the join is lateral.
func (tr *translator) leftJoin(left, right *relation, conditions []*plan.Condition) *relation {
	var on []expr.Node
	for _, n := range tr.subqueriesLast(conditions) {
		n = tr.query.Expand(n, func(c plan.Column) (value expr.Node) {
			if !tr.subqueryReads(c, right) {
				left, value = tr.resolve(left, plan.Ref(c))
				return value
			}
			if tr.subqueryReads(c, left) {
				right, on = tr.rewriter.filterAll(right, on), nil
			}
			right, value = tr.resolve(right, plan.Ref(c))
			return value
		})
		on = append(on, n)
	}
	return tr.rewriter.apply(flowplan.LeftJoin, left, right, on...)
}

// subqueryReads reports whether c is a lazy column that reads r.
func (tr *translator) subqueryReads(c plan.Column, r *relation) bool {
	l := tr.query.Lazy[c]
	return l != nil && slices.ContainsFunc(l.Reads.Columns(), func(c plan.Column) bool { return r.provides(ref(tr.columns[c])) })
}

// fullJoin is the union of a left join and the right rows that have no match.
func (tr *translator) fullJoin(n *plan.Node, on []*plan.Condition) *relation {
	matched := tr.leftJoin(tr.build(n.Inputs[0]), tr.build(n.Inputs[1]), on)
	columns := slices.DeleteFunc(n.Produces.Columns(), func(c plan.Column) bool { return !matched.provides(ref(tr.columns[c])) })
	first := tr.operandOf(matched, columns)
	left, found := tr.symbols.extend(tr.build(n.Inputs[0]), boolean(true))
	unmatched := tr.rewriter.filter(tr.leftJoin(tr.build(n.Inputs[1]), left, on), isNull(ref(found)))
	return tr.unite(columns, first, tr.operandOf(unmatched, columns))
}
