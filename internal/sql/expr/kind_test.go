package expr

import (
	"os"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// TestEachKind converts a value of each kind that a column can have to every form of values in this
// package and back: text, JSON, SQL and bytes. It also looks for the type in the manual.
func TestEachKind(t *testing.T) {
	t.Parallel()
	texts := map[datum.Kind]string{
		datum.Bool: "true", datum.SmallInt: "-32768", datum.Integer: "2147483647", datum.BigInt: "-9223372036854775808", datum.Real: "1.5", datum.Double: "0.1", datum.Decimal: "12.34",
		datum.Text: `a "b" \`, datum.Blob: `\x00A`, datum.Date: "2026-01-31", datum.Time: "12:30:15.25", datum.Timestamp: "2026-01-31 12:30:15.25", datum.TimestampTZ: "2026-01-31 12:30:15.25+00",
		datum.UUID: "6ba7b810-9dad-11d1-80b4-00c04fd430c8", datum.JSON: `{"a": [1, null]}`, datum.List: "[a, NULL]",
		datum.Interval: "1 year -2 days 03:04:05.6", datum.JSONB: `{"a": [1, null]}`,
	}
	page, err := os.ReadFile("../../../docs/reference/sql/types.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range append(datum.ScalarKinds(), datum.List) {
		text, ok := texts[k]
		if !ok {
			t.Errorf("%s has no value here", k)
			continue
		}
		if k != datum.List && !strings.Contains(string(page), "`"+k.String()) {
			t.Errorf("docs/reference/sql/types.md does not name %s", k)
		}
		typ := datum.TypeOfKind(k)
		switch k {
		case datum.Decimal:
			typ = datum.DecimalType(4, 2)
		case datum.List:
			typ = datum.ListType(datum.TypeOfKind(datum.Text))
		default:
			if named, err := datum.ParseType(k.String()); err != nil || !named.Equal(typ) {
				t.Errorf("%s is read as %s, %v", k, named, err)
			}
		}
		if !typ.Valid() {
			t.Errorf("%s: Type.Valid says that no column may have it", typ)
		}
		v, err := datum.CastValue(datum.TextOf(text), typ)
		if err != nil || v.String() != text || v.Size() < 48 {
			t.Errorf("%s %q is read as %s, %v", typ, text, v, err)
			continue
		}
		if again, err := datum.FromJSON(datum.AppendJSON(nil, v), typ); err != nil || datum.Compare(again, v) != 0 {
			t.Errorf("%s %s becomes %s in JSON, %v", typ, v, again, err)
		}
		if again, _, err := datum.DecodeValue(datum.AppendValue(nil, v)); err != nil || datum.Compare(again, v) != 0 {
			t.Errorf("%s %s becomes %s in bytes, %v", typ, v, again, err)
		}
		program, err := Compile(Cast{X: Literal{Value: v}, Type: typ}, nil)
		if err != nil {
			t.Errorf("%s: %v", typ, err)
			continue
		}
		if again, err := program.Eval(nil); err != nil || datum.Compare(again, v) != 0 {
			t.Errorf("%s %s becomes %s in an expression, %v", typ, v, again, err)
		}
		if sql := SQL(Literal{Value: v}); sql == "" {
			t.Errorf("%s has no literal", typ)
		}
	}
}
