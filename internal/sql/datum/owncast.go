package datum

import (
	"encoding/hex"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/format/ascii"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// Three casts of DuckDB change values silently, so Kalam has its own, here and in DuckDB:
//
//   - A text becomes a BLOB as in PostgreSQL: '\x4142' is two bytes, not three.
//   - A BLOB becomes the JSON document that its bytes spell, not a JSON string.
//   - A float becomes the DECIMAL that its digits spell: 0.575 rounds to 0.58, although the nearest
//     DOUBLE is slightly less than 0.575.
//
// Expressions that earlier releases have stored keep DuckDB's casts (expr/stored.go).

// Convert is CastValue with the casts of this file. A number in JSONB keeps its scale.
func Convert(v Value, t Type) (Value, error) {
	if isOwnCast(v.kind, t.Kind) {
		return ownCast(v, t)
	}
	return castValue(v, t, CastOptions{Own: true, Exact: t.HoldsJSONB()})
}

// HasOwnCast reports whether Convert and CastValue differ for values of one type that are cast to
// another.
func HasOwnCast(from, to Type) bool {
	for to.Kind == List && to.Elem != nil {
		if to = *to.Elem; from.Kind == List && from.Elem != nil {
			from = *from.Elem
		}
	}
	if from.Kind == List && (to.Kind == Text || to.Kind == JSON) { // see CommonType
		for from.Kind == List && from.Elem != nil {
			from = *from.Elem
		}
		return from.Kind == Decimal
	}
	return isOwnCast(from.Kind, to.Kind)
}

func isOwnCast(from, to Kind) bool {
	return from == Text && to == Blob || from == Blob && to == JSON || to == Decimal && from.IsFloat()
}

// ownCast casts a value for whose kind isOwnCast is true.
func ownCast(v Value, to Type) (Value, error) {
	switch {
	case v.kind == Text:
		if b, ok := parseBytea(v.str); ok {
			return BlobOf(b), nil
		}
		return Value{}, textError(v.str, to)
	case v.kind == Blob && !utf8.ValidString(v.str):
		return Value{}, problem.New(problem.InvalidValue, "the bytes are not valid JSON: they are not UTF-8 text")
	case v.kind == Blob:
		return castTextToJSON(v.str)
	}
	u, ok := spelledDecimal(v, to.Scale)
	if !ok || !numeric.FitsPrecision(u, to.Precision) {
		return Value{}, outOfRange(v, to)
	}
	return ScaledOf(u, to.Scale), nil
}

// parseHexFormat reads PostgreSQL's hex format: \x and pairs of digits, between which there may be
// white space.
func parseHexFormat(s string) ([]byte, bool) {
	digits, ok := strings.CutPrefix(s, `\x`)
	if !ok {
		return nil, false
	}
	var out []byte
	for pairs := range strings.FieldsFuncSeq(digits, func(r rune) bool { return r < utf8.RuneSelf && ascii.IsSpace(byte(r)) }) {
		var err error
		if out, err = hex.AppendDecode(out, []byte(pairs)); err != nil {
			return nil, false
		}
	}
	// A text that ends in white space is DuckDB's form of bytes that do.
	return out, digits == "" || !ascii.IsSpace(digits[len(digits)-1])
}

// parseBytea reads the hex format, or text with the escapes \\ and \ooo of PostgreSQL and \xNN of
// DuckDB.
func parseBytea(s string) ([]byte, bool) {
	if b, ok := parseHexFormat(s); ok {
		return b, true
	}
	out := make([]byte, 0, len(s))
	for {
		plain, rest, escaped := strings.Cut(s, `\`)
		if out = append(out, plain...); !escaped {
			return out, true
		}
		if strings.HasPrefix(rest, `\`) {
			out, s = append(out, '\\'), rest[1:]
			continue
		}
		if len(rest) < 3 {
			return nil, false
		}
		digits, base := rest[:3], 8
		if rest[0] == 'x' {
			digits, base = rest[1:3], 16
		}
		n, err := strconv.ParseUint(digits, base, 8)
		if err != nil {
			return nil, false
		}
		out, s = append(out, byte(n)), rest[3:]
	}
}

// spelledDecimal returns the digits of a float, rounded half away from zero to a scale. As in
// PostgreSQL, a DOUBLE is first rounded to 15 digits, which removes the error of a few operations.
// If the result has more digits than that, all digits of the float count.
func spelledDecimal(v Value, scale uint8) (numeric.Int128, bool) {
	f, digits, bits := v.RawFloat(), -1, 64
	scaled := f * numeric.Pow10Float(int(scale))
	switch size := math.Abs(scaled); {
	case !(size < 1e39): // also NaN
		return numeric.Int128{}, false
	case v.kind == Real:
		bits = 32
	case size >= 1e14:
	case math.Abs(size-math.Floor(size)-0.5) > size*1e-14: // far from a tie
		return numeric.Int128Of(int64(math.Round(scaled))), true
	default:
		digits = 14
	}
	var buf [32]byte
	mantissa, exponent, _ := strings.Cut(string(strconv.AppendFloat(buf[:0], f, 'e', digits, bits)), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	m, _ := strconv.ParseInt(whole+fraction, 10, 64)
	e, _ := strconv.Atoi(exponent)
	switch shift := e - len(fraction) + int(scale); {
	case m == 0 || shift < -numeric.MaxPrecision:
		return numeric.Int128{}, true
	case shift > numeric.MaxPrecision:
		return numeric.Int128{}, false
	case shift < 0:
		return numeric.Rescale(numeric.Int128Of(m), uint8(-shift), 0)
	default:
		return numeric.Rescale(numeric.Int128Of(m), 0, uint8(shift))
	}
}
