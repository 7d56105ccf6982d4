package datum

import (
	"encoding/base64"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/format/ascii"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// AppendJSON appends v as JSON:
//
//   - NULL, BOOLEAN, integers and lists in JSON's own types; JSON as it is
//   - floats as numbers, but NaN and infinities as "NaN", "Infinity" and "-Infinity"
//   - decimals as strings, blobs as base64
//   - dates as "2026-01-01", times as "00:00:00.123456", timestamps as
//     "2026-01-01T00:00:00.123456", with a Z at the end for TIMESTAMPTZ.
func AppendJSON(dst []byte, v Value) []byte {
	switch v.kind {
	case Null:
		return append(dst, "null"...)
	case Bool:
		return strconv.AppendBool(dst, v.lo != 0)
	case SmallInt, Integer, BigInt, TinyInt:
		return numeric.AppendInt(dst, int64(v.lo))
	case Real:
		return appendJSONFloat(dst, v.RawFloat(), 32)
	case Double:
		return appendJSONFloat(dst, v.RawFloat(), 64)
	case Text:
		return jsonscan.AppendString(dst, v.str)
	case JSON, JSONB:
		return append(dst, v.str...)
	case Blob:
		dst = append(dst, '"')
		dst = base64.StdEncoding.AppendEncode(dst, []byte(v.str))
		return append(dst, '"')
	case Timestamp, TimestampTZ:
		return appendJSONTimestamp(dst, v)
	case List:
		return appendJSONList(dst, *v.list)
	case Decimal, Date, Time, UUID, Interval, HugeInt: // their text has no characters that JSON escapes
		dst = append(dst, '"')
		dst = appendText(dst, v)
		return append(dst, '"')
	default:
		panic(v.wrong("JSON"))
	}
}

func appendJSONTimestamp(dst []byte, v Value) []byte {
	dst = append(dst, '"')
	us := int64(v.lo)
	dst = calendar.AppendTimestamp(dst, us, 'T')
	if v.kind == TimestampTZ && calendar.FiniteTimestamp(us) {
		dst = append(dst, 'Z')
	}
	return append(dst, '"')
}

func appendJSONList(dst []byte, vs []Value) []byte {
	dst = append(dst, '[')
	for i, e := range vs {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = AppendJSON(dst, e)
	}
	return append(dst, ']')
}

func appendJSONFloat(dst []byte, f float64, bits int) []byte {
	switch {
	case f != f:
		return append(dst, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	}
	if abs := math.Abs(f); abs != 0 && (abs < 1e-6 || abs >= 1e21) {
		return strconv.AppendFloat(dst, f, 'e', -1, bits)
	}
	return numeric.AppendPlainFloat(dst, f, bits)
}

// FromJSON reads one JSON value, without anything around it, as type t. Numbers may also be given
// as strings, and lose no digits. null is SQL NULL, for a JSON column too. Dates and times are
// strings in ISO or SQL format; a date may also be a timestamp at midnight. The error is a
// *problem.Error.
func FromJSON(raw []byte, t Type) (Value, error) {
	s := strings.Trim(string(raw), " \t\r\n")
	if s == "" {
		return Value{}, problem.New(problem.BadJSON, "a JSON value is missing")
	}
	if t.Kind != JSON && !scalarJSON(s) && !jsonscan.Valid(s) {
		return Value{}, invalidJSON(s)
	}
	return fromJSON(s, t)
}

func invalidJSON(s string) error {
	if half := jsonscan.UnpairedSurrogate(s); half != "" {
		return problem.New(problem.BadJSON, "%s has the unpaired surrogate %s", problem.Shorten(s), half).
			WithHint("the text was cut within a character such as an emoji; cut it between code points, or use toWellFormed() in JavaScript")
	}
	return problem.New(problem.BadJSON, "%s is not valid JSON", problem.Shorten(s))
}

// scalarJSON reports whether s is a plain string or number. It is a quick test that saves the
// common values the full scan.
func scalarJSON(s string) bool {
	sc := jsonscan.Scanner{Text: s}
	if s[0] == '{' || s[0] == '[' {
		return false
	}
	return sc.Value(0) && sc.Pos == len(s) && (s[0] != '"' || utf8.ValidString(s))
}

// fromJSON is FromJSON for JSON that is valid and has no white space around it.
func fromJSON(s string, t Type) (Value, error) {
	if t.Kind == JSON && s != "null" {
		if !jsonscan.Valid(s) {
			return Value{}, invalidJSON(s)
		}
		return JSONOf(s), nil
	}
	switch c := s[0]; {
	case c == 'n':
		return Value{}, nil
	case t.Kind == JSONB:
		return ParseJSONB(s)
	case t.Kind == List:
		return fromJSONList(s, t)
	case c == '"':
		return FromJSONText(jsonscan.Unquote(s), t)
	case c == 't' || c == 'f':
		if t.Kind == Bool {
			return BoolOf(c == 't'), nil
		}
	case c == '-' || ascii.IsDigit(c):
		return fromJSONNumber(s, t)
	}
	return Value{}, jsonMismatch(s, t)
}

func fromJSONList(s string, t Type) (Value, error) {
	if s[0] != '[' {
		return Value{}, jsonMismatch(s, t).WithHint("send a JSON array")
	}
	var out []Value
	var err error
	sc := jsonscan.Scanner{Text: s}
	sc.Array(0, func(_ int, raw string) bool {
		var v Value
		v, err = fromJSON(raw, *t.Elem)
		out = append(out, v)
		return err == nil
	})
	if err != nil {
		return Value{}, err
	}
	return ListOf(out), nil
}

func fromJSONNumber(s string, t Type) (Value, error) {
	switch k := t.Kind; {
	case k == Decimal, k.IsInteger():
		return exactNumber(s, t)
	case k.IsFloat():
		return floatFromJSON(s, t)
	case k == Date || k == Time || k.IsTimestamp():
		_, err := FromJSONText("", t)
		return Value{}, jsonMismatch(s, t).WithHint("epoch numbers are ambiguous; %s", problem.As(err).Hint)
	case k == Text:
		return Value{}, jsonMismatch(s, t).WithHint("send a JSON string")
	}
	return Value{}, jsonMismatch(s, t)
}

// exactNumber reads an integer or decimal. It refuses a fraction for an integer type, and rounds a
// decimal to the scale of its type, as a cast does, if that scale was declared.
func exactNumber(s string, t Type) (Value, error) {
	if t.Width != 0 && t.KeepsDigits() {
		return ownNumber(s, t)
	}
	u, scale, ok := parseExact(s)
	if !ok {
		return Value{}, invalidText(s, t)
	}
	if t.Kind == Decimal {
		return exactDecimal(s, u, scale, t)
	}
	if scale > 0 {
		return Value{}, invalidText(s, t).WithHint("it has digits after the point")
	}
	i, small := u.Int64()
	if low, high := IntRange(t.Kind); !small || i < low || i > high {
		return Value{}, problem.New(problem.OutOfRange, "%s is out of the range of %s", problem.Shorten(s), t)
	}
	return IntOf(t.Kind, i), nil
}

// ownNumber reads a plain NUMERIC. Zeros that pad it to one of the scales in which Kalam prints such a
// value are not its own.
func ownNumber(s string, t Type) (Value, error) {
	n, ok := parseNumeral(s)
	if !ok {
		return Value{}, invalidText(s, t)
	}
	if places := len(n.fraction); places == plainScale || places == WideScale || places == FineScale {
		n.fraction = strings.TrimRight(n.fraction, "0")
	}
	return n.stored(t)
}

// exactDecimal rounds a number that parseExact has read to type t. s is its text, for the error.
func exactDecimal(s string, u numeric.Int128, scale int, t Type) (Value, error) {
	if t.Alias != nil && t.Width != 0 && scale > int(t.Scale) { // its declaration promises more places
		return Value{}, problem.New(problem.OutOfRange, "%s has more than the %d decimal places that %s holds", problem.Shorten(s), t.Scale, t.Declared())
	}
	var ok bool
	if scale > numeric.MaxPrecision {
		u, ok = numeric.ParseDecimal(s, t.Precision, t.Scale)
	} else {
		u, ok = numeric.Rescale(u, uint8(scale), t.Scale)
	}
	if !ok || !numeric.FitsPrecision(u, t.Precision) {
		return Value{}, problem.New(problem.OutOfRange, "%s is out of the range of %s", problem.Shorten(s), t)
	}
	return ScaledOf(u, t.Scale), nil
}

// parseExact reads a JSON number as an unscaled integer and a scale from 0 to 38. A number that is
// too large becomes the largest one. The scale 39 means that the number has more digits than any
// type holds.
func parseExact(s string) (u numeric.Int128, scale int, ok bool) {
	negative := strings.HasPrefix(s, "-")
	digits, exp := strings.TrimPrefix(s, "-"), 0
	if i := strings.IndexAny(digits, "eE"); i >= 0 {
		n, err := strconv.Atoi(digits[i+1:])
		if err != nil && n == 0 {
			return numeric.Int128{}, 0, false
		}
		digits, exp = digits[:i], max(min(n, 10_000), -10_000)
	}
	whole, frac, _ := strings.Cut(digits, ".")
	if whole == "" && frac == "" {
		return numeric.Int128{}, 0, false
	}
	return exactOf(whole+frac, len(frac)-exp, negative)
}

// exactOf reads digits, of which scale are after the point. scale may be negative or greater than
// 38.
func exactOf(digits string, scale int, negative bool) (numeric.Int128, int, bool) {
	for i := range len(digits) {
		if !ascii.IsDigit(digits[i]) {
			return numeric.Int128{}, 0, false
		}
	}
	digits = strings.TrimLeft(digits, "0")
	for scale > 0 && strings.HasSuffix(digits, "0") {
		digits, scale = digits[:len(digits)-1], scale-1
	}
	if digits == "" {
		return numeric.Int128{}, 0, true
	}
	saturated := numeric.MaxInt128()
	if negative {
		saturated = numeric.MinInt128()
	}
	if len(digits)-min(scale, 0) > numeric.MaxPrecision+1 && len(digits)-scale > numeric.MaxPrecision {
		return saturated, 0, true
	}
	if scale > numeric.MaxPrecision || len(digits) > numeric.MaxPrecision {
		return numeric.Int128{Lo: 1}, numeric.MaxPrecision + 1, true // more digits than any type holds
	}
	var u numeric.Int128
	for i := range len(digits) {
		u, _ = u.Mul(numeric.Int128{Lo: 10})
		u, _ = u.Add(numeric.Int128{Lo: uint64(digits[i] - '0')})
	}
	if scale < 0 {
		var ok bool
		if u, ok = u.Mul(numeric.Pow10(-scale)); !ok {
			return saturated, 0, true
		}
		scale = 0
	}
	if negative {
		u = u.Neg()
	}
	return u, scale, true
}

func floatFromJSON(s string, t Type) (Value, error) {
	bits := 64
	if t.Kind == Real {
		bits = 32
	}
	f, err := strconv.ParseFloat(s, bits)
	if err != nil {
		return Value{}, problem.New(problem.OutOfRange, "%s is out of the range of %s", problem.Shorten(s), t)
	}
	return FloatOf(t.Kind, f), nil
}

// FromJSONText is FromJSON for what stands between the quotes of a JSON string, without escapes. It
// is for scalar types but JSON. A Text shares the memory of s.
func FromJSONText(s string, t Type) (Value, error) {
	switch k := t.Kind; {
	case k == Interval || t.Enum != nil:
		return CastInput(TextOf(s), t)
	case k == Text:
		return TextOf(s), nil
	case k == Decimal, k.IsInteger():
		if sc := (jsonscan.Scanner{Text: s}); s == "" || !sc.Number() || sc.Pos != len(s) {
			return Value{}, invalidText(s, t)
		}
		return exactNumber(s, t)
	case k.IsFloat():
		f, ok := numeric.ParseFloat(s, k == Real)
		if !ok {
			return Value{}, invalidText(s, t)
		}
		return FloatOf(k, f), nil
	case k == Blob:
		b, err := base64.StdEncoding.DecodeString(s)
		if err != nil {
			return Value{}, invalidText(s, t).WithHint("send a blob as base64 text")
		}
		return Value{kind: Blob, str: string(b)}, nil
	case k == Bool:
		if b, ok := parseBool(s); ok {
			return BoolOf(b), nil
		}
		return Value{}, invalidText(s, t).WithHint("send true or false")
	}
	if err := checkYear(s, t); err != nil {
		return Value{}, err
	}
	v, ok := ParseScalar(s, t, true)
	if !ok && t.Kind == Date {
		return dateFromInstant(s)
	}
	if !ok {
		return Value{}, textError(s, t)
	}
	return v, nil
}

// dateFromInstant reads a timestamp, as programs write their time values, as the day that it
// begins. The day is the written one, whatever the offset from UTC. A later time of the day is
// refused, because it is often a midnight elsewhere, of another day.
func dateFromInstant(s string) (Value, error) {
	us, ok := calendar.ParseTimestamp(s, false)
	if !ok {
		return Value{}, textError(s, TypeOfKind(Date))
	}
	days, clock := calendar.SplitTimestamp(us)
	if clock != 0 {
		return Value{}, problem.New(problem.InvalidValue, "%q has a time of day, which a DATE does not hold", problem.Shorten(s)).
			WithHint("send the day as YYYY-MM-DD, or as its midnight in UTC")
	}
	return IntOf(Date, days), nil
}

func jsonMismatch(s string, t Type) *problem.Error {
	return problem.New(problem.TypeMismatch, "JSON %s is not a %s", problem.Shorten(s), t)
}
