package expr

import (
	"os"
	"strings"
	"testing"
)

// TestEachKind converts a value of each kind that a column can have to every form of values in this
// package and back: text, JSON, SQL and bytes. It also looks for the type in the manual.
func TestEachKind(t *testing.T) {
	t.Parallel()
	texts := map[Kind]string{
		Bool: "true", SmallInt: "-32768", Integer: "2147483647", BigInt: "-9223372036854775808", Real: "1.5", Double: "0.1", Decimal: "12.34",
		Text: `a "b" \`, Blob: `\x00A`, Date: "2026-01-31", Time: "12:30:15.25", Timestamp: "2026-01-31 12:30:15.25", TimestampTZ: "2026-01-31 12:30:15.25+00",
		UUID: "6ba7b810-9dad-11d1-80b4-00c04fd430c8", JSON: `{"a": [1, null]}`, List: "[a, NULL]",
		Interval: "1 year -2 days 03:04:05.6", JSONB: `{"a": [1, null]}`,
	}
	page, err := os.ReadFile("../../../docs/reference/sql/types.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range append(scalarKinds(), List) {
		text, ok := texts[k]
		if !ok {
			t.Errorf("%s has no value here", k)
			continue
		}
		if k != List && !strings.Contains(string(page), "`"+k.String()) {
			t.Errorf("docs/reference/sql/types.md does not name %s", k)
		}
		typ := typeOf(k)
		switch k {
		case Decimal:
			typ = decimalType(4, 2)
		case List:
			typ = listType(typeOf(Text))
		default:
			if named, err := ParseType(k.String()); err != nil || !named.Equal(typ) {
				t.Errorf("%s is read as %s, %v", k, named, err)
			}
		}
		if !typ.Valid() {
			t.Errorf("%s: Type.Valid says that no column may have it", typ)
		}
		v, err := CastValue(TextOf(text), typ)
		if err != nil || v.String() != text || v.Size() < 48 {
			t.Errorf("%s %q is read as %s, %v", typ, text, v, err)
			continue
		}
		if again, err := FromJSON(AppendJSON(nil, v), typ); err != nil || Compare(again, v) != 0 {
			t.Errorf("%s %s becomes %s in JSON, %v", typ, v, again, err)
		}
		if again, _, err := DecodeValue(AppendValue(nil, v)); err != nil || Compare(again, v) != 0 {
			t.Errorf("%s %s becomes %s in bytes, %v", typ, v, again, err)
		}
		program, err := Compile(Cast{X: Literal{Value: v}, Type: typ}, nil)
		if err != nil {
			t.Errorf("%s: %v", typ, err)
			continue
		}
		if again, err := program.Eval(nil); err != nil || Compare(again, v) != 0 {
			t.Errorf("%s %s becomes %s in an expression, %v", typ, v, again, err)
		}
		if sql := SQL(Literal{Value: v}); sql == "" {
			t.Errorf("%s has no literal", typ)
		}
	}
}
