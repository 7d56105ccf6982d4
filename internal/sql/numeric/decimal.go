package numeric

import "strconv"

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
