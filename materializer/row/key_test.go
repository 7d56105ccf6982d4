package row_test

import (
	"bytes"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/materializer/internal/rowtest"
	"kalamlog.dev/kalam/materializer/row"
)

func drawKeyOf(t *rapid.T, s *row.Schema) []datum.Value {
	var key []datum.Value
	for _, c := range s.Key {
		key = append(key, rowtest.DrawValue(t, s.Columns[c].Type))
	}
	return key
}

// compareKeys orders keys column by column.
func compareKeys(a, b []datum.Value) int {
	for i := range a {
		if c := datum.Compare(a[i], b[i]); c != 0 {
			return c
		}
	}
	return 0
}

func TestKeyOrder(t *testing.T) {
	seed.Rapid(t)
	rapid.Check(t, func(t *rapid.T) {
		types := rapid.SliceOfN(rapid.SampledFrom(rowtest.ScalarTypes()), 1, 3).Draw(t, "types")
		s := rowtest.KeySchema(types...)
		a, b := drawKeyOf(t, s), drawKeyOf(t, s)
		if rapid.Bool().Draw(t, "same first") {
			b[0] = a[0]
		}
		rawA, rawB := rowtest.MustKey(t, a), rowtest.MustKey(t, b)
		if got, want := bytes.Compare(rawA, rawB), compareKeys(a, b); got != want {
			t.Fatalf("%v and %v compare as %d, their encodings as %d", a, b, want, got)
		}
		if !bytes.Equal(rawA, rawB) && (bytes.HasPrefix(rawA, rawB) || bytes.HasPrefix(rawB, rawA)) {
			t.Fatalf("one of %x and %x is a prefix of the other", rawA, rawB)
		}
		back, err := row.DecodeKey(s, rawA)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(rowtest.MustKey(t, back), rawA) || compareKeys(a, back) != 0 {
			t.Fatalf("%v came back as %v", a, back)
		}
	})
}

func TestKeyEdges(t *testing.T) {
	ordered := [][]datum.Value{
		{
			datum.FloatOf(datum.Double, math.Inf(-1)), datum.FloatOf(datum.Double, -1), datum.FloatOf(datum.Double, 0), datum.FloatOf(datum.Double, math.SmallestNonzeroFloat64),
			datum.FloatOf(datum.Double, math.MaxFloat64), datum.FloatOf(datum.Double, math.Inf(1)), datum.FloatOf(datum.Double, math.NaN()),
		},
		{big(math.MinInt64), big(-1), big(0), big(1), big(math.MaxInt64)},
		{str(""), str("\x00"), str("\x00\x00"), str("\x00\x01"), str("\x00\xff"), str("\x01"), str("a"), str("a\x00"), str("aa"), str("b")},
	}
	for _, values := range ordered {
		if !slices.IsSortedFunc(values, func(a, b datum.Value) int {
			return bytes.Compare(rowtest.MustKey(t, []datum.Value{a}), rowtest.MustKey(t, []datum.Value{b}))
		}) {
			t.Errorf("%v are not in order", values)
		}
	}
	zero, negative := datum.FloatOf(datum.Double, 0), datum.FloatOf(datum.Double, math.Copysign(0, -1))
	if !bytes.Equal(rowtest.MustKey(t, []datum.Value{zero}), rowtest.MustKey(t, []datum.Value{negative})) {
		t.Error("0 and -0 are two keys")
	}
	if !bytes.Equal(rowtest.MustKey(t, []datum.Value{datum.IntOf(datum.SmallInt, -5)}), rowtest.MustKey(t, []datum.Value{big(-5)})) {
		t.Error("a widened integer is another key")
	}
	for code, bad := range map[problem.Code]datum.Value{problem.NotNull: {}, problem.InvalidDefinition: datum.JSONOf("1")} {
		if _, err := row.EncodeKey(nil, []datum.Value{bad}); !problem.Is(err, code) {
			t.Errorf("key of %v: %v, want %s", bad.Kind(), err, code)
		}
	}
}

func TestKeyText(t *testing.T) {
	s := rowtest.KeySchema(bigint, text)
	for want, key := range map[string][]datum.Value{"(5, a)": {big(5), str("a")}, "(-1, )": {big(-1), str("")}} {
		if got := row.FormatKey(s, rowtest.MustKey(t, key)); got != want {
			t.Errorf("key reads %s, want %s", got, want)
		}
	}
	long := row.FormatKey(s, rowtest.MustKey(t, []datum.Value{big(1), str(string(bytes.Repeat([]byte("é"), 500)))}))
	if len(long) > 220 {
		t.Errorf("a long key takes %d bytes in a message", len(long))
	}
	if got := row.FormatKey(s, []byte{1, 2}); got != "(0102)" {
		t.Errorf("a damaged key reads %s", got)
	}
}

func FuzzDecodeKey(f *testing.F) {
	types := rowtest.ScalarTypes()
	for i, typ := range types {
		rapidValue := rapid.Custom(func(t *rapid.T) datum.Value { return rowtest.DrawValue(t, typ) })
		raw, err := row.EncodeKey(nil, []datum.Value{rapidValue.Example(i)})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(byte(i), byte(i+1), raw)
	}
	f.Fuzz(func(t *testing.T, a, b byte, raw []byte) {
		s := rowtest.KeySchema(types[int(a)%len(types)], types[int(b)%len(types)])
		if b%2 == 0 {
			s = rowtest.KeySchema(types[int(a)%len(types)])
		}
		key, err := row.DecodeKey(s, raw)
		if err != nil {
			return
		}
		if _, err := row.EncodeKey(nil, key); err != nil {
			t.Fatalf("a decoded key does not encode: %v", err)
		}
	})
}
