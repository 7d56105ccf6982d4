package write

import (
	"slices"

	"kalamlog.dev/kalam/internal/expr"
)

// joinedAsBytes returns the value n for a BLOB column. In DuckDB, b || 'a' is a text, and the cast of
// that back to a BLOB can give other bytes. So where || joins only blobs and constant texts, the
// texts are read as blobs, as PostgreSQL does.
func joinedAsBytes(n expr.Node, fields []expr.Field) expr.Node {
	switch x := n.(type) { // these return one of their operands
	case expr.Case:
		x.Whens = slices.Clone(x.Whens)
		for i := range x.Whens {
			x.Whens[i].Then = joinedAsBytes(x.Whens[i].Then, fields)
		}
		x.Else = joinedAsBytes(x.Else, fields)
		return x
	case expr.Call:
		if x.Name == "coalesce" || x.Name == "ifnull" || x.Name == "nullif" {
			x.Args = slices.Clone(x.Args)
			for i := range x.Args {
				x.Args[i] = joinedAsBytes(x.Args[i], fields)
			}
		}
		return x
	}
	blob := expr.Type{Kind: expr.Blob}
	texts, others := 0, 0
	var cast func(expr.Node) expr.Node
	cast = func(n expr.Node) expr.Node {
		if b, ok := n.(expr.Binary); ok && b.Op == "||" {
			return expr.Binary{Op: b.Op, L: cast(b.L), R: cast(b.R)}
		}
		if l, ok := n.(expr.Literal); ok && l.Value.Kind() == expr.Text {
			texts++
			return expr.Cast{X: n, Type: blob}
		}
		others++
		return n
	}
	joined := cast(n)
	if texts == 0 || others == 0 {
		return n
	}
	if p, err := expr.Compile(joined, fields); err != nil || !p.Type().Equal(blob) {
		return n
	}
	return joined
}
