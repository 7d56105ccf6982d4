package numeric

import "math"

// FloorDiv returns a/b, rounded toward negative infinity.
func FloorDiv(a, b int64) int64 {
	q := a / b
	if a%b != 0 && (a < 0) != (b < 0) {
		q--
	}
	return q
}

// Modulo returns the remainder of FloorDiv.
func Modulo(a, b int64) int64 { return a - FloorDiv(a, b)*b }

// Add returns a+b and reports whether it fits.
func Add(a, b int64) (int64, bool) {
	c := a + b
	return c, (c > a) == (b > 0)
}

// Sub returns a-b and reports whether it fits.
func Sub(a, b int64) (int64, bool) {
	c := a - b
	return c, (c < a) == (b > 0)
}

// Mul returns a*b and reports whether it fits.
func Mul(a, b int64) (int64, bool) {
	if a == 0 || b == 0 {
		return 0, true
	}
	c := a * b
	if (c < 0) == ((a < 0) != (b < 0)) && c/b == a && (a != math.MinInt64 || b != -1) && (b != math.MinInt64 || a != -1) {
		return c, true
	}
	return 0, false
}
