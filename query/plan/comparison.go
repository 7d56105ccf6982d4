package plan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
)

// Comparison returns n as a comparison whose left operand reads only columns of inner, and whose right
// operand reads only others. ok is false for any other condition, and for one with a subquery.
func (q *Query) Comparison(n expr.Node, inner Set) (b expr.Binary, ok bool) {
	operators := []string{"<", "<=", "=", ">=", ">"}
	b, _ = n.(expr.Binary)
	i := slices.Index(operators, b.Op)
	if i < 0 {
		return b, false
	}
	var lazy bool
	reads := func(n expr.Node) (s Set) {
		q.Expand(n, func(c Column) expr.Node {
			s, lazy = s.With(c), lazy || q.Lazy[c] != nil
			return Ref(c)
		})
		return s
	}
	l, r := reads(b.L), reads(b.R)
	if r.Overlaps(inner) {
		b, l, r = expr.Binary{Op: operators[len(operators)-1-i], L: b.R, R: b.L}, r, l
	}
	return b, !lazy && l.Overlaps(inner) && l.Within(inner) && !r.Overlaps(inner)
}
