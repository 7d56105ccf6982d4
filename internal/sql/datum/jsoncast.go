package datum

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/format/ascii"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// castTextToJSON checks that a text is JSON and keeps it unchanged.
func castTextToJSON(s string) (Value, error) {
	if !jsonscan.Valid(s) {
		return Value{}, problem.New(problem.InvalidValue, "%q is not valid JSON", problem.Shorten(s))
	}
	return JSONOf(s), nil
}

// castToJSON is to_json(v) for a value of type from, except that text must already be JSON.
func castToJSON(v Value, from Type) (Value, error) {
	if v.kind == Text {
		return castTextToJSON(v.str)
	}
	b, err := appendToJSON(nil, v, from)
	if err != nil {
		return Value{}, err
	}
	return JSONOf(string(b)), nil
}

// appendToJSON writes v as DuckDB's to_json does: numbers as numbers, decimals of up to 15 digits
// as doubles, and values that have no JSON type as strings.
func appendToJSON(dst []byte, v Value, from Type) ([]byte, error) {
	switch v.kind {
	case Null:
		return append(dst, "null"...), nil
	case Bool, SmallInt, Integer, BigInt, TinyInt, HugeInt:
		return appendText(dst, v), nil
	case Decimal:
		if from.Precision > 15 {
			return appendText(dst, v), nil
		}
		return appendNumberJSON(dst, numeric.DecimalToFloat(v.Unscaled(), v.scale, false))
	case Real, Double:
		return appendNumberJSON(dst, v.RawFloat())
	case JSON, JSONB:
		return append(dst, v.str...), nil
	case List:
		var err error
		elem := elementType(v, from)
		dst = append(dst, '[')
		for i, e := range *v.list {
			if i > 0 {
				dst = append(dst, ',')
			}
			if dst, err = appendToJSON(dst, e, elem); err != nil {
				return nil, err
			}
		}
		return append(dst, ']'), nil
	case Text:
		return jsonscan.AppendString(dst, v.str), nil
	case Blob, Date, Time, Timestamp, TimestampTZ, UUID, Interval:
		return jsonscan.AppendString(dst, v.String()), nil
	default:
		panic(v.wrong("JSON"))
	}
}

func appendNumberJSON(dst []byte, f float64) ([]byte, error) {
	if f != f || math.IsInf(f, 0) {
		return nil, problem.New(problem.InvalidValue, "JSON has no number %s", FloatOf(Double, f))
	}
	return appendReal(dst, f), nil
}

// appendReal writes a float as DuckDB's JSON writer does: without an exponent from 1e-6 to 1e21,
// with ".0" if it is whole, else with an exponent.
func appendReal(dst []byte, f float64) []byte {
	if abs := math.Abs(f); abs != 0 && (abs < 1e-6 || abs >= 1e21) {
		s := strconv.FormatFloat(f, 'e', -1, 64)
		mantissa, exp, _ := strings.Cut(s, "e")
		n, _ := strconv.Atoi(exp)
		return strconv.AppendInt(append(append(dst, mantissa...), 'e'), int64(n), 10)
	}
	start := len(dst)
	dst = strconv.AppendFloat(dst, f, 'f', -1, 64)
	if slices.Contains(dst[start:], '.') {
		return dst
	}
	return append(dst, ".0"...)
}

// castFromJSON casts a JSON value to a type: null becomes NULL and an array a list. Strings are
// read strictly as numbers, and leniently as other types.
func castFromJSON(s string, to Type, how CastOptions) (Value, error) {
	sc := jsonscan.Scanner{Text: s}
	c := sc.Peek()
	start := sc.Pos
	if !sc.Value(0) {
		return Value{}, problem.New(problem.InvalidValue, "%q is not valid JSON", problem.Shorten(s))
	}
	raw := s[start:sc.Pos]
	switch {
	case c == 'n':
		return Value{}, nil
	case to.Kind == Text:
		return CastTyped(TextOf(JSONText(raw)), TypeOfKind(Text), to)
	case to.Kind == JSONB:
		return how.scaled(ParseJSONB(raw))
	case to.Kind == JSON && how.Exact:
		return JSONOf(string(AppendCompact(nil, raw))), nil
	case to.Kind == Decimal && how.Exact && (c == '-' || ascii.IsDigit(c)):
		return CastText(TextOf(raw), to)
	case to.Kind == Blob && how.Exact && c != '"':
		return blobOfJSON(raw), nil
	case to.Kind == List && c == '[':
		how.inArray = true
		return castFromArray(raw, to, how)
	case c == '"' && (to.Kind.IsNumeric() && to.Kind != Decimal || to.Kind == Bool):
		return castStrict(jsonscan.Unquote(raw), to)
	case c == '"' && to.Kind != List:
		return how.fromText(jsonscan.Unquote(raw), to)
	case to.Kind.IsNumeric() || to.Kind == Bool:
		if v, ok := JSONScalar(raw); ok {
			if v.kind == Text {
				return CastText(v, to)
			}
			return castNumber(v, to)
		}
	}
	return Value{}, problem.New(problem.InvalidValue, "JSON %s is not a %s", problem.Shorten(raw), to)
}

func castFromArray(raw string, to Type, how CastOptions) (Value, error) {
	var out []Value
	var err error
	sc := jsonscan.Scanner{Text: raw}
	sc.Array(0, func(_ int, elem string) bool {
		var v Value
		if v, err = castFromJSON(elem, *to.Elem, how); how.ignores(err) {
			v, err = Value{}, nil
		}
		out = append(out, v)
		return err == nil
	})
	if err != nil {
		return Value{}, err
	}
	return ListOf(out), nil
}

// JSONScalar reads true, false or a number. A whole number of 64 bits stays exact, one beyond the
// range in which doubles are exact becomes text, and other numbers become doubles.
func JSONScalar(raw string) (Value, bool) {
	switch c := raw[0]; {
	case c == 't' || c == 'f':
		return BoolOf(c == 't'), true
	case c != '-' && !ascii.IsDigit(c):
		return Value{}, false
	}
	if wholeJSON(raw) {
		if u, _, ok := parseExact(raw); ok && fits64(u) {
			return HugeOf(u), true
		}
		return TextOf(raw), true
	}
	f, _ := strconv.ParseFloat(raw, 64)
	if math.IsInf(f, 0) {
		return TextOf(raw), true
	}
	return FloatOf(Double, f), true
}

func wholeJSON(raw string) bool { return !strings.ContainsAny(raw, ".eE") }

// castStrict reads a JSON string as a number or BOOLEAN. It accepts no + and no leading zeros, and
// in integers no point, exponent or underscore.
func castStrict(s string, to Type) (Value, error) {
	body := strings.TrimLeft(s, " \t\n\v\f\r")
	bad := strings.HasPrefix(body, "+") || len(body) > 1 && body[0] == '0' && ascii.IsDigit(body[1])
	switch {
	case to.Kind == Bool:
		bad = len(s) == 1 && strings.ContainsAny(s, "yYnN01")
	case to.Kind.IsInteger() && !strings.HasPrefix(strings.ToLower(body), "0x"):
		bad = bad || strings.ContainsAny(body, ".eE_")
	case to.Kind.IsFloat():
		bad = bad || body != "" && ascii.IsSpace(body[len(body)-1])
	}
	if bad {
		return Value{}, invalidText(s, to)
	}
	return CastText(TextOf(s), to)
}

// fits64 reports whether u fits 64 bits, signed or unsigned, as whole JSON numbers do.
func fits64(u numeric.Int128) bool {
	_, signed := u.Int64()
	return signed || u.Hi == 0
}

// JSONText returns the result of ->> for a value that is not null: the text of a string, or compact
// JSON.
func JSONText(raw string) string {
	if raw[0] == '"' {
		return jsonscan.Unquote(raw)
	}
	return string(AppendCompact(nil, raw))
}

// AppendCompact writes valid JSON as DuckDB's JSON writer does: no white space, escapes only where
// needed, numbers in shortest form.
func AppendCompact(dst []byte, raw string) []byte {
	sc := jsonscan.Scanner{Text: raw}
	switch c := sc.Peek(); {
	case c == '{':
		dst = append(dst, '{')
		first := true
		sc.Object(0, func(key, value string) bool {
			if !first {
				dst = append(dst, ',')
			}
			first = false
			dst = append(jsonscan.AppendString(dst, jsonscan.Unquote(key)), ':')
			dst = AppendCompact(dst, value)
			return true
		})
		return append(dst, '}')
	case c == '[':
		dst = append(dst, '[')
		sc.Array(0, func(i int, value string) bool {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = AppendCompact(dst, value)
			return true
		})
		return append(dst, ']')
	case c == '"':
		start := sc.Pos
		sc.StringLit()
		return jsonscan.AppendString(dst, jsonscan.Unquote(raw[start:sc.Pos]))
	case c == '-' || ascii.IsDigit(c):
		return appendCompactNumber(dst, strings.Trim(raw, " \t\r\n"))
	}
	return append(dst, strings.Trim(raw, " \t\r\n")...)
}

func appendCompactNumber(dst []byte, raw string) []byte {
	v, _ := JSONScalar(raw)
	if v.kind == Double {
		return appendReal(dst, v.RawFloat())
	}
	if v.kind == HugeInt {
		return numeric.AppendInt128(dst, v.Unscaled())
	}
	return append(dst, raw...)
}
