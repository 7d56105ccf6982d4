package digits

import "kalamlog.dev/kalam/query/parse/sqltree"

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
	neighbor := func(mode string) *sqltree.Node {
		return sqltree.Group.Of(n.MapArgs(func(x *sqltree.Node) *sqltree.Node {
			if !isStrictParameter(x) {
				return r.fixed(x)
			}
			fit := x.Args[0]
			return replaced(x, sqltree.Call.With(fit.Text, fit.Args[0], fit.Args[1], sqltree.String.With(mode)))
		}))
	}
	return sqltree.Group.Of(sqltree.Infix.With(connectives[n.Text], neighbor("floor"), neighbor("ceil")))
}
