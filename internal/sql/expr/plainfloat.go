package expr

import (
	"math"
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
