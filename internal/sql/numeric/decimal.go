package numeric

import (
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/format/ascii"
)

// AppendDecimal appends u with scale digits after the point.
func AppendDecimal(dst []byte, u Int128, scale uint8) []byte {
	if scale == 0 {
		return AppendInt128(dst, u)
	}
	if u.Negative() {
		dst = append(dst, '-')
	}
	hi, lo := u.magnitude()
	var buf [40]byte
	digits := appendUint128(buf[:0], hi, lo)
	s := int(scale)
	if len(digits) <= s {
		dst = append(dst, '0', '.')
		for range s - len(digits) {
			dst = append(dst, '0')
		}
		return append(dst, digits...)
	}
	dst = append(dst, digits[:len(digits)-s]...)
	dst = append(dst, '.')
	return append(dst, digits[len(digits)-s:]...)
}

// Rescale brings u from one scale to another, rounding half away from zero, and reports whether it
// fits 128 bits.
func Rescale(u Int128, from, to uint8) (Int128, bool) {
	if to >= from {
		return u.Mul(Pow10(int(to - from)))
	}
	p := Pow10(int(from - to))
	quo, rem := u.QuoRem(p)
	half, _ := p.QuoRem(Int128{Lo: 2})
	if rem.absCmp(half) >= 0 {
		one := Int128{Lo: 1}
		if u.Negative() {
			quo, _ = quo.Sub(one)
		} else {
			quo, _ = quo.Add(one)
		}
	}
	return quo, true
}

// FitsPrecision reports whether |u| < 10^precision.
func FitsPrecision(u Int128, precision uint8) bool { return u.absCmp(Pow10(int(precision))) < 0 }

// DecimalToFloat returns the nearest DOUBLE, or with single the REAL that is nearest to that.
func DecimalToFloat(u Int128, scale uint8, single bool) float64 {
	var f float64
	switch {
	case scale == 0:
		f = u.float64()
	case scale <= 22 && u.absCmp(Int128{Lo: 1 << 53}) <= 0:
		f = u.float64() / Pow10Float(int(scale)) // both numbers are exact
	default:
		var buf [48]byte
		f, _ = strconv.ParseFloat(string(AppendDecimal(buf[:0], u, scale)), 64)
	}
	if single {
		return float64(float32(f))
	}
	return f
}

// AppendFraction is AppendDecimal for a magnitude below 1, without the leading zero.
func AppendFraction(dst []byte, u Int128, scale uint8) []byte {
	start := len(dst)
	dst = AppendDecimal(dst, u, scale)
	zero := start
	if u.Negative() {
		zero++
	}
	return append(dst[:zero], dst[zero+1:]...)
}

// MaxPrecision is the greatest number of digits of a Decimal.
const MaxPrecision = 38

// decimalState reads the text of a DECIMAL as DuckDB does.
type decimalState struct {
	result      Int128
	precision   int
	scale       int
	storeWidth  int // digits that fit DuckDB's storage for this precision
	wholeDigits int
	fracDigits  int
	roundSet    bool
	round       bool
	excess      int
	positiveExp bool
	negativeExp bool
}

// StoreWidth returns the digits of the integer type in which DuckDB stores a decimal.
func StoreWidth(precision uint8) int {
	switch {
	case precision <= 4:
		return 4
	case precision <= 9:
		return 9
	case precision <= 18:
		return 18
	}
	return MaxPrecision
}

// ParseDecimal reads a text as a cast to DECIMAL does. It rounds half away from zero.
func ParseDecimal(s string, precision, scale uint8) (Int128, bool) {
	for len(s) > 0 && ascii.IsSpace(s[0]) {
		s = s[1:]
	}
	if s == "" || len(s) > 1 && s[0] == '0' && strings.IndexByte("xXbB", s[1]) >= 0 {
		return Int128{}, false
	}
	st := decimalState{precision: int(precision), scale: int(scale), storeWidth: StoreWidth(precision)}
	if !scanNumber(s, &st, true) || !FitsPrecision(st.result, precision) {
		return Int128{}, false
	}
	return st.result, true
}

func (st *decimalState) push(d int64, negative bool) bool {
	if negative {
		d = -d
	}
	r, ok := st.result.Mul(Int128{Lo: 10})
	if !ok {
		return false
	}
	st.result, ok = r.Add(Int128Of(d))
	return ok
}

func (st *decimalState) digit(d int64, negative bool) bool {
	if d == 0 && st.result.IsZero() {
		return true
	}
	if st.wholeDigits == st.precision-st.scale {
		return false
	}
	st.wholeDigits++
	return st.push(d, negative)
}

func (st *decimalState) fraction(d int64, negative bool) bool {
	if st.fracDigits == st.scale && !st.roundSet {
		st.roundSet, st.round = true, d >= 5
	}
	if st.wholeDigits+st.fracDigits >= st.storeWidth {
		return true
	}
	st.fracDigits++
	return st.push(d, negative)
}

func (st *decimalState) exponent(exp int16, negative bool) bool {
	e := int(exp)
	over := max(st.fracDigits-st.scale, 0)
	switch {
	case e > 0:
		st.positiveExp = true
		if over > e {
			st.excess, e = over-e, 0
		} else {
			e -= over
		}
	case e < 0:
		st.negativeExp = true
	}
	if !st.finish(negative) {
		return false
	}
	if e < 0 {
		st.divide(-e, negative)
		return true
	}
	for ; e > 0; e-- {
		if !st.digit(0, negative) {
			return false
		}
	}
	return true
}

// divide drops the last n digits and rounds by the first one of them.
func (st *decimalState) divide(n int, negative bool) {
	up := st.drop(n)
	if up {
		st.roundUp(negative)
	}
}

func (st *decimalState) drop(n int) (up bool) {
	for range n {
		quo, rem := st.result.QuoRem(Int128{Lo: 10})
		up = rem.absCmp(Int128{Lo: 5}) >= 0
		if st.result = quo; rem.IsZero() && quo.IsZero() {
			return false
		}
	}
	return up
}

func (st *decimalState) roundUp(negative bool) {
	one := Int128{Lo: 1}
	if negative {
		one = one.Neg()
	}
	st.result, _ = st.result.Add(one)
}

func (st *decimalState) finish(negative bool) bool {
	if !st.positiveExp && st.fracDigits > st.scale {
		st.excess = st.fracDigits - st.scale
	}
	if st.excess > 0 {
		up := st.drop(st.excess)
		if st.positiveExp && up {
			st.roundUp(negative)
		}
		st.fracDigits = st.scale
	}
	if !st.positiveExp && !st.negativeExp && st.roundSet && st.round {
		st.roundUp(negative)
	}
	for i := st.fracDigits; i < st.scale; i++ {
		if !st.push(0, negative) {
			return false
		}
	}
	return FitsPrecision(st.result, uint8(st.precision))
}
