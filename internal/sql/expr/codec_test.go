package expr

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/testkit/seed"
)

func TestValueCodecRoundTrip(t *testing.T) {
	g := newGenerator(seed.Of(t), 1000)
	for _, row := range g.rows {
		var buf []byte
		for _, v := range row {
			buf = datum.AppendValue(buf, v)
		}
		rest := buf
		for i, v := range row {
			got, n, err := datum.DecodeValue(rest)
			if err != nil || datum.Compare(got, v) != 0 || got.Kind() != v.Kind() {
				t.Fatalf("%s %s reads back as %s, %v", g.fields[i].Type, v, got, err)
			}
			rest = rest[n:]
		}
		if len(rest) != 0 {
			t.Fatalf("%d bytes are left", len(rest))
		}
	}
}

func TestNodeCodecRoundTrip(t *testing.T) {
	g := newGenerator(seed.Of(t), 0)
	for range 3000 {
		n := g.any(4)
		b := Encode(n)
		got, err := Decode(b)
		if err != nil || SQL(got) != SQL(n) || !bytes.Equal(Encode(got), b) {
			t.Fatalf("%s reads back as %v, %v", SQL(n), got, err)
		}
	}
	p := Case{Operand: nil, Whens: []When{{Param{Number: 3}, Literal{}}}, Else: nil}
	if got, err := Decode(Encode(p)); err != nil || !reflect.DeepEqual(got, Node(p)) {
		t.Errorf("got %v, %v", got, err)
	}
}

// TestCodecIsStable compares encodings with fixed bytes: they are stored, so they must never
// change.
func TestCodecIsStable(t *testing.T) {
	n := Binary{
		Op: "AND", L: In{X: Column{Name: "a"}, List: []Node{Literal{Value: datum.IntOf(datum.BigInt, -2)}, Literal{Value: datum.TextOf("x")}}, Not: true},
		R: Cast{X: Call{Name: "f", Args: []Node{Param{Number: 1}}}, Type: datum.ListType(datum.DecimalType(4, 2)), Try: true},
	}
	const want = "010503414e440601020161020104030108" + "0178" + "0901100704020a016601" + "0301"
	if got := hex.EncodeToString(Encode(n)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	for want, v := range map[string]datum.Value{
		"00": {}, "0101": datum.BoolOf(true), "0404": datum.IntOf(datum.BigInt, 2), "050000803f": datum.FloatOf(datum.Real, 1), "06000000000000f03f": datum.FloatOf(datum.Double, 1),
		"0702" + "fb" + "ffffffffffffffffffffffffffffff": datum.ScaledOf(numeric.Int128Of(-5), 2), "080161": datum.TextOf("a"),
		"0e000102030405060708090a0b0c0d0e0f": datum.UUIDOf([16]byte{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}),
		"1002030200":                         datum.ListOf([]datum.Value{datum.IntOf(datum.Integer, 1), {}}),
	} {
		if got := hex.EncodeToString(datum.AppendValue(nil, v)); got != want {
			t.Errorf("%s: got %s, want %s", v, got, want)
		}
	}
}

func TestDecodeRefuses(t *testing.T) {
	for name, b := range map[string][]byte{
		"nothing": {}, "an unknown kind": {99}, "a bool of 2": {byte(datum.Bool), 2}, "a cut varint": {byte(datum.BigInt), 0x80}, "an overlong varint": {byte(datum.BigInt), 0x80, 0x00},
		"a SMALLINT out of range": datum.AppendValue(nil, datum.IntOf(datum.SmallInt, 40000)), "a cut text": {byte(datum.Text), 5, 'a'}, "a huge text": {byte(datum.Text), 0xff, 0xff, 0xff, 0xff, 0x0f},
		"a huge list": {byte(datum.List), 0xff, 0xff, 0xff, 0xff, 0x0f}, "a mixed list": {byte(datum.List), 2, byte(datum.Bool), 1, byte(datum.Text), 0}, "bad JSON": {byte(datum.JSON), 1, '{'},
		"bad UTF-8": {byte(datum.Text), 1, 0xff}, "a deep list": bytes.Repeat([]byte{byte(datum.List), 1}, 5000), "a decimal of 39 digits": datum.AppendValue(nil, datum.ScaledOf(numeric.MaxInt128(), 0)),
		"a decimal of scale 40": datum.AppendValue(nil, datum.ScaledOf(numeric.Int128{}, 40)), "an internal kind": {byte(datum.HugeInt), 0}, "a time of day beyond": datum.AppendValue(nil, datum.IntOf(datum.Time, calendar.MicrosPerDay+1)),
	} {
		if v, _, err := datum.DecodeValue(b); !errors.Is(err, datum.ErrMalformed) {
			t.Errorf("%s: got %v, %v", name, v.Kind(), err)
		}
	}
	for name, b := range map[string][]byte{
		"nothing": {}, "a newer version": {2, tagLiteral, 0}, "nil": {1, tagNil}, "trailing bytes": {1, tagLiteral, 0, 0}, "an unknown tag": {1, 77},
		"a deep tree": append([]byte{1}, bytes.Repeat([]byte{tagUnary, 1, '-'}, 5000)...), "parameter 0": {1, tagParam, 0}, "an IN without X": {1, tagIn, 0, tagNil, 0},
		"a cast to nothing": {1, tagCast, 0, 0, tagLiteral, 0}, "a flag of 2": {1, tagIn, 2, tagLiteral, 0, 0},
	} {
		if n, err := Decode(b); !errors.Is(err, datum.ErrMalformed) {
			t.Errorf("%s: got %v, %v", name, n, err)
		}
	}
}

func FuzzDecodeValue(f *testing.F) {
	g := newGenerator(1, 20)
	for _, row := range g.rows {
		for _, v := range row {
			f.Add(datum.AppendValue(nil, v))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		v, n, err := datum.DecodeValue(b)
		if err != nil {
			return
		}
		if again := datum.AppendValue(nil, v); v.Kind() != datum.Real && v.Kind() != datum.Double && v.Kind() != datum.List && !bytes.Equal(again, b[:n]) {
			t.Fatalf("%x decodes to %s, which is %x", b[:n], v, again)
		}
		_ = v.String()
		_ = datum.AppendJSON(nil, v)
	})
}

func FuzzDecode(f *testing.F) {
	g := newGenerator(1, 0)
	for range 50 {
		f.Add(Encode(g.any(3)))
	}
	fields := testFields()
	row := newGenerator(2, 1).rows[0]
	f.Fuzz(func(t *testing.T, b []byte) {
		n, err := Decode(b)
		if err != nil {
			return
		}
		if again, err := Decode(Encode(n)); err != nil || !bytes.Equal(Encode(again), Encode(n)) {
			t.Fatalf("%x does not read back: %v", b, err)
		}
		_ = SQL(n)
		if p, err := Compile(n, fields); err == nil {
			_, _ = p.Eval(row)
		}
	})
}

func TestJSONRoundTrip(t *testing.T) {
	g := newGenerator(seed.Of(t), 2000)
	for _, row := range g.rows {
		for i, v := range row {
			raw := datum.AppendJSON(nil, v)
			if !json.Valid(raw) {
				t.Fatalf("%s %q gives %s", g.fields[i].Type, v, raw)
			}
			got, err := datum.FromJSON(raw, g.fields[i].Type)
			if v.Kind() == datum.JSON {
				if v = datum.JSONOf(strings.TrimSpace(v.RawString())); v.RawString() == "null" {
					v = datum.Value{}
				}
			}
			if err != nil || datum.Compare(got, v) != 0 {
				t.Errorf("%s %q gives %s, which reads as %q, %v", g.fields[i].Type, v, raw, got, err)
			}
		}
	}
}
