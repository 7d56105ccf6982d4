package rowtest

import (
	"math"
	"testing"

	"pgregory.net/rapid"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

// ScalarTypes are those that may stand in a key.
func ScalarTypes() []datum.Type {
	var types []datum.Type
	for k := range datum.Kind(math.MaxUint8) {
		switch t := (datum.Type{Kind: k}); {
		case k == datum.Decimal:
			types = append(types, datum.Type{Kind: k, Precision: 10, Scale: 2}, datum.Type{Kind: k, Precision: 38, Scale: 5})
		case t.Valid() && row.CanBeKey(k):
			types = append(types, t)
		}
	}
	return types
}

func allTypes() []datum.Type {
	integers := datum.Type{Kind: datum.Integer}
	return append(ScalarTypes(), datum.Type{Kind: datum.JSON}, datum.Type{Kind: datum.List, Elem: &integers}, datum.Type{Kind: datum.List, Elem: &datum.Type{Kind: datum.Text}})
}

func drawText(t *rapid.T, label string) string {
	return rapid.OneOf(rapid.StringOfN(rapid.RuneFrom([]rune{0, 1, 'a', 'b', 0x7f, 'ä', '世'}), 0, 6, -1), rapid.StringN(0, 40, -1)).Draw(t, label)
}

func drawFloat(t *rapid.T) float64 {
	return rapid.OneOf(rapid.Float64(), rapid.SampledFrom([]float64{0, math.Copysign(0, -1), math.Inf(1), math.Inf(-1), math.NaN(), 1, -1})).Draw(t, "float")
}

// DrawValue draws a value of a type, not NULL.
func DrawValue(t *rapid.T, typ datum.Type) datum.Value {
	switch typ.Kind.Physical() {
	case datum.PhysicalBool:
		return datum.BoolOf(rapid.Bool().Draw(t, "bool"))
	case datum.PhysicalInt16:
		return datum.IntOf(typ.Kind, int64(rapid.Int16().Draw(t, "smallint")))
	case datum.PhysicalInt32:
		return datum.IntOf(typ.Kind, int64(rapid.Int32().Draw(t, "integer")))
	case datum.PhysicalInt64:
		return datum.IntOf(typ.Kind, rapid.Int64().Draw(t, "bigint"))
	case datum.PhysicalFloat32, datum.PhysicalFloat64:
		return datum.FloatOf(typ.Kind, drawFloat(t))
	case datum.PhysicalDecimal:
		lo := rapid.Int64Range(-9_999_999_999, 9_999_999_999).Draw(t, "decimal")
		hi := uint64(lo >> 63)
		if typ.Precision > 18 {
			hi = uint64(rapid.Int64Range(-1000, 1000).Draw(t, "decimal high"))
		}
		return datum.DecimalOf(hi, uint64(lo), typ.Scale)
	case datum.PhysicalUUID:
		return datum.UUIDOf([16]byte(rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(t, "uuid")))
	case datum.PhysicalBytes:
		return drawString(t, typ.Kind)
	case datum.PhysicalList:
		var vs []datum.Value
		for range rapid.IntRange(0, 3).Draw(t, "elements") {
			vs = append(vs, drawNullable(t, *typ.Elem))
		}
		return datum.ListOf(vs)
	case datum.PhysicalNull:
	}
	panic("no such type")
}

func drawString(t *rapid.T, k datum.Kind) datum.Value {
	if k == datum.Blob {
		return datum.BlobOf(rapid.SliceOfN(rapid.Byte(), 0, 8).Draw(t, "blob"))
	}
	if k.IsJSON() {
		return datum.StringOf(k, rapid.SampledFrom([]string{"null", `{"a": [1, 2]}`, "17", `"x"`}).Draw(t, "json"))
	}
	return datum.StringOf(k, drawText(t, "text"))
}

func drawNullable(t *rapid.T, typ datum.Type) datum.Value {
	if rapid.IntRange(0, 4).Draw(t, "null") == 0 {
		return datum.Value{}
	}
	return DrawValue(t, typ)
}

// SameValue compares values of one type; equal lists and NaNs are the same, NULL is only NULL.
func SameValue(a, b datum.Value) bool {
	return string(datum.AppendValue(nil, a)) == string(datum.AppendValue(nil, b))
}

// WantValues fails the test unless got and want have the same values.
func WantValues(t interface{ Fatalf(string, ...any) }, got, want []datum.Value) {
	if len(got) != len(want) {
		t.Fatalf("%d values, want %d", len(got), len(want))
	}
	for i := range got {
		if !SameValue(got[i], want[i]) {
			t.Fatalf("value %d is %v, want %v", i, got[i], want[i])
		}
	}
}

// EveryType is a table with a column of each type; the first is the key.
func EveryType(t testing.TB) *catalog.Table {
	t.Helper()
	s := &row.Schema{Version: 1, Key: []int{0}, Columns: []row.Column{{ID: 1, Name: "id", Type: datum.Type{Kind: datum.BigInt}, NotNull: true}}}
	for i, typ := range allTypes() {
		s.Columns = append(s.Columns, row.Column{ID: uint32(i + 2), Name: "c" + string(rune('a'+i)), Type: typ})
	}
	table := &catalog.Table{ID: 1000, Namespace: "app", Name: "every", Kind: catalog.Shared, Partitions: 4, Versions: []*row.Schema{s}}
	if err := validate.Table(table); err != nil {
		t.Fatal(err)
	}
	table.Prepare()
	return table
}

// DrawRow draws the values of a row of s.
func DrawRow(t *rapid.T, s *row.Schema) []datum.Value {
	values := make([]datum.Value, len(s.Columns))
	for i, c := range s.Columns {
		if c.NotNull {
			values[i] = DrawValue(t, c.Type)
		} else {
			values[i] = drawNullable(t, c.Type)
		}
	}
	return values
}

// KeySchema returns a schema whose key has one column for each of the types.
func KeySchema(types ...datum.Type) *row.Schema {
	s := &row.Schema{Version: 1}
	for i, typ := range types {
		s.Columns = append(s.Columns, row.Column{ID: uint32(i + 1), Name: string(rune('a' + i)), Type: typ, NotNull: true})
		s.Key = append(s.Key, i)
	}
	return s
}

// MustKey returns the encoding of key.
func MustKey(t interface{ Fatalf(string, ...any) }, key []datum.Value) []byte {
	raw, err := row.EncodeKey(nil, key)
	if err != nil {
		t.Fatalf("encode key: %v", err)
	}
	return raw
}
