package numeric

import (
	"math"
	"slices"
	"strconv"
)

// AppendPlainFloat appends the shortest text of f that has no exponent. It is fast for up to four
// decimals: no two numbers of 15 digits have the same float64, so such a text is the shortest.
func AppendPlainFloat(dst []byte, f float64, bits int) []byte {
	scaled := math.RoundToEven(f * 1e4)
	if abs := math.Abs(f); bits != 64 || abs < 1 || abs >= 1e11 || scaled/1e4 != f {
		return strconv.AppendFloat(dst, f, 'f', -1, bits)
	}
	n := int64(scaled)
	dst = AppendInt(dst, n/1e4)
	rest := max(n, -n) % 1e4
	if rest > 0 {
		dst = append(dst, '.')
	}
	for ; rest > 0; rest = rest % 1e3 * 10 {
		dst = append(dst, byte('0'+rest/1e3))
	}
	return dst
}

// AppendFloat writes the fewest digits that read back as f: without an exponent from 1e-4 to 1e16,
// else with an exponent of at least two digits. Every NaN is "nan".
func AppendFloat(dst []byte, f float64, bits int) []byte {
	switch {
	case f != f:
		return append(dst, "nan"...)
	case math.IsInf(f, 1):
		return append(dst, "inf"...)
	case math.IsInf(f, -1):
		return append(dst, "-inf"...)
	}
	if bits == 32 {
		bits = real32Width(f)
	}
	var buf [32]byte
	digits := strconv.AppendFloat(buf[:0], f, 'e', -1, bits)
	e := len(digits) - 1
	for digits[e] != 'e' {
		e--
	}
	exp, _ := strconv.Atoi(string(digits[e+1:]))
	if exp < -4 || exp >= 16 {
		return append(dst, digits...)
	}
	start := len(dst)
	dst = strconv.AppendFloat(dst, f, 'f', -1, bits)
	if slices.Contains(dst[start:], '.') {
		return dst
	}
	return append(dst, ".0"...)
}
