package digits

import (
	"slices"

	"kalamlog.dev/kalam/query/parse/sqltree"
)

// isStrictParameter reports whether n converts a parameter, and fails if that has too many decimal places.
func isStrictParameter(n *sqltree.Node) bool {
	return isParameter(n) && n.Args[0].Args[2].Text == "exact"
}

// isEquality reports whether n compares a strict parameter for equality or inequality.
func isEquality(n *sqltree.Node) bool {
	return n.Is(sqltree.Infix) && connectives[n.Text] != "" && len(n.Args) == 2 && isStrictParameter(n.Args[0]) != isStrictParameter(n.Args[1])
}

var connectives = map[string]string{"=": "AND", "IS NOT DISTINCT FROM": "AND", "<>": "OR", "IS DISTINCT FROM": "OR"}

// bracketed rewrites a comparison that isEquality, so that it accepts any parameter. A DECIMAL equals that
// only if it equals both of its neighbors with the same scale. An index still serves these conditions.
func (r *rewriter) bracketed(n *sqltree.Node) *sqltree.Node {
	side := func(mode string) *sqltree.Node {
		return sqltree.Group.Of(n.MapArgs(func(x *sqltree.Node) *sqltree.Node { return r.neighbor(x, mode) }))
	}
	return sqltree.Group.Of(sqltree.Infix.With(connectives[n.Text], side("floor"), side("ceil")))
}

// neighbor rounds a strict parameter with a mode of pg_numeric_fit. Any other operand is fixed.
func (r *rewriter) neighbor(x *sqltree.Node, mode string) *sqltree.Node {
	if !isStrictParameter(x) {
		return r.fixed(x)
	}
	fit := x.Args[0]
	return replaced(x, sqltree.Call.With(fit.Text, fit.Args[0], fit.Args[1], sqltree.String.With(mode)))
}

// isMembership reports whether n is IN or NOT IN with a list that has a strict parameter.
func isMembership(n *sqltree.Node) bool {
	return n.Is(sqltree.Infix) && (n.Text == "IN" || n.Text == "NOT IN") && n.Arg(1).Is(sqltree.Group) &&
		len(fields(n.Args[0])) == 1 && slices.ContainsFunc(n.Args[1].Args, isStrictParameter)
}

// membership is bracketed for a test that isMembership. An index finds the rounded parameters, and only these
// rows are compared as long numbers.
func (r *rewriter) membership(n *sqltree.Node) *sqltree.Node {
	x, list := n.Args[0], n.Args[1]
	near := list.MapArgs(func(item *sqltree.Node) *sqltree.Node { return r.neighbor(item, "floor") })
	connective := "AND"
	if n.Text == "NOT IN" {
		connective = "OR"
	}
	return sqltree.Group.Of(sqltree.Infix.With(connective,
		sqltree.Group.Of(sqltree.Infix.With(n.Text, r.fixed(x), near)),
		sqltree.Group.Of(sqltree.Infix.With(n.Text, r.asLong(x), list.MapArgs(r.asLong)))))
}
