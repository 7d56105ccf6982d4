package expr

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// generator makes random rows, values and expressions over a fixed set of columns.
type generator struct {
	*rand.Rand
	fields []datum.Field
	rows   []datum.Values
	mild   bool // values that few expressions overflow or fail on
}

func newGenerator(seed uint64, rows int) *generator { return generate(seed, rows, false) }

func generate(seed uint64, rows int, mild bool) *generator {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 1)), fields: testFields(), mild: mild}
	for i := range rows {
		row := make(datum.Values, len(g.fields))
		row[0] = datum.IntOf(datum.Integer, int64(i))
		for j := 1; j < len(row); j++ {
			row[j] = g.value(g.fields[j].Type)
		}
		g.rows = append(g.rows, row)
	}
	return g
}

func testFields() []datum.Field {
	return []datum.Field{
		{Name: "id", Type: datum.TypeOfKind(datum.Integer)},
		{Name: "b", Type: datum.TypeOfKind(datum.Bool)},
		{Name: "b2", Type: datum.TypeOfKind(datum.Bool)},
		{Name: "i2", Type: datum.TypeOfKind(datum.SmallInt)},
		{Name: "i4", Type: datum.TypeOfKind(datum.Integer)},
		{Name: "i8", Type: datum.TypeOfKind(datum.BigInt)},
		{Name: "j8", Type: datum.TypeOfKind(datum.BigInt)},
		{Name: "f4", Type: datum.TypeOfKind(datum.Real)},
		{Name: "f8", Type: datum.TypeOfKind(datum.Double)},
		{Name: "g8", Type: datum.TypeOfKind(datum.Double)},
		{Name: "d4", Type: datum.DecimalType(4, 2)},
		{Name: "d9", Type: datum.DecimalType(9, 4)},
		{Name: "d18", Type: datum.DecimalType(18, 6)},
		{Name: "d38", Type: datum.DecimalType(38, 10)},
		{Name: "e2", Type: datum.DecimalType(2, 2)},
		{Name: "e12", Type: datum.DecimalType(12, 0)},
		{Name: "t", Type: datum.TypeOfKind(datum.Text)},
		{Name: "t2", Type: datum.TypeOfKind(datum.Text)},
		{Name: "n", Type: datum.TypeOfKind(datum.Text)},
		{Name: "bl", Type: datum.TypeOfKind(datum.Blob)},
		{Name: "da", Type: datum.TypeOfKind(datum.Date)},
		{Name: "da2", Type: datum.TypeOfKind(datum.Date)},
		{Name: "ti", Type: datum.TypeOfKind(datum.Time)},
		{Name: "ts", Type: datum.TypeOfKind(datum.Timestamp)},
		{Name: "ts2", Type: datum.TypeOfKind(datum.Timestamp)},
		{Name: "tz", Type: datum.TypeOfKind(datum.TimestampTZ)},
		{Name: "u", Type: datum.TypeOfKind(datum.UUID)},
		{Name: "j", Type: datum.TypeOfKind(datum.JSON)},
		{Name: "li", Type: datum.ListType(datum.TypeOfKind(datum.Integer))},
		{Name: "lt", Type: datum.ListType(datum.TypeOfKind(datum.Text))},
	}
}

func pick[T any](g *generator, xs ...T) T { return xs[g.IntN(len(xs))] }

// value makes a random value of a type, NULL one time in eight.
func (g *generator) value(t datum.Type) datum.Value {
	if g.IntN(8) == 0 {
		return datum.Value{}
	}
	if g.mild {
		if v, ok := g.mildValue(t); ok {
			return v
		}
	}
	switch t.Kind {
	case datum.Bool:
		return datum.BoolOf(g.IntN(2) == 0)
	case datum.SmallInt, datum.Integer, datum.BigInt:
		return datum.IntOf(t.Kind, g.integer(t.Kind))
	case datum.Real, datum.Double:
		return datum.FloatOf(t.Kind, g.float(t.Kind))
	case datum.Decimal:
		return g.decimal(t)
	case datum.Text:
		return datum.TextOf(g.text())
	case datum.Blob:
		return datum.BlobOf([]byte(pick(g, "", "a", "ab", "\x00", "\xff\x01", "b'\\", "A")))
	case datum.Date:
		return datum.IntOf(datum.Date, g.date())
	case datum.Time:
		return datum.IntOf(datum.Time, pick(g, 0, 1, 3_600_000_000, calendar.MicrosPerDay-1, g.Int64N(calendar.MicrosPerDay), g.Int64N(86400)*calendar.MicrosPerSecond))
	case datum.Timestamp, datum.TimestampTZ:
		return datum.IntOf(t.Kind, g.timestamp())
	case datum.UUID:
		return datum.UUIDOf([16]byte{byte(g.IntN(3)), 15: byte(g.IntN(3) * 127)})
	case datum.JSON:
		return datum.JSONOf(g.json())
	case datum.List:
		n := g.IntN(4)
		vs := make([]datum.Value, n)
		for i := range vs {
			vs[i] = g.value(*t.Elem)
		}
		return datum.ListOf(vs)
	}
	panic("no values of " + t.String())
}

func (g *generator) mildValue(t datum.Type) (datum.Value, bool) {
	switch t.Kind {
	case datum.SmallInt, datum.Integer, datum.BigInt:
		return datum.IntOf(t.Kind, g.Int64N(40)-10), true
	case datum.Real, datum.Double:
		return datum.FloatOf(t.Kind, float64(g.IntN(80)-20)/4), true
	case datum.Decimal:
		u := numeric.Int128Of(g.Int64N(50) - 10)
		return datum.ScaledOf(u, t.Scale), true
	case datum.Text:
		return datum.TextOf(pick(g, "", "a", "ab", "b", "é", "1", "2", "42", "2020-01-01", "x y", "A", "abc")), true
	case datum.Date:
		return datum.IntOf(datum.Date, 18262+g.Int64N(800)), true
	case datum.Timestamp, datum.TimestampTZ:
		return datum.IntOf(t.Kind, (18262+g.Int64N(800))*calendar.MicrosPerDay+g.Int64N(4)*(calendar.MicrosPerDay/4)+g.Int64N(2)*1500), true
	}
	return datum.Value{}, false
}

func (g *generator) integer(k datum.Kind) int64 {
	low, high := datum.IntRange(k)
	i := pick(g, 0, 1, -1, 2, 3, 5, 7, 10, 42, 100, -7, g.Int64N(20)-10, g.Int64N(20)-10, g.Int64N(2000)-1000, low, low+1, high, high-1,
		127, 128, -128, 32767, 32768, math.MaxInt32, math.MinInt32, int64(g.Uint64()))
	for i < low || i > high {
		i /= 7
	}
	return i
}

func (g *generator) float(k datum.Kind) float64 {
	f := pick(g, 0, math.Copysign(0, -1), 1, -1, 0.5, 1.5, 2.5, -2.5, 3.7, 0.1, 1e10, 1e15, 1e16, 1e17, 123456.789, 1e-5, 1e-7, math.NaN(),
		math.Inf(1), math.Inf(-1), 1e300, -1e300, math.MaxFloat64, 9223372036854775807, 2147483647.25, 32767.25, 1234567.8, g.NormFloat64()*1e7, g.NormFloat64(), g.NormFloat64()*1000,
		float64(g.IntN(20)-10), float64(g.IntN(20)-10))
	if k == datum.Real {
		if math.Abs(f) > math.MaxFloat32 && !math.IsInf(f, 0) {
			f = 3e38
		}
		f = float64(float32(f))
	}
	return f
}

func (g *generator) decimal(t datum.Type) datum.Value {
	n := 1 + g.IntN(int(t.Precision))
	var u numeric.Int128
	for range n {
		u, _ = u.Mul(numeric.Int128{Lo: 10})
		u, _ = u.Add(numeric.Int128{Lo: uint64(g.IntN(10))})
	}
	switch g.IntN(6) {
	case 0:
		u, _ = numeric.Pow10(int(t.Precision)).Sub(numeric.Int128{Lo: 1})
	case 1:
		u = numeric.Int128Of(g.Int64N(10))
		if v, ok := u.Mul(numeric.Pow10(int(t.Scale))); ok && numeric.FitsPrecision(v, t.Precision) {
			u = v
		}
	case 2:
		u = numeric.Int128{}
	}
	if g.IntN(3) == 0 {
		u = u.Neg()
	}
	return datum.ScaledOf(u, t.Scale)
}

func (g *generator) text() string {
	return pick(g, "", "a", "A", "ab", "abc", "aBc", "b", "anna", "Bob", " a ", "%", "_", "a%b", "a_b", "é", "É", "ÉA", "日本", "日本語", "😀", "😀x", "straße",
		"ß", "İ", "1", "42", "-7", "1.5", "true", "f", "2020-01-01", "2020-02-29 12:34:56", "10:20:30", "null", "NULL", "x y z", "\t", "a\nb", "'", "\"", "\\",
		"zzzzzzzzzzzzzzzzzzzzzzzz", "[1, 2]", `{"a": 1}`, "a,b", "e\u0301", "0", " 5 ", "1e2", "nan", "$.a", "00000000-0000-0000-0000-000000000001")
}

func (g *generator) date() int64 {
	return pick(g, 0, 1, -1, 18262, 18321, 19000, 20000, -719528, -719529, 2932896, 2932897, g.Int64N(40000)-10000, g.Int64N(40000)-10000,
		g.Int64N(100), calendar.MinDate, calendar.MaxDate, calendar.InfinityDate, -calendar.InfinityDate)
}

func (g *generator) timestamp() int64 {
	return pick(g, 0, 1, -1, 1577836800_000000, 1577836800_123456, -62135596800_000000, -62167219200_000001, g.Int64N(1<<51)-(1<<50), g.Int64N(1<<51)-(1<<50),
		g.Int64N(40000)*calendar.MicrosPerDay, g.Int64N(2_000_000_000)*calendar.MicrosPerSecond, g.Int64N(2_000_000_000)*calendar.MicrosPerSecond+500_000,
		calendar.InfinityTimestamp, -calendar.InfinityTimestamp, 8_000_000_000_000_000_000, -8_000_000_000_000_000_000)
}

func (g *generator) json() string {
	return pick(g, `{"a":1}`, `{"a": 1, "b": "x"}`, `{"a":{"b":[1,2,{"c":null}]}}`, `[1,2,3]`, `"s"`, `1`, `1.5`, `true`, `null`, `{}`, `[]`,
		`{"a":"1"}`, `{"a":null}`, `{"a":true}`, `{"a":-5,"b":[]}`, `{"b":{"a":"é\n"}}`, `{"a":9223372036854775807}`, `{"a":1e3}`,
		` { "a" : [ 1 , 2.50 ] } `, `{"a":0.1,"a":2}`, `{"a b":1,"c.d":2}`, `{"a":"2020-01-01"}`, `{"a":[[1],[2]]}`, `{"a":1.0}`,
		`{"a":18446744073709551615}`, `{"a":123456789012345678901234567890}`, `{"a":-0}`, `{"a":"\u00e9\/\ud83d\ude00"}`)
}

// anyColumn returns a random column whose type satisfies want.
func (g *generator) anyColumn(want func(datum.Type) bool) Node {
	for range 200 {
		f := g.fields[g.IntN(len(g.fields))]
		if want(f.Type) {
			return Column{Name: f.Name}
		}
	}
	return Literal{}
}

func ofKinds(kinds ...datum.Kind) func(datum.Type) bool {
	return func(t datum.Type) bool {
		return slices.Contains(kinds, t.Kind)
	}
}

func isNumber(t datum.Type) bool { return t.Kind.IsNumeric() }

func (g *generator) literal(v datum.Value) Node {
	if v.Kind() == datum.Text && strings.ContainsRune(v.RawString(), 0) {
		return Literal{Value: datum.TextOf("")}
	}
	return Literal{Value: v}
}

// numberLiteral is a number as a user would write it.
func (g *generator) numberLiteral() Node {
	switch g.IntN(10) {
	case 0:
		return Literal{Value: datum.FloatOf(datum.Double, pick(g, 0.5, 1e10, -2.5, 1e-3, 100))}
	case 1, 2:
		return Literal{Value: datum.ScaledOf(numeric.Int128Of(pick(g, 5, 15, 25, 105, -995, 0, 1, 123456789, g.Int64N(100000))), uint8(1+g.IntN(4)))}
	case 3:
		return Literal{Value: datum.IntOf(datum.BigInt, g.integer(datum.BigInt))}
	}
	return Literal{Value: datum.IntOf(datum.Integer, pick(g, 0, 1, -1, 2, 3, 5, 7, 10, 100, -7, 42, 1000, g.Int64N(20)-10, g.integer(datum.Integer)))}
}

// text literal that reads as a value of kind k.
func (g *generator) textLiteral(k datum.Kind) Node {
	v := g.value(datum.TypeOfKind(k))
	if v.IsNull() || g.IntN(20) == 0 {
		return Literal{Value: datum.TextOf(g.text())}
	}
	return Literal{Value: datum.TextOf(v.String())}
}
