package digits

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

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
	case n.Is(sqltree.Prefix) && n.Text == "-":
		return r.ownScale(n.Args[0])
	case n.IsCall("coalesce") && len(n.Args) > 1:
		return mapIndexed(n, func(i int, x *sqltree.Node) *sqltree.Node {
			scale := r.ownScale(x)
			if i == len(n.Args)-1 || scale.IsCall("pg_numeric_scale") || !isSimple(x) {
				return scale
			}
			return sqltree.Fill("(CASE WHEN ($1 IS NOT NULL) THEN $2 END)", r.key(x), scale)
		})
	}
	return sqltree.Int(r.scaleOf(n))
}

// isSimple reports whether n is cheap to evaluate twice.
func isSimple(n *sqltree.Node) bool {
	return !n.Contains(func(n *sqltree.Node) bool {
		return n.Is(sqltree.Call) || n.Is(sqltree.Query) || n.Is(sqltree.Aggregate)
	})
}

// NotePlain records a plain numeric column of a table. Only there can DuckDB read the scales of the values.
func (e *Exact) NotePlain(column *sqltree.Node) {
	if e.plain == nil {
		e.plain = map[*sqltree.Node]bool{}
	}
	e.plain[column] = true
}

func (e *Exact) readsPlain(n *sqltree.Node) bool {
	return e.plain != nil && n.Contains(func(n *sqltree.Node) bool { return e.plain[n] })
}

// WithZeros returns a computed number of type t as a long number with PostgreSQL's scale, if that is known, and
// the type with which it is then shown.
func (e *Exact) WithZeros(n *sqltree.Node, t pgvalue.Type) (*sqltree.Node, pgvalue.Type) {
	if n.Is(sqltree.Path) || !e.readsPlain(n) {
		return n, t
	}
	r := e.rewriter(n)
	switch {
	case !r.knowsScale(n):
		return n, t
	case r.natural(n).isLong(): // t may not hold it
		t = t.WithOwnScale()
	default:
		t = t.WithStoredScale()
	}
	return long("of", n, r.ownScale(n)), t
}

// PrintedWithZeros is WithZeros for the numbers that an expression converts to text or to JSON.
func (e *Exact) PrintedWithZeros(n *sqltree.Node) *sqltree.Node {
	if !e.readsPlain(n) {
		return n
	}
	r := e.rewriter(n)
	return n.Replace(func(n *sqltree.Node) *sqltree.Node {
		if n.Is(sqltree.Query) || n.Is(sqltree.Aggregate) || n.Is(sqltree.Lambda) {
			return n
		}
		x := n.Arg(0)
		if !n.IsCall("pg_output", "pg_to_json") || !e.readsPlain(x) || !r.knowsScale(x) || declaredScale(r.types[ungrouped(x).String()]) >= 0 {
			return nil
		}
		text := long("text", long("of", x, r.ownScale(x)), sqltree.False)
		if n.Text == "pg_to_json" {
			return sqltree.Cast.With("JSON", text)
		}
		return text
	})
}

// knowsScale reports whether ownScale is PostgreSQL's scale of n, and not only a lower bound.
func (r *rewriter) knowsScale(n *sqltree.Node) bool {
	n = ungrouped(r.uncast(ungrouped(n)))
	if t, known := r.types[n.String()]; known && declaredScale(t) >= 0 {
		return true
	}
	if isArithmetic(n) || n.Is(sqltree.Prefix) && n.Text == "-" || n.IsCall("coalesce") {
		return !slices.ContainsFunc(n.Args, func(x *sqltree.Node) bool { return !r.knowsScale(x) })
	}
	isInteger := n.Is(sqltree.Cast) && strings.HasSuffix(n.Text, ",0)")
	return r.plain[n] || isParameter(n) || isInteger
}
