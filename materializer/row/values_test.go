package row_test

import "kalamlog.dev/kalam/internal/sql/expr"

var (
	bigint = expr.Type{Kind: expr.BigInt}
	text   = expr.Type{Kind: expr.Text}
)

func big(i int64) expr.Value  { return expr.IntOf(expr.BigInt, i) }
func str(s string) expr.Value { return expr.TextOf(s) }
