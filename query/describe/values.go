package describe

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/result"
)

func textColumns(names ...string) []result.Column {
	out := make([]result.Column, len(names))
	for i, n := range names {
		out[i] = result.Column{Name: n, Type: expr.Text.String()}
	}
	return out
}

func columnsOf(fields []expr.Field) []result.Column {
	out := make([]result.Column, len(fields))
	for i, f := range fields {
		out[i] = result.Column{Name: f.Name, Type: f.Type.String()}
	}
	return out
}

func textsOf(values ...string) []expr.Value {
	out := make([]expr.Value, len(values))
	for i, v := range values {
		out[i] = expr.TextOf(v)
	}
	return out
}

// fields makes columns of names and kinds in turn.
func fields(pairs ...any) []expr.Field {
	var out []expr.Field
	for pair := range slices.Chunk(pairs, 2) {
		out = append(out, expr.Field{Name: pair[0].(string), Type: expr.Type{Kind: pair[1].(expr.Kind)}})
	}
	return out
}

func integer(i int) expr.Value { return expr.IntOf(expr.Integer, int64(i)) }

func bigint(i int64) expr.Value { return expr.IntOf(expr.BigInt, i) }
