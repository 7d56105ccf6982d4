package bind

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/plan"
)

// implies reports whether all rows that satisfy c satisfy a conjunct of a partial index. That may
// depend on a premise, so that one plan serves all values of the parameters.
func (b *binder) implies(c *plan.Condition, conjunct *plan.Scalar) (_ *plan.Premise, ok bool) {
	if isSame(c.Node, conjunct.Node) {
		return nil, true
	}
	for _, bound := range c.Bounds {
		if bound.Relation == plan.IsNull || !slices.Equal(conjunct.Columns(), []int{int(bound.Column)}) {
			continue
		}
		if isSame(conjunct.Node, expr.Unary{Op: "IS NOT NULL", X: plan.Ref(bound.Column)}) {
			return nil, true
		}
		if test := b.testOf(bound, conjunct); test != nil {
			premise := &plan.Premise{Of: bound, Test: test}
			b.Premises = append(b.Premises, premise)
			return premise, true
		}
	}
	return nil, slices.ContainsFunc(disjuncts([]expr.Node{conjunct.Node}, conjunct.Node), func(n expr.Node) bool { return b.matches(c.Node, n) })
}

// testOf returns what the values of a bound must satisfy so that it implies a conjunct, or nil.
func (b *binder) testOf(bound *plan.Bound, conjunct *plan.Scalar) *plan.Scalar {
	if !b.hasConstantValues(bound) || !equalsOnlyItself(b.Fields[bound.Column].Type.Kind) {
		return nil
	}
	if listsValues(bound) {
		return conjunct
	}
	limit, _ := conjunct.Node.(expr.Binary)
	if relations[limit.Op] != bound.Relation || !isSame(limit.L, plan.Ref(bound.Column)) || conjunct.Limit() == nil {
		return nil
	}
	if bound.Strict {
		limit.Op = limit.Op[:1] + "="
	}
	return b.predicate(limit)
}

func (b *binder) hasConstantValues(bound *plan.Bound) bool {
	return !slices.ContainsFunc(bound.Values, func(s *plan.Scalar) bool { return !b.isConstant(s) })
}

func listsValues(bound *plan.Bound) bool {
	return bound.Relation == plan.Equal || bound.Relation == plan.Constant && len(bound.Limit.Values) > 0
}

// equalsOnlyItself reports whether no expression can tell equal values of a kind apart.
func equalsOnlyItself(k datum.Kind) bool {
	return row.CanBeKey(k) && k != datum.Real && k != datum.Double
}
