package plan

import "kalamlog.dev/kalam/internal/sql/expr"

// Canonical gives one form to the conditions that PostgreSQL's catalog prints differently than they were
// written. A partial index that was restored from a dump then still matches the statements for the original.
func Canonical(condition expr.Node) expr.Node {
	return expr.Rewrite(condition, func(n expr.Node) expr.Node {
		switch e := n.(type) {
		case expr.In:
			return membership(e)
		case expr.Binary:
			if list, ok := e.R.(expr.Array); ok && len(list.Elems) > 0 && (e.Op == "= ANY" || e.Op == "<> ALL") {
				return membership(expr.In{X: e.L, List: list.Elems, Not: e.Op == "<> ALL"})
			}
		case expr.Unary:
			return withoutNegation(e)
		}
		return n
	})
}

func membership(in expr.In) expr.Node {
	switch {
	case len(in.List) > 1:
		return in
	case in.Not:
		return expr.Binary{Op: "<>", L: in.X, R: in.List[0]}
	}
	return expr.Binary{Op: "=", L: in.X, R: in.List[0]}
}

// withoutNegation removes the NOT of IS NOT DISTINCT FROM and of NOT BETWEEN.
func withoutNegation(n expr.Unary) expr.Node {
	inner, _ := n.X.(expr.Binary)
	low, _ := inner.L.(expr.Binary)
	high, _ := inner.R.(expr.Binary)
	switch {
	case n.Op != "NOT":
	case inner.Op == "IS DISTINCT FROM":
		return expr.Binary{Op: "IS NOT DISTINCT FROM", L: inner.L, R: inner.R}
	case inner.Op == "AND" && low.Op == ">=" && high.Op == "<=":
		low.Op, high.Op = "<", ">"
		return expr.Binary{Op: "OR", L: low, R: high}
	}
	return n
}
