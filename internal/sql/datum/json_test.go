package datum

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
)

func TestAppendJSON(t *testing.T) {
	for want, v := range map[string]Value{
		`null`: {}, `9223372036854775807`: IntOf(BigInt, 9223372036854775807), `"12.50"`: DecimalOf(0, 1250, 2), `"NaN"`: FloatOf(Double, nan()),
		`1e+100`: FloatOf(Double, 1e100), `0.1`: FloatOf(Real, 0.1), `"AP8="`: BlobOf([]byte{0, 255}), `"2026-01-01"`: IntOf(Date, 20454),
		`"2026-01-01T00:00:00.123456"`: IntOf(Timestamp, 20454*calendar.MicrosPerDay+123456), `"2026-01-01T00:00:00Z"`: IntOf(TimestampTZ, 20454*calendar.MicrosPerDay),
		`"00:00:01"`: IntOf(Time, 1_000_000), `"a\"\\\n\u0001é"`: TextOf("a\"\\\n\x01é"), `{"a": 1}`: JSONOf(`{"a": 1}`),
		`[1,null]`: ListOf([]Value{IntOf(Integer, 1), {}}), "\"\ufffd\"": TextOf("\xff"), `"infinity"`: IntOf(TimestampTZ, calendar.InfinityTimestamp),
	} {
		if got := string(AppendJSON(nil, v)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// TestEveryByteOfALongText puts each byte at each place of what is looked at together.
func TestEveryByteOfALongText(t *testing.T) {
	const plain = "the quick brown fox jumps"
	for c := range 256 {
		odd := string([]byte{byte(c)})
		alone := jsonscan.AppendString(nil, odd)
		for at := range len(plain) {
			want := `"` + plain[:at] + string(alone[1:len(alone)-1]) + plain[at:] + `"`
			if got := string(jsonscan.AppendString(nil, plain[:at]+odd+plain[at:])); got != want {
				t.Fatalf("got %s, want %s", got, want)
			}
		}
	}
}

// TestTextsWithSeveralOddPlaces has plain stretches of every length between them.
func TestTextsWithSeveralOddPlaces(t *testing.T) {
	written := map[string]string{"": "", "\n": `\n`, `"`: `\"`, "\x00": `\u0000`, "ü": "ü", "😀": "😀", "\xff": "\ufffd"}
	for first, one := range written {
		for second, other := range written {
			for n := range 20 * 20 {
				between, last := strings.Repeat("#", n/20), strings.Repeat(" ", n%20)
				if got, want := string(jsonscan.AppendString(nil, first+between+second+last)), `"`+one+between+other+last+`"`; got != want {
					t.Fatalf("got %s, want %s", got, want)
				}
			}
		}
	}
}

func nan() float64 { zero := 0.0; return zero / zero }

func TestFromJSON(t *testing.T) {
	for _, c := range []struct {
		raw  string
		t    Type
		want string
	}{
		{`5`, TypeOfKind(BigInt), "5"},
		{`"5"`, TypeOfKind(BigInt), "5"},
		{`5.0`, TypeOfKind(Integer), "5"},
		{`5e2`, TypeOfKind(SmallInt), "500"},
		{`9007199254740993`, TypeOfKind(BigInt), "9007199254740993"},
		{`-9223372036854775808`, TypeOfKind(BigInt), "-9223372036854775808"},
		{`12.5`, DecimalType(10, 2), "12.50"},
		{`"12.500"`, DecimalType(10, 2), "12.50"},
		{`1e-2`, DecimalType(10, 2), "0.01"},
		{`12345678901234567890123456789012345678`, DecimalType(38, 0), "12345678901234567890123456789012345678"},
		{`0e999`, DecimalType(10, 2), "0.00"},
		{`1.5`, TypeOfKind(Double), "1.5"},
		{`"NaN"`, TypeOfKind(Double), "nan"},
		{`"-Infinity"`, TypeOfKind(Real), "-inf"},
		{`"1e3"`, TypeOfKind(Double), "1000.0"},
		{`true`, TypeOfKind(Bool), "true"},
		{`"true"`, TypeOfKind(Bool), "true"},
		{` null `, TypeOfKind(Bool), "NULL"},
		{`"2026-01-01T12:00:00Z"`, TypeOfKind(TimestampTZ), "2026-01-01 12:00:00+00"},
		{`"2026-01-01 12:00:00.5+02:00"`, TypeOfKind(TimestampTZ), "2026-01-01 10:00:00.5+00"},
		{`"2026-01-01"`, TypeOfKind(Timestamp), "2026-01-01 00:00:00"},
		{`"2026-01-01T00:00:00Z"`, TypeOfKind(Date), "2026-01-01"},
		{`"2026-01-01T00:00:00.000Z"`, TypeOfKind(Date), "2026-01-01"},
		{`"2026-01-01T00:00:00+02:00"`, TypeOfKind(Date), "2026-01-01"},
		{`["1969-12-31T00:00:00Z"]`, ListType(TypeOfKind(Date)), "[1969-12-31]"},
		{`"10:00:00.000001"`, TypeOfKind(Time), "10:00:00.000001"},
		{`"\u00e9\ud83d\ude00"`, TypeOfKind(Text), "é😀"},
		{`{"a": [1]}`, TypeOfKind(JSON), `{"a": [1]}`},
		{`null`, TypeOfKind(JSON), `NULL`},
		{`["a", null, "b"]`, ListType(TypeOfKind(Text)), "[a, NULL, b]"},
		{`[]`, ListType(TypeOfKind(Text)), "[]"},
		{`[[1], []]`, ListType(ListType(TypeOfKind(Integer))), "[[1], []]"},
		{`"AAE="`, TypeOfKind(Blob), `\x00\x01`},
	} {
		v, err := FromJSON([]byte(c.raw), c.t)
		if err != nil || v.String() != c.want {
			t.Errorf("%s as %s: got %s, %v, want %s", c.raw, c.t, v, err, c.want)
		}
	}
}

func TestFromJSONRefuses(t *testing.T) {
	for _, c := range []struct {
		raw  string
		t    Type
		code problem.Code
		text string
	}{
		{``, TypeOfKind(Text), problem.BadJSON, "missing"},
		{`{"a":`, TypeOfKind(JSON), problem.BadJSON, "not valid JSON"},
		{`[1,]`, ListType(TypeOfKind(Integer)), problem.BadJSON, "not valid"},
		{`"a`, TypeOfKind(Text), problem.BadJSON, "not valid"},
		{`01`, TypeOfKind(Integer), problem.BadJSON, "not valid"},
		{"\"\xff\"", TypeOfKind(Text), problem.BadJSON, "not valid"},
		{`5`, TypeOfKind(Text), problem.TypeMismatch, "JSON 5 is not a TEXT"},
		{`{"a":1}`, TypeOfKind(Integer), problem.TypeMismatch, "INTEGER"},
		{`true`, TypeOfKind(Integer), problem.TypeMismatch, "INTEGER"},
		{`5`, TypeOfKind(Bool), problem.TypeMismatch, "BOOLEAN"},
		{`"x"`, ListType(TypeOfKind(Text)), problem.TypeMismatch, "array"},
		{`1.5`, TypeOfKind(Integer), problem.InvalidValue, "digits after the point"},
		{`32768`, TypeOfKind(SmallInt), problem.OutOfRange, "32768 is out of the range of SMALLINT"},
		{`1e400`, TypeOfKind(Double), problem.OutOfRange, "DOUBLE"},
		{`1e999999999`, TypeOfKind(BigInt), problem.OutOfRange, "BIGINT"},
		{`1e-400`, DecimalType(38, 38), problem.OutOfRange, "DECIMAL(38,38)"},
		{`123456789.5`, DecimalType(10, 2), problem.OutOfRange, "DECIMAL(10,2)"},
		{`"abc"`, TypeOfKind(BigInt), problem.InvalidValue, `"abc" is not a valid BIGINT`},
		{`" 5"`, TypeOfKind(BigInt), problem.InvalidValue, "BIGINT"},
		{`1767225600`, TypeOfKind(TimestampTZ), problem.TypeMismatch, "epoch numbers are ambiguous"},
		{`"2026-01-01T12:00:00 Mars"`, TypeOfKind(Timestamp), problem.InvalidValue, "YYYY-MM-DD"},
		{`"2026-01-01abc"`, TypeOfKind(Date), problem.InvalidValue, "DATE"},
		{`"2026-01-01T00:00:00Zabc"`, TypeOfKind(Date), problem.InvalidValue, "not a valid DATE"},
		{`"2025-12-31T23:00:00.000Z"`, TypeOfKind(Date), problem.InvalidValue, "has a time of day"},
		{`"1969-12-31T23:59:59.999999Z"`, TypeOfKind(Date), problem.InvalidValue, "has a time of day"},
		{`"2026-02-30"`, TypeOfKind(Date), problem.InvalidValue, "DATE"},
		{`"!"`, TypeOfKind(Blob), problem.InvalidValue, "base64"},
		{`"x"`, TypeOfKind(UUID), problem.InvalidValue, "UUID"},
		{`[1,"x"]`, ListType(TypeOfKind(Integer)), problem.InvalidValue, `"x"`},
		{`"` + strings.Repeat("é", 500) + `"`, TypeOfKind(Date), problem.InvalidValue, "…"},
	} {
		_, err := FromJSON([]byte(c.raw), c.t)
		p := problem.As(err)
		if p == nil || p.Code != c.code || !strings.Contains(p.Message+" "+p.Hint, c.text) {
			t.Errorf("%s as %s: got %v, want %s with %q", c.raw, c.t, err, c.code, c.text)
		}
		if p != nil && len(p.Message) > 300 {
			t.Errorf("%s: the message has %d bytes", c.t, len(p.Message))
		}
	}
}

func FuzzValidJSON(f *testing.F) {
	for _, s := range []string{`{"a":[1,2.5e-3,"\u00e9\ud83d\ude00",null,true]}`, `[`, `"\ud800"`, "\"\x1f\"", `-0`, `1.`, `{"a":1,}`, " \t\n[ ] ", `nul`} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		got := jsonscan.Valid(s)
		// The standard library lets through lone surrogates and bytes that are not UTF-8.
		if want := json.Valid([]byte(s)); got && !want || !got && want && !strings.Contains(s, `\u`) && !bytes.Contains([]byte(strings.ToValidUTF8(s, "\ufffd")), []byte("\ufffd")) && strings.Count(s, "[")+strings.Count(s, "{") < jsonscan.MaxNesting {
			t.Fatalf("ValidJSON(%q) is %v", s, got)
		}
		if !got {
			return
		}
		compact := string(AppendCompact(nil, s))
		if !jsonscan.Valid(compact) || string(AppendCompact(nil, compact)) != compact {
			t.Fatalf("%q compacts to %q", s, compact)
		}
	})
}

func FuzzFromJSON(f *testing.F) {
	for _, s := range []string{`5`, `"5"`, `1e99`, `[1,[2]]`, `"2026-01-01T00:00:00Z"`, `null`, `{"a":1}`, `"AAE="`} {
		for k := Bool; k <= List; k++ {
			f.Add([]byte(s), byte(k))
		}
	}
	f.Fuzz(func(t *testing.T, raw []byte, k byte) {
		typ := TypeOfKind(Kind(k))
		switch typ.Kind {
		case Decimal:
			typ = DecimalType(12, 3)
		case List:
			typ = ListType(TypeOfKind(BigInt))
		}
		if !typ.Valid() {
			return
		}
		v, err := FromJSON(raw, typ)
		if err != nil {
			if problem.As(err) == nil {
				t.Fatalf("%v is no problem", err)
			}
			return
		}
		again, err := FromJSON(AppendJSON(nil, v), typ)
		if err != nil || Compare(v, again) != 0 {
			t.Fatalf("%q reads as %s, then as %s, %v", raw, v, again, err)
		}
	})
}

func TestUnpairedSurrogateIsNamed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		kind       Kind
		text, want string
	}{
		{Text, `"ab\ud83d"`, `unpaired surrogate \ud83d`},
		{Text, `"\uDE00b"`, `unpaired surrogate \uDE00`},
		{Text, `"\ud83d\ude00\ud83e\u0041"`, `unpaired surrogate \ud83e`},
		{JSON, `{"a":["\ud83d"]}`, `unpaired surrogate \ud83d`},
		{JSONB, `{"\ud83d":1}`, `unpaired surrogate \ud83d`},
		{Text, `"\ud83d\ude00`, "is not valid JSON"},
		{Text, `"\\ud83d\x"`, "is not valid JSON"},
		{Text, `"\ud83"`, "is not valid JSON"},
	} {
		if _, err := FromJSON([]byte(c.text), Type{Kind: c.kind}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", c.text, err, c.want)
		}
	}
}
