package row_test

import (
	"errors"
	"fmt"
	"math"
	"testing"

	"pgregory.net/rapid"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/rowtest"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

func TestRowRoundTrip(t *testing.T) {
	table := rowtest.EveryType(t)
	seed.Rapid(t)
	rapid.Check(t, func(t *rapid.T) {
		values := rowtest.DrawRow(t, table.Schema())
		raw, err := row.Encode([]byte("before"), table.Schema(), values)
		if err != nil {
			t.Fatal(err)
		}
		if string(raw[:6]) != "before" {
			t.Fatal("EncodeRow does not append")
		}
		row, err := table.DecodeRow(raw[6:])
		if err != nil {
			t.Fatal(err)
		}
		for i := range values {
			if got := row.Column(i); !rowtest.SameValue(got, values[i]) {
				t.Fatalf("column %d is %v, want %v", i, got, values[i])
			}
		}
		got := row.Values()
		clear(raw)
		rowtest.WantValues(t, got, values)
	})
}

// TestRowInt reads every column as an integer. Int must return the same value as Column and panic
// in the same cases. Float must also agree with Column.
func TestRowInt(t *testing.T) {
	table := rowtest.EveryType(t)
	integer := func(of func() (int64, bool)) (text string) {
		defer func() {
			if p := recover(); p != nil {
				text = fmt.Sprint(p)
			}
		}()
		return fmt.Sprint(of())
	}
	seed.Rapid(t)
	rapid.Check(t, func(t *rapid.T) {
		raw, err := row.Encode(nil, table.Schema(), rowtest.DrawRow(t, table.Schema()))
		if err != nil {
			t.Fatal(err)
		}
		row, err := table.DecodeRow(raw)
		if err != nil {
			t.Fatal(err)
		}
		for i, c := range table.Schema().Columns {
			want := integer(func() (int64, bool) {
				if v := row.Column(i); !v.IsNull() {
					return v.Int(), true
				}
				return 0, false
			})
			if got := integer(func() (int64, bool) { return row.Int(i) }); got != want {
				t.Fatalf("%s gives %s, want %s", c.Type, got, want)
			}
			if v := row.Column(i); c.Type.Kind == datum.Double {
				if f, ok := row.Float(i); ok == v.IsNull() || ok && math.Float64bits(f) != math.Float64bits(v.Float()) {
					t.Fatalf("%s gives %v, %t, want %s", c.Type, f, ok, v)
				}
			}
		}
	})
}

// TestRowDamage corrupts and truncates rows. Decoding must fail or return values of the column
// types.
func TestRowDamage(t *testing.T) {
	table := rowtest.EveryType(t)
	seed.Rapid(t)
	rapid.Check(t, func(t *rapid.T) {
		raw, err := row.Encode(nil, table.Schema(), rowtest.DrawRow(t, table.Schema()))
		if err != nil {
			t.Fatal(err)
		}
		if rapid.Bool().Draw(t, "cut") {
			raw = raw[:rapid.IntRange(0, len(raw)-1).Draw(t, "length")]
		} else {
			raw[rapid.IntRange(0, len(raw)-1).Draw(t, "place")] ^= 1 << rapid.IntRange(0, 7).Draw(t, "bit")
		}
		readRow(t, table, raw)
	})
}

func readRow(t interface{ Fatalf(string, ...any) }, table *catalog.Table, raw []byte) {
	r, err := table.DecodeRow(raw)
	if err != nil {
		if !errors.Is(err, row.ErrDamaged) {
			t.Fatalf("DecodeRow: %v", err)
		}
		return
	}
	for i, c := range table.Schema().Columns {
		if v := r.Column(i); !v.IsNull() && v.Kind() != c.Type.Kind {
			t.Fatalf("column %s is a %v", c.Name, v.Kind())
		}
	}
}

func FuzzDecodeRow(f *testing.F) {
	table := rowtest.EveryType(f)
	rows := rapid.Custom(func(t *rapid.T) []datum.Value { return rowtest.DrawRow(t, table.Schema()) })
	for i := range 20 {
		raw, err := row.Encode(nil, table.Schema(), rows.Example(i))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, raw []byte) { readRow(t, table, raw) })
}

func TestRowRefusals(t *testing.T) {
	s := &row.Schema{Version: 1, Columns: []row.Column{
		{ID: 1, Name: "id", Type: bigint, NotNull: true}, {ID: 2, Name: "d", Type: datum.Type{Kind: datum.Decimal, Precision: 10, Scale: 2}},
	}}
	for _, tt := range []struct {
		name   string
		values []datum.Value
		code   problem.Code
	}{
		{"NULL", []datum.Value{{}, {}}, problem.NotNull},
		{"other type", []datum.Value{str("1"), {}}, problem.TypeMismatch},
		{"too few", []datum.Value{big(1)}, problem.TypeMismatch},
		{"other scale", []datum.Value{big(1), datum.DecimalOf(0, 1, 3)}, problem.TypeMismatch},
		{"too wide", []datum.Value{big(1), datum.DecimalOf(1, 1, 2)}, problem.OutOfRange},
	} {
		if _, err := row.Encode(nil, s, tt.values); !problem.Is(err, tt.code) {
			t.Errorf("%s: %v, want %s", tt.name, err, tt.code)
		}
	}
}

// TestRowEvolution reads rows of the first schema version with the third.
func TestRowEvolution(t *testing.T) {
	integer, double := datum.Type{Kind: datum.Integer}, datum.Type{Kind: datum.Double}
	literal := func(v datum.Value) *row.Default { return &row.Default{Literal: datum.AppendValue(nil, v)} }
	table := &catalog.Table{ID: 1000, Namespace: "app", Name: "t", Kind: catalog.Shared, Partitions: 1, Versions: []*row.Schema{
		{Version: 1, Key: []int{0}, Columns: []row.Column{
			{ID: 1, Name: "id", Type: integer}, {ID: 2, Name: "dropped", Type: text}, {ID: 3, Name: "widened", Type: integer}, {ID: 4, Name: "named", Type: text},
		}},
		{Version: 2, Key: []int{0}, Columns: []row.Column{
			{ID: 1, Name: "id", Type: bigint},
			{ID: 3, Name: "widened", Type: bigint},
			{ID: 4, Name: "renamed", Type: text},
			{ID: 5, Name: "added", Type: integer, NotNull: true, Default: literal(datum.IntOf(datum.Integer, 7))},
		}},
		{Version: 3, Key: []int{1}, Columns: []row.Column{
			{ID: 4, Name: "renamed", Type: text},
			{ID: 1, Name: "id", Type: bigint},
			{ID: 3, Name: "widened", Type: bigint},
			{ID: 5, Name: "added", Type: double, NotNull: true, Default: literal(datum.FloatOf(datum.Double, 8))},
			{ID: 6, Name: "later", Type: text},
			{ID: 7, Name: "generated", Type: text, Default: &row.Default{Func: "ulid"}},
		}},
	}}
	if err := validate.Table(table); err != nil {
		t.Fatal(err)
	}
	for _, prepared := range []bool{false, true} {
		if prepared {
			table.Prepare()
		}
		raw, err := row.Encode(nil, table.SchemaAt(1), []datum.Value{
			datum.IntOf(datum.Integer, 1), str("x"), datum.IntOf(datum.Integer, -2), str("n"),
		})
		if err != nil {
			t.Fatal(err)
		}
		row, err := table.DecodeRow(raw)
		if err != nil {
			t.Fatal(err)
		}
		rowtest.WantValues(t, row.Values(), []datum.Value{str("n"), big(1), big(-2), datum.FloatOf(datum.Double, 7), {}, {}})
	}
	unknown, err := row.Encode(nil, &row.Schema{Version: 4, Columns: table.Schema().Columns}, []datum.Value{{}, big(1), {}, datum.FloatOf(datum.Double, 7), {}, {}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := table.DecodeRow(unknown); !errors.Is(err, row.ErrDamaged) {
		t.Errorf("a row of an unknown version: %v", err)
	}
}

func TestColumnDoesNotAllocate(t *testing.T) {
	table := rowtest.EveryType(t)
	values := rapid.Custom(func(t *rapid.T) []datum.Value {
		var values []datum.Value
		for _, c := range table.Schema().Columns {
			values = append(values, rowtest.DrawValue(t, c.Type))
		}
		return values
	}).Example(1)
	raw, err := row.Encode(nil, table.Schema(), values)
	if err != nil {
		t.Fatal(err)
	}
	row, err := table.DecodeRow(raw)
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range table.Schema().Columns {
		if c.Type.Kind == datum.Blob || c.Type.Kind == datum.List {
			continue
		}
		if n := testing.AllocsPerRun(100, func() { row.Column(i) }); n > 0 {
			t.Errorf("column of type %s: %v allocations", c.Type, n)
		}
	}
}
