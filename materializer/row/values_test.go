package row_test

import "kalamlog.dev/kalam/internal/sql/datum"

var (
	bigint = datum.Type{Kind: datum.BigInt}
	text   = datum.Type{Kind: datum.Text}
)

func big(i int64) datum.Value  { return datum.IntOf(datum.BigInt, i) }
func str(s string) datum.Value { return datum.TextOf(s) }
