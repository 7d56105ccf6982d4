package topic

import (
	"context"
	"encoding/hex"
	"slices"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/write"
)

// Decode runs DECODE SELECT.
func (e *Engine) Decode(ctx context.Context, st call.Statement, query *read.Plan, terms write.Terms, out result.Sink) error {
	ctx = identity.NewContext(ctx, st.Caller)
	sink := &decodingSink{Sink: out, text: func(raw string) string { return e.readable(ctx, raw) }}
	inner := st
	inner.Text = query.Text
	return st.Inner(e.Reads.Run(ctx, inner, query, terms.Changes(), sink), query.Text)
}

// readable returns bytes as JSON if they are a payload of a schema that the caller may read,
// unchanged if they are text, and otherwise in hexadecimal.
func (e *Engine) readable(ctx context.Context, raw string) string {
	if utf8.ValidString(raw) && !strings.Contains(raw, "\x00") { // a payload begins with a zero byte
		return raw
	}
	if b, err := e.broker(); err == nil {
		if text, err := b.DecodePayload(ctx, []byte(raw)); err == nil && utf8.Valid(text) {
			return string(text)
		}
	}
	return `\x` + hex.EncodeToString([]byte(raw))
}

// decodingSink converts the BLOB columns of a result to TEXT.
type decodingSink struct {
	result.Sink
	text func(raw string) string
}

// Begin implements Sink.
func (d *decodingSink) Begin(columns []result.Column) error {
	return d.Sink.Begin(DecodedColumns(columns))
}

// DecodedColumns returns the result columns of DECODE for those of its query.
func DecodedColumns(columns []result.Column) []result.Column {
	columns = slices.Clone(columns)
	for i, c := range columns {
		if c.Type == datum.Blob.String() {
			columns[i].Type = datum.Text.String()
		}
	}
	return columns
}

// Row implements Sink.
func (d *decodingSink) Row(values []datum.Value) error {
	values = slices.Clone(values)
	for i, v := range values {
		if v.Kind() == datum.Blob {
			values[i] = datum.TextOf(d.text(v.Str()))
		}
	}
	return d.Sink.Row(values)
}
