package catalog

import (
	"pgregory.net/rapid"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/row"
)

var (
	bigint = expr.Type{Kind: expr.BigInt}
	text   = expr.Type{Kind: expr.Text}
)

func big(i int64) expr.Value  { return expr.IntOf(expr.BigInt, i) }
func str(s string) expr.Value { return expr.TextOf(s) }

func column(n string) expr.Node  { return expr.Column{Name: n} }
func lit(v expr.Value) expr.Node { return expr.Literal{Value: v} }
func op(o string, l, r expr.Node) expr.Node {
	return expr.Binary{Op: o, L: l, R: r}
}

func usersTable(partitions int) *Table {
	return &Table{Namespace: "app", Name: "users", Partitions: partitions, Versions: []*row.Schema{{
		Version: 1, Key: []int{0},
		Columns: []row.Column{{Name: "id", Type: bigint}, {Name: "name", Type: text}, {Name: "n", Type: bigint, NotNull: true}},
	}}}
}

func drawText(t *rapid.T, label string) string {
	return rapid.OneOf(rapid.StringOfN(rapid.RuneFrom([]rune{0, 1, 'a', 'b', 0x7f, 'ä', '世'}), 0, 6, -1), rapid.StringN(0, 40, -1)).Draw(t, label)
}
