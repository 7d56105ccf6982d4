package pgvalue

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// samples has valid and invalid input, separated by bars, for lists of types.
var samples = map[string]string{
	"bool": "t|TRUE| yes |o|on|of|0|2|tru|truee|",
	"int2 int4 int8 oid": "0|-1|+7| 12 |1.0|1e3|0x10|1_0||-|32767|32768|-32768|-32769|2147483648|-2147483649|4294967295|4294967296|" +
		"9223372036854775807|-9223372036854775808|9223372036854775808|1 2",
	"float4 float8": "0|-0|1.5|.5|5.|1e5|1e6|1234567|1e14|1e15|1e23|0.0001|0.00001|1e-45|1e-46|5e-324|1e-400|1e39|1e400|NaN|inf|-Infinity|1_0|e|1e||" +
		"1.7976931348623157e308|3.4028235e38",
	"numeric": "0|-0.00|1.50|.5|5.|.|1e3|1.20e1|1e-7|10000|0.0001|-12345.678900|0e99|1e|1..2|1 2||1e999999999999|18446744073709551616|" +
		"-99999999999999999999999999999999999999|0.00000000000000000018446744073709551616",
	"text varchar bpchar name char": "|a| a |äö|\\101|\xff|" + strings.Repeat("ä", 40),
	"bytea":                         `|\x|\x00fF|\x00 ff|\x0 0|\x0|\xzz|abc|a\\b|\001\377|\400|\1|\`,
	"uuid": "A0EEBC99-9c0b-4ef8-bb6d-6bb9bd380a11|{a0eebc999c0b4ef8bb6d6bb9bd380a11}|a0ee-bc99-9c0b-4ef8-bb6d-6bb9-bd38-0a11|a0ee||" +
		"a0eebc999c0b4ef8bb6d6bb9bd380a11-|a0eebc999c0b4ef8bb6d6bb9bd380a1100",
	"json jsonb": `null|{"b":1,  "a":[1.5,"x"]}| 1 ||{|[1,]|NaN|"\u0000"|"\\u0000"`,
	"date timestamp timestamptz": "2024-02-29|2023-02-29|2024-1-2|1/2/2024|1/2/69|1/2/70|13/1/2024|20240102|240102|20240102T030405Z|2024.01.02|" +
		"January 8, 1999|8 jan 1999|1999-Jan-08|08-Jan-99|Jan-08-1999|Wed Dec 17 07:37:16 1997 PST|Tue, 02 Jan 2024 03:04:05 GMT|" +
		"0001-01-01 BC|0044-03-15 12:00:00+01 BC|4714-11-24 BC|4714-11-22 BC|0000-01-01|12345-01-01|5874897-12-31|5874898-01-01|" +
		"infinity|-Infinity|epoch||x|2024|2024-01|2024-01-02 x|2024-01-02 +02|2024-01-02 BC +02|2024-01-02T03:04:05.678Z|2024-01-02 3:4|" +
		"2024-01-02 11:16:41.217 +00:00|2024-01-02 03:04:05-0330|2024-01-02 03:04:05+05:45:10|2024-01-02 03:04+16|2024-01-02 24:00:00|" +
		"2024-01-02 24:00:01|2024-01-02 23:59:60|2024-01-02 23:59:59.9999996|1969-12-31 23:59:59.0000005|2024-01-02 03:04:05.0000015|" +
		"2024-01-02 12:00 AM|2024-01-02 1:00pm|2024-01-02 13:00 PM|2024-03-10 02:30|2024-11-03 01:30|1800-01-01|2500-07-01|" +
		"2024-07-01 12:00 Europe/Berlin|2024-07-01 12:00 america/los_angeles|2024-07-01 12:00 UTC+3|2024-07-01 12:00 Etc/GMT-2|2024-07-01 12:00 No/Where",
	"time": "03:04|03:04:05.678|24:00|24:01|04:05.5|040506|0405|4:05 PM|03:04+02|03:04:05 PST|allballs|2024-01-02 03:04:05|2024-01-02|3||03:60|infinity",
	"interval": "0|1|1.5|1 day|-1 day|1 year 2 mons 3 days 04:05:06.7|-1 year +2 days -03:00|-1 day 1 hour|1.5 years|1.33 months|-1.5 weeks|1.5 days|" +
		"@ 1 hour 30 min ago|1-2|-1-2 3 4:05:06|1-12|3 04:05|1 2 hours|100:00|1:2.5|1:60|1h30m|5ms|1.5 us|1 decade 1 century|- 1 day|" +
		"P1Y2M3DT4H5M6.5S|P1W|PT-1.5H|P0001-02-03T04:05:06|P|1 day 1 day|1 hour 1:00|1 2|day||1 x|2147483648 days|2562047788:00:54.775807|2562047789 hours",
	"inet cidr": "1.2.3.4|1.2.3.4/32|1.2.3.4/8|10/8|10/16|10.1/16|010.0.0.0/08|0.0.0.0/0|1.2.3.4/33|1.2.3.4/|1.2.3.256|1.2.3.4.5||x| 1.2.3.4|" +
		"::|::1|::2|::/0|::1.2.3.4|::ffff:1.2.3.4|::ffff:102:300/120|2001:DB8::/32|1:0:1:0:0:1:0:0|1:0:1:1:1:1:1:1|::1/129|fe80::1%a",
	"int4range int8range numrange": `empty| EMPTY |(,)|[,]|[1,2]|(1,2)|(1,1]|[1,1]|(1,1)|[2,1]|(-5,)|(,-5]|["1", 2)|[-1.5,2.25)|["",1)|[1,2|[1,2,3]|[1]||[1,2]x|[1,2147483647]`,
	"daterange tsrange tstzrange":  `(2024-01-01,"2024-02-29 03:04"]|(-infinity,infinity]|[0044-03-15 BC,)|[2024-01-02,2024-01-01)|[x,)`,
	"_text":                        `{}| { a , b c ,"" } |{NULL,"NULL",nu\ll}|{"a\"b","c\\d","{}",",",a\ }|{a,}|{,}|{a"b"}|{"a"b}|{a|a||{a}x|[1:2]={a,b}|[1:3]={a,b}|{a,{b}}`,
	"_int4":                        "{1,NULL,-3}|{x}|{{1,2},{3,NULL}}|{{1},{2,3}}|{{{1}},{{2}}}", "_bytea": `{"\\x00ff"}`, "_numeric": "{1.50,-0.001}",
	"_timestamptz": `{"2024-01-02 03:04",infinity}`, "_jsonb": `{"{\"a\":1}","null",null}`, "int2vector oidvector": "1| 1  2 |x",
}

var plain Style

func state(err error) string {
	if p := problem.As(err); p != nil {
		return p.State
	} else if e, ok := err.(*pgconn.PgError); ok { //nolint:errorlint // pgconn does not wrap it
		return e.Code
	}
	return fmt.Sprint(err)
}

func TestAgainstPostgreSQL(t *testing.T) {
	suite.Needs(t, "PostgreSQL")
	pg, err := pgconn.Connect(t.Context(), pgtest.Start(t).URL())
	if err != nil {
		t.Fatal(err)
	}
	defer pg.Close(t.Context())
	zone, _ := Zone("America/New_York")
	pg.Exec(t.Context(), "SET timezone = 'America/New_York'").Close()
	for names, inputs := range samples {
		for name := range strings.FieldsSeq(names) {
			for input := range strings.SplitSeq(inputs, "|") {
				compare(t, pg, Style{Zone: zone}, name, input)
			}
		}
	}
	for name := range abbreviations {
		compare(t, pg, Style{Zone: zone}, "timestamptz", "2024-07-01 12:00 "+name)
	}
	compareEncodings(t, pg)
	r := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		compare(t, pg, Style{Zone: zone}, "float8", fmt.Sprint(math.Float64frombits(r.Uint64())))
		for _, name := range []string{"float4", "float8", "numeric"} {
			compare(t, pg, Style{Zone: zone}, name, fmt.Sprintf("%de%d", int64(r.Uint64())>>r.IntN(64), r.IntN(38)-19))
		}
		compare(t, pg, Style{Zone: zone}, "timestamptz", time.Unix(r.Int64N(1e10)-4e9, r.Int64N(1e9)).UTC().Format("2006-01-02 15:04:05.9999999"))
		compare(t, pg, Style{Zone: zone}, "interval", fmt.Sprintf("%.2f y %.3f mon %.7f d %.7f s", r.NormFloat64(), r.NormFloat64(), r.NormFloat64(), r.NormFloat64()))
	}
	compareStyles(t, pg)
}

func compare(t *testing.T, pg *pgconn.PgConn, st Style, name, input string) {
	typ := Named(name)
	for i := 1; typ.IsArray() && i < len(input) && input[i-1:i+1] == "{{"; i++ {
		typ = typ.Array()
	}
	if typ.Held.Width = 0; typ.IsArray() { // keeps trailing zeros
		typ.Held.Elem.Width = 0
	}
	want := pg.ExecParams(t.Context(), "SELECT $1, $1", [][]byte{[]byte(input)}, []uint32{typ.OID}, nil, []int16{0, 1}).Read()
	v, err := st.ParseText(input, typ)
	if err != nil || want.Err != nil {
		if state(err) != state(want.Err) {
			t.Errorf("%s %q: got %v, %s %v; want %q, %v", name, input, v, state(err), err, want.Rows, want.Err)
		}
		return
	}
	text, raw := want.Rows[0][0], want.Rows[0][1]
	if got := st.AppendText(nil, v, &typ); !bytes.Equal(got, text) {
		t.Errorf("%s %q: got %s, want %s", name, input, got, text)
	} else if got, err := plain.AppendBinary(nil, v, &typ); err != nil || !bytes.Equal(got, raw) {
		t.Errorf("%s %q: got %x, %v; want %x", name, input, got, err, raw)
	} else if got, err := plain.ParseBinary(raw, typ); err != nil || got.String() != v.String() {
		t.Errorf("%s %x: got %v, %v; want %v", name, raw, got, err, v)
	}
}

func TestValuesThatKalamCannotHold(t *testing.T) {
	for _, c := range [][3]string{
		{"numeric", "NaN", "0A000"},
		{"numeric", "1e38", "22003"},
		{"numeric", "1e-5000", "22003"},
		{"_int4", "[0:1]={1,2}", "0A000"},
		{"_int4", "{{1}}", "0A000"},
		{"timestamp", "294276-01-01", "22008"},
		{"timestamp", "294247-01-10 23:00", "22008"},
		{"date", "today", "0A000"},
	} {
		if v, err := ParseText(c[1], Named(c[0]), nil); state(err) != c[2] {
			t.Errorf("%v: got %v, %v", c, v, err)
		}
	}
}

func TestConvert(t *testing.T) {
	mood, _ := datum.NewEnum("default", "mood", []string{"sad"})
	for _, c := range []struct {
		v    datum.Value
		t    Type
		want string
	}{
		{datum.DecimalOf(0, 15, 1), Builtin(Int4), "22P02"},
		{datum.DecimalOf(0, 1000, 2), Builtin(Numeric), "10"},
		{datum.BoolOf(true), Builtin(Text), "true"},
		{datum.ListOf([]datum.Value{datum.TextOf("1/2/2024"), {}}), Named("_date"), "{2024-01-02,NULL}"},
		{datum.JSONOf(`{"a":1}`), Builtin(JSONB), `{"a": 1}`},
		{datum.TextOf("{sad}"), Of(datum.Type{Kind: datum.Text, Enum: mood}).Array(), "{sad}"},
		{datum.TextOf("Sad"), Of(datum.Type{Kind: datum.Text, Enum: mood}), "22P02"},
	} {
		if v, err := plain.Convert(c.v, c.t); state(err) != c.want && string(AppendText(nil, v, &c.t, nil)) != c.want {
			t.Errorf("%v as %v: got %v, %v; want %s", c.v, c.t, v, err, c.want)
		}
	}
}

func TestBinaryRecord(t *testing.T) {
	typ := Builtin(Record)
	typ.Fields = []Column{{Type: Builtin(Int2)}, {Type: Builtin(Text)}, {Type: Builtin(Text)}}
	got, err := plain.AppendBinary(nil, datum.TextOf(`(7,,""",")`), &typ)
	if want := "00000003" + "00000015000000020007" + "00000019ffffffff" + "0000001900000002222c"; hex.EncodeToString(got) != want {
		t.Errorf("got %x, %v; want %s", got, err, want)
	}
}

func TestOutputDoesNotAllocate(t *testing.T) {
	zone, _ := Zone("Europe/Berlin")
	buffer := make([]byte, 0, 100)
	for name, input := range map[string]string{
		"bool": "t", "int8": "123456", "float8": "1.25", "numeric": "-12.5", "text": "abc", "bytea": "abc", "date": "2024-01-02",
		"timestamptz": "2024-01-02 03:04:05.6", "interval": "1 day 1 s", "uuid": strings.Repeat("a", 32),
	} {
		typ := Named(name)
		v, err := ParseText(input, typ, zone)
		if n := testing.AllocsPerRun(10, func() { plain.AppendBinary(AppendText(buffer, v, &typ, zone), v, &typ) }); n > 0 || err != nil {
			t.Errorf("%s: %v allocations, %v", name, n, err)
		}
	}
}

// FuzzInput checks that any accepted value survives the binary format.
func FuzzInput(f *testing.F) {
	var types []Type
	for _, d := range Definitions {
		types = append(types, Builtin(d.OID))
	}
	types = append(types, Named("_text"), Named("_int4").Array())
	for names, inputs := range samples {
		for input := range strings.SplitSeq(inputs, "|") {
			typ := Named(strings.Fields(names)[0])
			v, _ := ParseText(input, typ, nil)
			raw, _ := plain.AppendField(nil, v, &typ)
			f.Add(input, raw[4:])
		}
	}
	f.Fuzz(func(t *testing.T, text string, raw []byte) {
		for _, typ := range types {
			a, errText := ParseText(text, typ, nil)
			b, errRaw := plain.ParseBinary(raw, typ)
			refused := []bool{errText != nil, errRaw != nil}
			for i, v := range []datum.Value{a, b} {
				if refused[i] || v.IsNull() || v.Kind() == datum.JSONB {
					continue
				}
				raw, _ := plain.AppendBinary(nil, v, &typ)
				if again, err := plain.ParseBinary(raw, typ); err != nil || !bytes.Equal(AppendText(nil, again, &typ, nil), AppendText(nil, v, &typ, nil)) {
					t.Fatalf("%v %v became %v, %v", typ, v, again, err)
				}
			}
		}
	})
}
