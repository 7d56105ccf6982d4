package row_test

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/materializer/internal/rowtest"
	"kalamlog.dev/kalam/materializer/row"
)

var plainNumeric = datum.TypeOfKind(datum.Decimal).AsColumn()

// drawOwnDigits returns numbers that often agree in their first ten decimal places.
func drawOwnDigits(t *rapid.T) datum.Value {
	v, err := datum.ParseOwn(rapid.StringMatching(`-?[01]\.(0000000000|9999999999)[019]{0,3}`).Draw(t, "number"), plainNumeric)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestKeysOfLongDecimals(t *testing.T) {
	seed.Rapid(t)
	rapid.Check(t, func(t *rapid.T) {
		var keys [2][]datum.Value
		var encoded [2][]byte
		for i := range keys {
			keys[i] = []datum.Value{drawOwnDigits(t), rowtest.DrawValue(t, datum.TypeOfKind(datum.BigInt))}
			encoded[i], _ = row.EncodeKey(nil, keys[i])
		}
		if got, want := bytes.Compare(encoded[0], encoded[1]), compareKeys(keys[0], keys[1]); got != want {
			t.Fatalf("the keys compare as %d, and their values as %d", got, want)
		}
		if v, rest, ok := row.CutKeyColumn(plainNumeric, encoded[0]); !ok || len(rest) != 8 || datum.Compare(v, keys[0][0]) != 0 {
			t.Fatalf("%s was decoded as %s", keys[0][0], v)
		}
		prefix, _ := row.EncodeKey(nil, keys[0][:1])
		within := bytes.Compare(prefix, encoded[1]) <= 0 && bytes.Compare(encoded[1], row.After(prefix, datum.Decimal)) < 0
		if equal := datum.Compare(keys[0][0], keys[1][0]) == 0; within != equal {
			t.Fatalf("the range of %s includes %s: %t", keys[0][0], keys[1][0], within)
		}
	})
}

func TestRowsWithOwnDigits(t *testing.T) {
	seed.Rapid(t)
	s := rowtest.KeySchema(plainNumeric, datum.TypeOfKind(datum.Text), plainNumeric)
	decoder := row.NewDecoder([]*row.Schema{s})
	rapid.Check(t, func(t *rapid.T) {
		values := []datum.Value{drawOwnDigits(t), datum.TextOf(rapid.String().Draw(t, "text")), drawOwnDigits(t)}
		raw, err := row.Encode(nil, s, values)
		if err != nil || row.HasOwnDigits(raw) != (values[0].HasOwnDigits() || values[2].HasOwnDigits()) {
			t.Fatalf("%v was encoded as %x, %v", values, raw, err)
		}
		r, err := decoder.Decode(tableName{}, raw)
		if err != nil {
			t.Fatal(err)
		}
		for i, v := range r.Values() {
			if v.OwnText() != values[i].OwnText() {
				t.Fatalf("%s was decoded as %s", values[i].OwnText(), v.OwnText())
			}
		}
		if _, err := decoder.Decode(tableName{}, append(raw, 1)); err == nil {
			t.Fatal("a row with a further byte was decoded")
		}
	})
}

type tableName struct{}

func (tableName) QualifiedName() string { return "t" }
