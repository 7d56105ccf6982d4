package pgfunc

import (
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// A char(n) is padded if it comes from a cast, but not if it comes from a column.

func hasPadding(t pgvalue.Type) bool { return t.OID == pgvalue.BPChar && t.Held.Width > 0 }

// Padded adds the spaces of a char(n) for a function that observes them.
func Padded(x Expr) Expr {
	if !hasPadding(x.Type) || x.Node.IsCall("rpad") {
		return x
	}
	width := sqltree.Int(int(x.Type.Held.Width))
	if x.isSimple() { // the column of a view or policy may get longer
		width = sqltree.Fill("CAST(greatest(length($1), $2) AS INTEGER)", x.Node, width)
	}
	return Expr{Node: sqltree.Fill("rpad($*, ' ')", x.Node, width), Type: x.Type}
}

// withPadding pads the arguments of a function.
func withPadding(f emitter) emitter {
	return converting(func(_ *Env, x Expr) (Expr, error) { return Padded(x), nil }, f)
}

// Unpadded gives equal values of a char(n) the same text. It returns other types unchanged.
func Unpadded(x Expr) Expr {
	if !hasPadding(x.Type) || x.Trimmed {
		return x
	}
	return Expr{Node: sqltree.Fill("rtrim($1, ' ')", x.Node), Type: x.Type, Trimmed: true}
}
