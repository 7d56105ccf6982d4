package datum

import (
	"math"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/format/ascii"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

func shownHuge(u numeric.Int128) Value {
	if i, ok := u.Int64(); ok {
		return IntOf(BigInt, i)
	}
	if numeric.FitsPrecision(u, numeric.MaxPrecision) {
		return ScaledOf(u, 0)
	}
	return TextOf(string(numeric.AppendInt128(nil, u)))
}

// IntegerLiteral gives a whole number the type that DuckDB gives its digits. The minus sign does
// not count, because it is an operator: -2147483648 is a BIGINT.
func IntegerLiteral(u numeric.Int128) Value {
	i, ok := u.Int64()
	switch {
	case !ok:
		return HugeOf(u)
	case i < -math.MaxInt32 || i > math.MaxInt32:
		return IntOf(BigInt, i)
	}
	return IntOf(Integer, i)
}

// ParseNumber returns the value of a numeric literal, with the type that DuckDB gives it: INTEGER,
// BIGINT, or a DECIMAL without digits after the point for a larger whole number; DECIMAL for a
// number with a point; DOUBLE for one with an exponent or more than 38 digits. text has no sign and
// may have underscores.
func ParseNumber(text string) (Value, error) {
	s := strings.ReplaceAll(text, "_", "")
	if !numeric.IsPlainFloat(s) {
		return Value{}, problem.New(problem.SyntaxError, "%q is not a number", problem.Shorten(text))
	}
	if !strings.ContainsAny(s, "eE") {
		whole, frac, point := strings.Cut(s, ".")
		if v, ok := exactLiteral(whole, frac, point); ok {
			return v, nil
		}
	}
	f, _ := numeric.ParseFloat(s, false)
	return FloatOf(Double, f), nil
}

func exactLiteral(whole, frac string, point bool) (Value, bool) {
	digits := strings.TrimLeft(whole, "0") + frac
	if len(digits) > numeric.MaxPrecision || len(frac) > numeric.MaxPrecision {
		return Value{}, false
	}
	var u numeric.Int128
	for i := range len(digits) {
		u, _ = u.Mul(numeric.Int128{Lo: 10})
		u, _ = u.Add(numeric.Int128{Lo: uint64(digits[i] - '0')})
	}
	if point {
		return ScaledOf(u, uint8(len(frac))), true
	}
	v := IntegerLiteral(u)
	if v.kind == HugeInt {
		v = ScaledOf(u, 0)
	}
	return v, true
}

// Shown returns v as the reply to a query has it; see expr.CompileOutputWithin.
func Shown(v Value) Value {
	if v.kind == HugeInt {
		return shownHuge(v.Unscaled())
	}
	return v
}

// AppendLiteral appends an SQL expression whose value is v.
func AppendLiteral(dst []byte, v Value) []byte {
	switch v.kind {
	case Null, Bool, SmallInt, Integer, BigInt, TinyInt, HugeInt:
		return appendSigned(dst, appendText(nil, v))
	case Decimal:
		return appendDecimalLiteral(dst, v)
	case Text:
		return append(dst, sqlquote.String(v.str)...)
	case Double:
		if f := v.RawFloat(); f == f && !math.IsInf(f, 0) {
			return appendSigned(dst, strconv.AppendFloat(nil, f, 'e', -1, 64))
		}
	case Real, Blob, Date, Time, Timestamp, TimestampTZ, UUID, JSON, JSONB, Interval: // a cast of their text
	case List:
		dst = append(dst, "ARRAY["...)
		for i, e := range *v.list {
			if i > 0 {
				dst = append(dst, ", "...)
			}
			dst = AppendLiteral(dst, e)
		}
		return append(dst, ']')
	default:
		panic(v.wrong("literal"))
	}
	dst = append(dst, "CAST("...)
	dst = append(dst, sqlquote.String(castableText(v))...)
	dst = append(append(dst, " AS "...), v.kind.String()...)
	return append(dst, ')')
}

// castableText returns a text whose cast is v. The usual text of a blob may look like the hex
// format, as \x00AB does; then each byte is escaped.
func castableText(v Value) string {
	text := v.String()
	if _, ambiguous := parseHexFormat(text); !ambiguous || v.kind != Blob || len(v.str) == 1 {
		return text
	}
	var escaped []byte
	for _, c := range []byte(v.str) {
		escaped = append(escaped, '\\', 'x', ascii.HexDigits[c>>4], ascii.HexDigits[c&15])
	}
	return string(escaped)
}

// appendDecimalLiteral writes a decimal so that DuckDB gives its text the type that Compile gives
// the literal: 5. is a DECIMAL(1,0).
func appendDecimalLiteral(dst []byte, v Value) []byte {
	text := appendText(nil, v)
	t := TypeOf(v)
	switch {
	case t.Scale == 0 && !IsWholeLiteral(v):
		text = append(text, '.')
	case t.Precision == numeric.MaxPrecision && t.Scale == numeric.MaxPrecision:
		text = AppendTextAs(nil, v, t)
	}
	return appendSigned(dst, text)
}

// IsWholeLiteral reports whether a decimal literal is an integer beyond BIGINT.
func IsWholeLiteral(v Value) bool {
	_, small := v.Unscaled().Int64()
	return v.scale == 0 && !small && v.str == ""
}

func appendSigned(dst, text []byte) []byte {
	if len(text) > 0 && text[0] == '-' {
		return append(append(append(dst, '('), text...), ')')
	}
	return append(dst, text...)
}
