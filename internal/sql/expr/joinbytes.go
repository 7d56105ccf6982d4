package expr

import (
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// The result of || is a text unless both operands are blobs. The cast of that text to BLOB can give
// other bytes: the byte 0 joined with '12' is the text \x0012, which is the hex format of two bytes.
// So where the result of || becomes a BLOB, it is never a text if an operand is a BLOB. Package
// shape finds the same places in DuckDB's queries.

// ReturnsArgument reports whether the result of a function is one of its arguments.
func ReturnsArgument(function string) bool {
	return function == "coalesce" || function == "ifnull" || function == "nullif"
}

// ForDuckDB returns SQL(n) with JoinBytes in the casts to BLOB.
func ForDuckDB(n Node) string {
	return SQL(Rewrite(n, func(n Node) Node {
		if cast, ok := n.(Cast); ok && cast.Type.Kind == datum.Blob {
			cast.X, _ = joiningBytes(cast.X)
			return cast
		}
		return n
	}))
}

// joiningBytes replaces each || that yields the value of n, and reports whether there is any.
func joiningBytes(n Node) (_ Node, found bool) {
	var replace func(Node) Node
	replace = func(n Node) Node {
		return mapResults(n, func(n Node) Node {
			if x, ok := n.(Binary); ok && x.Op == "||" {
				found = true
				return Binary{Op: builtin.JoinBytes, L: replace(x.L), R: replace(x.R)}
			}
			if x, ok := n.(Call); ok && ReturnsArgument(x.Name) {
				return MapChildren(x, replace)
			}
			return n
		})
	}
	n = replace(n)
	return n, found
}
