package describe

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call/result"
)

func textColumns(names ...string) []result.Column {
	out := make([]result.Column, len(names))
	for i, n := range names {
		out[i] = result.Column{Name: n, Type: datum.Text.String()}
	}
	return out
}

func columnsOf(fields []datum.Field) []result.Column {
	out := make([]result.Column, len(fields))
	for i, f := range fields {
		out[i] = result.Column{Name: f.Name, Type: f.Type.String()}
	}
	return out
}

func textsOf(values ...string) []datum.Value {
	out := make([]datum.Value, len(values))
	for i, v := range values {
		out[i] = datum.TextOf(v)
	}
	return out
}

// fields makes columns of names and kinds in turn.
func fields(pairs ...any) []datum.Field {
	var out []datum.Field
	for pair := range slices.Chunk(pairs, 2) {
		out = append(out, datum.Field{Name: pair[0].(string), Type: datum.Type{Kind: pair[1].(datum.Kind)}})
	}
	return out
}

func integer(i int) datum.Value { return datum.IntOf(datum.Integer, int64(i)) }

func bigint(i int64) datum.Value { return datum.IntOf(datum.BigInt, i) }

func double(f float64) datum.Value { return datum.FloatOf(datum.Double, f) }

// nonEmpty returns s, or NULL if it is empty.
func nonEmpty(s string) datum.Value {
	if s == "" {
		return datum.Value{}
	}
	return datum.TextOf(s)
}

// nonNegative returns n, or NULL if it is negative.
func nonNegative(n int64) datum.Value {
	if n < 0 {
		return datum.Value{}
	}
	return bigint(n)
}

func either(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}

func yesNo(b bool) string { return either(b, "YES", "NO") }
