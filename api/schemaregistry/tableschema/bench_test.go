package tableschema

import (
	"testing"

	"kalamlog.dev/kalam/api/schemaregistry/payload"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// BenchmarkRow writes and reads one row of ten columns.
func BenchmarkRow(b *testing.B) {
	s := &row.Schema{Version: 1}
	add := func(name string, t datum.Type) {
		s.Columns = append(s.Columns, row.Column{ID: uint32(len(s.Columns) + 1), Name: name, Type: t, NotNull: len(s.Columns) < 5})
	}
	add("id", datum.Type{Kind: datum.BigInt})
	add("room", datum.Type{Kind: datum.Text})
	add("body", datum.Type{Kind: datum.Text})
	add("created", datum.Type{Kind: datum.TimestampTZ})
	add("price", datum.Type{Kind: datum.Decimal, Precision: 12, Scale: 2})
	add("count", datum.Type{Kind: datum.Integer})
	add("seen", datum.Type{Kind: datum.Bool})
	add("weight", datum.Type{Kind: datum.Double})
	add("owner", datum.Type{Kind: datum.UUID})
	add("note", datum.Type{Kind: datum.Text})
	table := &catalog.Table{Namespace: "default", Name: "messages", Versions: []*row.Schema{s}}
	row := datum.Values{
		datum.IntOf(datum.BigInt, 1234567), datum.TextOf("lobby"), datum.TextOf("hello, how are you today?"), datum.IntOf(datum.TimestampTZ, 1_790_000_000_123_456),
		datum.DecimalOf(0, 1999, 2), datum.IntOf(datum.Integer, 7), datum.BoolOf(true), datum.FloatOf(datum.Double, 71.25), datum.UUIDOf([16]byte{1, 2, 3}),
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
