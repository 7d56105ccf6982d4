// Package numeric implements 128-bit integers, decimals and overflow checks, and reads and writes
// numbers as DuckDB does.
package numeric

import (
	"math"
	"math/bits"
)

// Int128 is a two's complement 128-bit integer.
type Int128 struct {
	Hi int64
	Lo uint64
}

// Int128Of converts a 64-bit integer.
func Int128Of(i int64) Int128 { return Int128{Hi: i >> 63, Lo: uint64(i)} }

// MaxInt128 returns 2^127 - 1.
func MaxInt128() Int128 { return Int128{Hi: math.MaxInt64, Lo: math.MaxUint64} }

// MinInt128 returns -2^127.
func MinInt128() Int128 { return Int128{Hi: math.MinInt64} }

// Negative reports whether a < 0.
func (a Int128) Negative() bool { return a.Hi < 0 }

// IsZero reports whether a = 0.
func (a Int128) IsZero() bool { return a.Hi == 0 && a.Lo == 0 }

// Cmp returns -1, 0 or 1.
func (a Int128) Cmp(b Int128) int { return CompareWide(a.Hi, a.Lo, b.Hi, b.Lo) }

// CompareWide compares two values of 128 bits, whose upper halves say whether they have a sign.
func CompareWide[H int64 | uint64](aHigh H, aLow uint64, bHigh H, bLow uint64) int {
	switch {
	case aHigh < bHigh:
		return -1
	case aHigh > bHigh:
		return 1
	case aLow < bLow:
		return -1
	case aLow > bLow:
		return 1
	}
	return 0
}

// Add returns a+b and reports whether it fits.
func (a Int128) Add(b Int128) (Int128, bool) {
	lo, carry := bits.Add64(a.Lo, b.Lo, 0)
	hi, _ := bits.Add64(uint64(a.Hi), uint64(b.Hi), carry)
	r := Int128{Hi: int64(hi), Lo: lo}
	return r, a.Negative() != b.Negative() || r.Negative() == a.Negative()
}

// Sub returns a-b and reports whether it fits.
func (a Int128) Sub(b Int128) (Int128, bool) {
	lo, borrow := bits.Sub64(a.Lo, b.Lo, 0)
	hi, _ := bits.Sub64(uint64(a.Hi), uint64(b.Hi), borrow)
	r := Int128{Hi: int64(hi), Lo: lo}
	return r, a.Negative() == b.Negative() || r.Negative() == a.Negative()
}

// Neg returns -a. For the least value it wraps around.
func (a Int128) Neg() Int128 {
	lo, borrow := bits.Sub64(0, a.Lo, 0)
	hi, _ := bits.Sub64(0, uint64(a.Hi), borrow)
	return Int128{Hi: int64(hi), Lo: lo}
}

// magnitude returns |a| as an unsigned number.
func (a Int128) magnitude() (hi, lo uint64) {
	if a.Negative() {
		a = a.Neg()
	}
	return uint64(a.Hi), a.Lo
}

// ofMagnitude returns an unsigned number with a sign, and reports whether it fits.
func ofMagnitude(hi, lo uint64, negative bool) (Int128, bool) {
	r := Int128{Hi: int64(hi), Lo: lo}
	if negative {
		r = r.Neg()
		return r, hi < 1<<63 || (hi == 1<<63 && lo == 0)
	}
	return r, hi < 1<<63
}

// Mul returns a*b and reports whether it fits.
func (a Int128) Mul(b Int128) (Int128, bool) {
	ah, al := a.magnitude()
	bh, bl := b.magnitude()
	if ah != 0 && bh != 0 {
		return Int128{}, false
	}
	hi, lo := bits.Mul64(al, bl)
	c1, x := bits.Mul64(ah, bl)
	c2, y := bits.Mul64(al, bh)
	sum, carry1 := bits.Add64(hi, x, 0)
	sum, carry2 := bits.Add64(sum, y, 0)
	if c1 != 0 || c2 != 0 || carry1 != 0 || carry2 != 0 {
		return Int128{}, false
	}
	return ofMagnitude(sum, lo, a.Negative() != b.Negative())
}

// QuoRem returns the quotient, rounded toward zero, and the remainder. b must not be zero. The
// least value divided by -1 wraps around.
func (a Int128) QuoRem(b Int128) (quo, rem Int128) {
	ah, al := a.magnitude()
	bh, bl := b.magnitude()
	qh, ql, rh, rl := quoRemUnsigned(ah, al, bh, bl)
	quo, _ = ofMagnitude(qh, ql, a.Negative() != b.Negative())
	rem, _ = ofMagnitude(rh, rl, a.Negative())
	return quo, rem
}

func quoRemUnsigned(ah, al, bh, bl uint64) (qh, ql, rh, rl uint64) {
	if bh == 0 {
		var r uint64
		if ah >= bl {
			qh, r = bits.Div64(0, ah, bl)
		} else {
			r = ah
		}
		ql, rl = bits.Div64(r, al, bl)
		return qh, ql, 0, rl
	}
	// The quotient fits one word. Dividing the top words gives an estimate that is at most one too
	// high.
	n := uint(bits.LeadingZeros64(bh))
	v := bh<<n | bl>>(64-n)
	uh, ul := ah>>1, ah<<63|al>>1
	ql, _ = bits.Div64(uh, ul, v)
	ql >>= 63 - n
	if ql != 0 {
		ql--
	}
	rh, rl = ah, al
	ph, pl := bits.Mul64(bl, ql)
	ph += bh * ql
	var borrow uint64
	rl, borrow = bits.Sub64(rl, pl, 0)
	rh, _ = bits.Sub64(rh, ph, borrow)
	for rh > bh || (rh == bh && rl >= bl) {
		ql++
		rl, borrow = bits.Sub64(rl, bl, 0)
		rh, _ = bits.Sub64(rh, bh, borrow)
	}
	return 0, ql, rh, rl
}

// Int64 returns a as 64 bits and reports whether it fits.
func (a Int128) Int64() (int64, bool) {
	return int64(a.Lo), a.Hi == int64(a.Lo)>>63
}

// float64 returns the nearest DOUBLE.
func (a Int128) float64() float64 {
	hi, lo := a.magnitude()
	f := float64(lo)
	if hi != 0 {
		free := bits.LeadingZeros64(hi)
		top := hi<<free | lo>>(64-free)
		if lo<<free != 0 {
			top |= 1 // the bits that are cut off decide how a half is rounded
		}
		f = math.Ldexp(float64(top), 64-free)
	}
	if a.Negative() {
		return -f
	}
	return f
}

// Int128OfFloat converts a whole number and reports whether it fits.
func Int128OfFloat(f float64) (Int128, bool) {
	const two64, two127 = 18446744073709551616.0, 170141183460469231731687303715884105728.0
	if !(f > -two127 && f < two127) {
		return Int128{}, false
	}
	m := math.Abs(f)
	hi := uint64(m / two64)
	lo := uint64(m - float64(hi)*two64)
	return ofMagnitude(hi, lo, f < 0)
}

// AppendInt128 appends the decimal digits of a.
func AppendInt128(dst []byte, a Int128) []byte {
	hi, lo := a.magnitude()
	if a.Negative() {
		dst = append(dst, '-')
	}
	return appendUint128(dst, hi, lo)
}

func appendUint128(dst []byte, hi, lo uint64) []byte {
	var buf [40]byte
	i := len(buf)
	for hi != 0 {
		var digit uint64
		hi, lo, _, digit = quoRemUnsigned(hi, lo, 0, 10)
		i--
		buf[i] = '0' + byte(digit)
	}
	for {
		i--
		buf[i] = '0' + byte(lo%10)
		if lo /= 10; lo == 0 {
			break
		}
	}
	return append(dst, buf[i:]...)
}

// Digits10 returns the number of decimal digits of |a|, which is 1 for zero.
func (a Int128) Digits10() int {
	n := 1
	for n <= MaxPrecision && a.absCmp(Pow10(n)) >= 0 {
		n++
	}
	return n
}

// absCmp compares |a| with b, which must not be negative.
func (a Int128) absCmp(b Int128) int {
	hi, lo := a.magnitude()
	return CompareWide(hi, lo, uint64(b.Hi), b.Lo)
}

// Pow10 returns 10^n for n from 0 to 38.
func Pow10(n int) Int128 {
	if n < 20 {
		return Int128{Lo: pow10Small(n)}
	}
	hi, lo := bits.Mul64(pow10Small(19), pow10Small(n-19))
	return Int128{Hi: int64(hi), Lo: lo}
}

// Pow10Float returns the double nearest to 10^n for n from 0 to 38.
func Pow10Float(n int) float64 {
	return [...]float64{
		1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19,
		1e20, 1e21, 1e22, 1e23, 1e24, 1e25, 1e26, 1e27, 1e28, 1e29, 1e30, 1e31, 1e32, 1e33, 1e34, 1e35, 1e36, 1e37,
		1e38,
	}[n]
}

// pow10Small returns 10^n for n from 0 to 19.
func pow10Small(n int) uint64 {
	return [...]uint64{
		1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19,
	}[n]
}
