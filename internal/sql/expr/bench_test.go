package expr

import (
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// typicalFilter is status = 'open' AND amount > 100 AND (region IN ('eu', 'us') OR priority >= 3)
// AND name LIKE 'a%'.
func typicalFilter() (Node, []datum.Field, datum.Values) {
	text := func(s string) Node { return Literal{Value: datum.TextOf(s)} }
	number := func(i int64) Node { return Literal{Value: datum.IntOf(datum.Integer, i)} }
	n := Binary{
		Op: "AND",
		L: Binary{
			Op: "AND",
			L: Binary{
				Op: "AND",
				L:  Binary{Op: "=", L: Column{Name: "status"}, R: text("open")},
				R:  Binary{Op: ">", L: Column{Name: "amount"}, R: number(100)},
			},
			R: Binary{
				Op: "OR",
				L:  In{X: Column{Name: "region"}, List: []Node{text("eu"), text("us")}},
				R:  Binary{Op: ">=", L: Column{Name: "priority"}, R: number(3)},
			},
		},
		R: Binary{Op: "LIKE", L: Column{Name: "name"}, R: text("a%")},
	}
	fields := []datum.Field{
		{Name: "id", Type: datum.TypeOfKind(datum.BigInt)},
		{Name: "status", Type: datum.TypeOfKind(datum.Text)},
		{Name: "amount", Type: datum.DecimalType(12, 2)},
		{Name: "region", Type: datum.TypeOfKind(datum.Text)},
		{Name: "priority", Type: datum.TypeOfKind(datum.Integer)},
		{Name: "name", Type: datum.TypeOfKind(datum.Text)},
		{Name: "at", Type: datum.TypeOfKind(datum.TimestampTZ)},
	}
	row := datum.Values{datum.IntOf(datum.BigInt, 7), datum.TextOf("open"), datum.DecimalOf(0, 12_345_67, 2), datum.TextOf("us"), datum.IntOf(datum.Integer, 1), datum.TextOf("anna"), datum.IntOf(datum.TimestampTZ, 0)}
	return n, fields, row
}

func BenchmarkMatchTypical(b *testing.B) {
	n, fields, row := typicalFilter()
	p, err := CompileFilter(n, fields)
	if err != nil {
		b.Fatal(err)
	}
	var r datum.Row = row
	b.ReportAllocs()
	for b.Loop() {
		if ok, err := p.Match(r); !ok || err != nil {
			b.Fatal(ok, err)
		}
	}
}

func BenchmarkMatchEquality(b *testing.B) {
	p, err := CompileFilter(Binary{Op: "=", L: Column{Name: "id"}, R: Literal{Value: datum.IntOf(datum.Integer, 7)}}, []datum.Field{{Name: "id", Type: datum.TypeOfKind(datum.BigInt)}})
	if err != nil {
		b.Fatal(err)
	}
	row := datum.Row(datum.Values{datum.IntOf(datum.BigInt, 7)})
	b.ReportAllocs()
	for b.Loop() {
		if ok, _ := p.Match(row); !ok {
			b.Fatal(ok)
		}
	}
}

func BenchmarkMatchArithmetic(b *testing.B) {
	n := Binary{Op: ">", L: Binary{Op: "*", L: Column{Name: "price"}, R: Column{Name: "quantity"}}, R: Literal{Value: datum.IntOf(datum.Integer, 1000)}}
	p, err := CompileFilter(n, []datum.Field{{Name: "price", Type: datum.DecimalType(10, 2)}, {Name: "quantity", Type: datum.TypeOfKind(datum.Integer)}})
	if err != nil {
		b.Fatal(err)
	}
	row := datum.Row(datum.Values{datum.DecimalOf(0, 999_99, 2), datum.IntOf(datum.Integer, 12)})
	b.ReportAllocs()
	for b.Loop() {
		if ok, err := p.Match(row); !ok || err != nil {
			b.Fatal(ok, err)
		}
	}
}

func BenchmarkCompileTypical(b *testing.B) {
	n, fields, _ := typicalFilter()
	b.ReportAllocs()
	for b.Loop() {
		if _, err := CompileFilter(n, fields); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkCompileEquality(b *testing.B) {
	n, fields := Binary{Op: "=", L: Column{Name: "id"}, R: Literal{Value: datum.IntOf(datum.Integer, 7)}}, []datum.Field{{Name: "id", Type: datum.TypeOfKind(datum.BigInt)}}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := CompileFilter(n, fields); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkEncodeDecode(b *testing.B) {
	n, _, _ := typicalFilter()
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Decode(Encode(n)); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkFromJSON(b *testing.B) {
	for _, c := range []struct {
		name, raw string
		t         datum.Type
	}{
		{"text", `"hello world"`, datum.TypeOfKind(datum.Text)},
		{"bigint", `1234567890123`, datum.TypeOfKind(datum.BigInt)},
		{"decimal", `"12345.67"`, datum.DecimalType(12, 2)},
		{"timestamptz", `"2026-01-01T12:34:56.789Z"`, datum.TypeOfKind(datum.TimestampTZ)},
		{"json", `{"a":1,"b":[1,2,3]}`, datum.TypeOfKind(datum.JSON)},
	} {
		raw := []byte(c.raw)
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := datum.FromJSON(raw, c.t); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
