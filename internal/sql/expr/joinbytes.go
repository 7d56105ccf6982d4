package expr

// The result of || is a text unless both operands are blobs. The cast of that text to BLOB can give
// other bytes: the byte 0 joined with '12' is the text \x0012, which is the hex format of two bytes.
// So where the result of || becomes a BLOB, it is never a text if an operand is a BLOB. Package
// shape finds the same places in DuckDB's queries.

// JoinBytes is the operator that stands for || in these places. It casts both operands to BLOB if
// one is a BLOB, and is || otherwise. DuckDB has a macro of this name. It is never stored.
const JoinBytes = "@||"

// ReturnsArgument reports whether the result of a function is one of its arguments.
func ReturnsArgument(function string) bool {
	return function == "coalesce" || function == "ifnull" || function == "nullif"
}

// ForDuckDB returns SQL(n) with JoinBytes in the casts to BLOB.
func ForDuckDB(n Node) string {
	return SQL(Rewrite(n, func(n Node) Node {
		if cast, ok := n.(Cast); ok && cast.Type.Kind == Blob {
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
				return Binary{Op: JoinBytes, L: replace(x.L), R: replace(x.R)}
			}
			if x, ok := n.(Call); ok && ReturnsArgument(x.Name) {
				return mapChildren(x, replace)
			}
			return n
		})
	}
	n = replace(n)
	return n, found
}

// joinBytes binds JoinBytes.
func (c *compiler) joinBytes(a, b operand) (operand, error) {
	if (a.typ.Kind == Blob) == (b.typ.Kind == Blob) {
		return c.concat(a, b)
	}
	c.marks.casts = true
	xs := []operand{a, b}
	for i, x := range xs {
		if x.typ.Kind == Blob || x.typ.Kind == Null {
			continue
		}
		text, err := c.castTo(x, typeOf(Text))
		if err != nil {
			return operand{}, err
		}
		xs[i] = c.convert(text, typeOf(Blob))
	}
	return c.concat(xs[0], xs[1])
}
