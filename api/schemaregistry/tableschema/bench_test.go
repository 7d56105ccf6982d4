package tableschema

import (
	"testing"

	"kalamlog.dev/kalam/api/schemaregistry/payload"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// BenchmarkRow writes and reads one row of ten columns.
func BenchmarkRow(b *testing.B) {
	s := &row.Schema{Version: 1}
	add := func(name string, t expr.Type) {
		s.Columns = append(s.Columns, row.Column{ID: uint32(len(s.Columns) + 1), Name: name, Type: t, NotNull: len(s.Columns) < 5})
	}
	add("id", expr.Type{Kind: expr.BigInt})
	add("room", expr.Type{Kind: expr.Text})
	add("body", expr.Type{Kind: expr.Text})
	add("created", expr.Type{Kind: expr.TimestampTZ})
	add("price", expr.Type{Kind: expr.Decimal, Precision: 12, Scale: 2})
	add("count", expr.Type{Kind: expr.Integer})
	add("seen", expr.Type{Kind: expr.Bool})
	add("weight", expr.Type{Kind: expr.Double})
	add("owner", expr.Type{Kind: expr.UUID})
	add("note", expr.Type{Kind: expr.Text})
	table := &catalog.Table{Namespace: "default", Name: "messages", Versions: []*row.Schema{s}}
	row := expr.Values{
		expr.IntOf(expr.BigInt, 1234567), expr.TextOf("lobby"), expr.TextOf("hello, how are you today?"), expr.IntOf(expr.TimestampTZ, 1_790_000_000_123_456),
		expr.DecimalOf(0, 1999, 2), expr.IntOf(expr.Integer, 7), expr.BoolOf(true), expr.FloatOf(expr.Double, 71.25), expr.UUIDOf([16]byte{1, 2, 3}),
		{},
	}
	for _, as := range schema.Types() {
		e := OfRows(table, s, as)
		parsed, err := schema.Parse(as, e.Text, nil)
		if err != nil {
			b.Fatal(err)
		}
		d, err := payload.NewDecoder(parsed, table.Schema())
		if err != nil {
			b.Fatal(err)
		}
		encoded := e.Append(nil, row)
		b.Run(string(as)+"/write", func(b *testing.B) {
			b.ReportAllocs()
			var dst []byte
			for b.Loop() {
				dst = e.Append(dst[:0], row)
			}
		})
		b.Run(string(as)+"/read", func(b *testing.B) {
			b.ReportAllocs()
			var dst []byte
			for b.Loop() {
				if dst, err = d.Append(dst[:0], encoded); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
