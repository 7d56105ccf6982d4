package pgfunc

import (
	"strings"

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

func (e *Env) isCharArray(t pgvalue.Type) bool {
	return t.IsArray() && baseOf(t).OID == pgvalue.BPChar && !e.ExactCharArrays
}

// paddedElements is Padded for an array. It returns other values unchanged.
func (e *Env) paddedElements(x Expr) Expr {
	if !e.isCharArray(x.Type) {
		return x
	}
	return mapElements(x, Padded(Expr{Node: LambdaItem, Type: baseOf(x.Type)}))
}

// withoutSpaces removes the trailing spaces of a character value, or of the elements of such an array.
func withoutSpaces(x Expr) Expr {
	switch {
	case x.Trimmed || x.Null || baseOf(x.Type).OID != pgvalue.BPChar:
		return x
	case x.Constant != nil:
		return Expr{Type: x.Type, Trimmed: true, Node: x.Node.Rewrite(func(n *sqltree.Node) *sqltree.Node {
			if n.Is(sqltree.String) {
				return sqltree.String.With(strings.TrimRight(n.Text, " "))
			}
			return n
		})}
	case x.Type.IsArray():
		return mapElements(x, withoutSpaces(Expr{Node: LambdaItem, Type: baseOf(x.Type)}))
	}
	return Expr{Node: sqltree.Fill("rtrim($1, ' ')", x.Node), Type: x.Type, Trimmed: true}
}

// trimElements prepares the arguments of a call that compares the elements of an array of char(n).
func (e *Env) trimElements(c Call) {
	if len(c.Args) > 0 && e.isCharArray(c.Args[0].Type) && isAmong(c.Name, "@> <@ && array_position array_positions array_remove array_replace") {
		for i, x := range c.Args {
			c.Args[i] = withoutSpaces(x)
		}
	}
}
