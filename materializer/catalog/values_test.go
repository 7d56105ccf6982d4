package catalog

import (
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/row"
)

var (
	bigint = expr.Type{Kind: expr.BigInt}
	text   = expr.Type{Kind: expr.Text}
)

func big(i int64) expr.Value { return expr.IntOf(expr.BigInt, i) }

func usersTable(partitions int) *Table {
	return &Table{Namespace: "app", Name: "users", Partitions: partitions, Versions: []*row.Schema{{
		Version: 1, Key: []int{0},
		Columns: []row.Column{{Name: "id", Type: bigint}, {Name: "name", Type: text}, {Name: "n", Type: bigint, NotNull: true}},
	}}}
}
