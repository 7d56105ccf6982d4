package digits

import "kalamlog.dev/kalam/query/parse/sqltree"

func isArithmetic(n *sqltree.Node) bool {
	return n.Is(sqltree.Infix) && len(n.Args) == 2 && (n.Text == "+" || n.Text == "-" || n.Text == "*")
}

// ownScale is like scaleOf, but returns an expression that also reads the scales of the values in columns and
// parameters.
func (r *rewriter) ownScale(n *sqltree.Node) *sqltree.Node {
	n = ungrouped(r.uncast(ungrouped(n)))
	if t, known := r.types[n.String()]; known && declaredScale(t) >= 0 {
		return sqltree.Int(declaredScale(t))
	}
	switch {
	case n.Is(sqltree.Path), n.Is(sqltree.Name):
		return sqltree.Call.With("pg_numeric_scale", n)
	case isParameter(n):
		return sqltree.Call.With("pg_numeric_scale", n.Args[0].Args[0])
	case isArithmetic(n) && n.Text == "*":
		return sqltree.Fill("($1 + $2)", r.ownScale(n.Args[0]), r.ownScale(n.Args[1]))
	case isArithmetic(n):
		return sqltree.Call.With("greatest", r.ownScale(n.Args[0]), r.ownScale(n.Args[1]))
	case n.IsCall("coalesce") && len(n.Args) > 1:
		return sqltree.Call.With("coalesce", n.MapArgs(r.ownScale).Args...)
	}
	return sqltree.Int(r.scaleOf(n))
}
