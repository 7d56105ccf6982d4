package expr

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// castTexts makes texts that are nearly numbers, dates and times.
func castTexts(g *generator, n int) []string {
	templates := []string{
		"0", "1", "-1", "42", " 7 ", "+5", "007", "1.5", "-2.5", "0.5", ".5", "5.", "1e3", "1E-2", "12e-1", "1_000", "0x1F", "0b101", "1.25e2", "9999.995",
		"32767", "32768", "2147483647.5", "-2147483648.5", "9223372036854775807", "9223372036854775808", "99999999999999999999999999999999999999",
		"123456789012345678.123456789", "1e38", "1e400", "-1e-400", "nan", "NaN", "inf", "-Infinity", "infinity", "true", "f", "Yes", "no", "T", "1.", "-.5e1",
		"2020-01-01", "2020-1-1", "2020/02/29", "2019-02-29", "-0044-03-15", "0044-03-15 (BC)", "9999-12-31", "12345-06-07", "epoch", "-inf", "20-1-2",
		"2020-01-01 10:00:00", "2020-01-01T10:00", "2020-01-01 10:00:00.123456789", "2020-01-01 23:59:60", "2020-01-01 24:00:00", "2020-01-01 10:00:00Z",
		"2020-01-01 10:00:00+02", "2020-01-01 10:00:00-03:30", "2020-01-01 10:00:00+023045", "2020-01-01 10:00:00 UTC", "2020-01-01 1:2:3",
		"10:00", "10:00:00", "1:2:3.5", "23:59:59.999999", "24:00:00", "24:00:01", "100:00:00", "10:00:00 abc",
		"[1, 2, 3]", "[]", "[a, 'b c', NULL]", `["x\"y", 'it\'s']`, "[[1], [2]]", "[1,", "[,]", "[1,,2]", "{1}", `[a\, b]`,
		"00000000-0000-0000-0000-000000000001", "{6ba7b8109dad11d180b400c04fd430c8}", "6ba7b810-9dad-11d1-80b4-00c04fd430c", `\x41b`, `a\xZZ`, "é", "",
	}
	alphabet := "0123456789+-._eE: T/,[]'\"\\xnifZ()"
	var out []string
	for len(out) < n {
		b := []byte(templates[g.IntN(len(templates))])
		for range g.IntN(3) {
			c := alphabet[g.IntN(len(alphabet))]
			at := g.IntN(len(b) + 1)
			switch {
			case g.IntN(3) == 0 || at == len(b):
				b = append(b[:at], append([]byte{c}, b[at:]...)...)
			case g.IntN(2) == 0:
				b = append(b[:at], b[at+1:]...)
			default:
				b[at] = c
			}
		}
		if s := string(b); strings.ToValidUTF8(s, "") == s {
			out = append(out, s)
		}
	}
	return out
}

func (o *oracle) table(name, column, typ string, values []datum.Value) {
	o.exec(fmt.Sprintf("CREATE TABLE %s (i INTEGER, %s %s)", name, column, typ))
	for start := 0; start < len(values); start += 200 {
		var tuples []string
		for i := start; i < min(start+200, len(values)); i++ {
			tuples = append(tuples, fmt.Sprintf("(%d, CAST(%s AS %s))", i, SQL(Literal{Value: values[i]}), typ))
		}
		o.exec("INSERT INTO " + name + " VALUES " + strings.Join(tuples, ", "))
	}
}

func TestDifferentialTextCasts(t *testing.T) {
	suite.Long(t)
	g := newGenerator(seed.Of(t), 1)
	o := newOracle(t, g)
	texts := castTexts(g, seed.Count(t, 4000))
	values := make([]datum.Value, len(texts))
	for i, s := range texts {
		values[i] = datum.TextOf(s)
	}
	o.table("texts", "s", "TEXT", values)
	for _, to := range []datum.Type{
		datum.TypeOfKind(datum.Bool), datum.TypeOfKind(datum.SmallInt), datum.TypeOfKind(datum.Integer), datum.TypeOfKind(datum.BigInt), datum.TypeOfKind(datum.Real), datum.TypeOfKind(datum.Double), datum.DecimalType(4, 1), datum.DecimalType(9, 3), datum.DecimalType(18, 0),
		datum.DecimalType(18, 6), datum.DecimalType(38, 4), datum.DecimalType(5, 5), datum.TypeOfKind(datum.Blob), datum.TypeOfKind(datum.Date), datum.TypeOfKind(datum.Time), datum.TypeOfKind(datum.Timestamp), datum.TypeOfKind(datum.UUID),
		datum.ListType(datum.TypeOfKind(datum.Text)), datum.ListType(datum.TypeOfKind(datum.Integer)), datum.ListType(datum.ListType(datum.TypeOfKind(datum.Text))),
	} {
		t.Run(to.String(), func(t *testing.T) {
			want, err := o.column("SELECT CAST(TRY_CAST(s AS " + to.String() + ") AS TEXT) FROM texts ORDER BY i")
			if err != nil {
				t.Fatal(err)
			}
			differ := 0
			for i, v := range values {
				got := "∅"
				if r, _ := datum.TryCast(v, datum.TypeOfKind(datum.Text), to, datum.CastOptions{}); r.Kind() != datum.Null {
					got = string(datum.AppendTextAs(nil, r, to))
				}
				if got != want[i] && !wrongInDuckDB(texts[i], want[i], to) {
					if differ++; differ <= 10 {
						t.Errorf("CAST(%q AS %s): got %s, want %s", texts[i], to, got, want[i])
					}
				}
			}
		})
	}
}

// wrongInDuckDB reports whether DuckDB is at fault in a difference: it shows the sign of a NaN,
// counts an underscore as a digit of a long float, turns texts with an exponent into decimals with
// more digits than their type has, and takes any word after a time for a time zone.
func wrongInDuckDB(text, want string, to datum.Type) bool {
	switch {
	case to.Kind.IsFloat():
		return strings.Contains(text, "_") && len(text) > 19 || want == "-nan"
	case to.Kind == datum.Decimal:
		return len(strings.TrimLeft(strings.ReplaceAll(want, ".", ""), "-0")) > int(to.Precision) && strings.ContainsAny(text, "eE")
	case to.Kind == datum.Date || to.Kind == datum.Time || to.Kind == datum.Timestamp:
		return wordAfterTime.MatchString(text)
	}
	return false
}

// wordAfterTime matches a word after a time, and a space or an offset in place of its seconds.
var wordAfterTime = regexp.MustCompile(`:.* [a-zA-Z0-9:/_+-]+\s*$|:[+ -]`)

func TestDifferentialIntervalText(t *testing.T) {
	g := newGenerator(seed.Of(t), 1)
	o := newOracle(t, g)
	var values []datum.Value
	units := strings.Fields("day days d month mon year y hour h minute min m second s ms us week w quarter decade century millennium ago dow x")
	for range seed.Count(t, 3000) {
		var b strings.Builder
		for range 1 + g.IntN(3) {
			fmt.Fprint(&b, pick(g, "", " ", "-"), pick(g, "1", "2", "30", "0.5", "1.25", "10:00", "1:2:3.5", "", "3000000000"), pick(g, "", " ", "  "), units[g.IntN(len(units))], pick(g, "", " "))
		}
		values = append(values, datum.TextOf(b.String()))
	}
	o.table("intervals", "s", "TEXT", values)
	want, err := o.column("SELECT datepart('year', v) * 12 + datepart('month', v) || ' ' || datepart('day', v) || ' ' || " +
		"(datepart('hour', v)::HUGEINT * 3600000000 + datepart('minute', v) * 60000000 + datepart('us', v)) " +
		"FROM (SELECT i, TRY_CAST(s AS INTERVAL) AS v FROM intervals) ORDER BY i")
	if err != nil {
		t.Fatal(err)
	}
	for i, v := range values {
		got := "∅"
		if months, days, us, ok := calendar.ParseInterval(v.Str()); ok {
			r := datum.IntervalOf(months, days, us)
			months, days, us := r.IntervalParts()
			got = fmt.Sprint(months, " ", days, " ", us)
		}
		if got != want[i] {
			t.Errorf("INTERVAL %q: got %s, want %s", v, got, want[i])
		}
	}
}

// TestDifferentialZonedText is a test of its own because casts to TIMESTAMPTZ accept names of time
// zones in DuckDB, and only UTC here.
func TestDifferentialZonedText(t *testing.T) {
	g := newGenerator(seed.Of(t), 1)
	o := newOracle(t, g)
	texts := castTexts(g, seed.Count(t, 4000))
	values := make([]datum.Value, len(texts))
	for i, s := range texts {
		values[i] = datum.TextOf(s)
	}
	o.table("texts", "s", "TEXT", values)
	want, err := o.column("SELECT CAST(TRY_CAST(s AS TIMESTAMPTZ) AS TEXT) FROM texts ORDER BY i")
	if err != nil {
		t.Fatal(err)
	}
	for i, v := range values {
		r, _ := datum.TryCast(v, datum.TypeOfKind(datum.Text), datum.TypeOfKind(datum.TimestampTZ), datum.CastOptions{})
		if r.Kind() != datum.Null && r.String() != want[i] || r.IsNull() && want[i] != "∅" && !strings.ContainsAny(texts[i][1:], "ZTnixE") && !wordAfterTime.MatchString(texts[i]) {
			t.Errorf("CAST(%q AS TIMESTAMPTZ): got %s, want %s", texts[i], r, want[i])
		}
	}
}

func TestDifferentialFloatText(t *testing.T) {
	suite.Long(t)
	g := newGenerator(seed.Of(t), 1)
	o := newOracle(t, g)
	for _, k := range []datum.Kind{datum.Real, datum.Double} {
		values := make([]datum.Value, seed.Count(t, 4000))
		for i := range values {
			f := math.Float64frombits(g.Uint64())
			if k == datum.Real {
				f = float64(math.Float32frombits(g.Uint32()))
			}
			if g.IntN(2) == 0 {
				f = math.Round(g.NormFloat64()*1e9) / []float64{1, 10, 1000, 1e6}[g.IntN(4)]
			}
			values[i] = datum.FloatOf(k, f)
			if f != f {
				values[i] = datum.FloatOf(k, 0)
			}
		}
		o.table("floats"+k.String(), "f", k.String(), values)
		want, err := o.column("SELECT CAST(f AS TEXT) FROM floats" + k.String() + " ORDER BY i")
		if err != nil {
			t.Fatal(err)
		}
		for i, v := range values {
			if v.String() != want[i] {
				t.Errorf("%s %x: got %s, want %s", k, math.Float64bits(v.RawFloat()), v, want[i])
			}
		}
	}
}

// TestDifferentialCharacters compares the case and the white space of every character.
func TestDifferentialCharacters(t *testing.T) {
	suite.Long(t)
	o := newOracle(t, newGenerator(1, 1))
	rows, err := o.column("SELECT concat(i, ':', lower(chr(i::INTEGER)), upper(chr(i::INTEGER)), trim(chr(i::INTEGER)), '.') " +
		"FROM range(1, 1114112) r(i) WHERE i NOT BETWEEN 55296 AND 57343 ORDER BY i")
	if err != nil {
		t.Fatal(err)
	}
	fields := []datum.Field{{Name: "c", Type: datum.TypeOfKind(datum.Text)}, {Name: "i", Type: datum.TypeOfKind(datum.Integer)}}
	call := func(name string) Node { return Call{Name: name, Args: []Node{Column{Name: "c"}}} }
	p, err := Compile(Call{Name: "concat", Args: []Node{
		Column{Name: "i"}, Literal{Value: datum.TextOf(":")}, call("lower"), call("upper"), call("trim"), Literal{Value: datum.TextOf(".")},
	}}, fields)
	if err != nil {
		t.Fatal(err)
	}
	i := 0
	for r := rune(1); r <= 0x10ffff; r++ {
		if r >= 0xd800 && r < 0xe000 {
			continue
		}
		v, err := p.Eval(datum.Values{datum.TextOf(string(r)), datum.IntOf(datum.Integer, int64(r))})
		if err != nil || v.Str() != rows[i] {
			t.Errorf("U+%04X: got %s, %v, want %s", r, v, err, rows[i])
		}
		i++
	}
}
