// Package portable computes elementary functions with the same result on every processor, which
// package math does not. It works with three times the digits of a float64 and rounds at the end. For
// zeros, infinities and arguments outside a domain, it returns the special values of package math.
package portable

import (
	"math/big"
	"sync"
)

const (
	workingBits = 192
	piBits      = 1024 + 2*workingBits // enough to reduce any float64
)

func wide() *big.Float               { return new(big.Float).SetPrec(workingBits) }
func of(x float64) *big.Float        { return wide().SetFloat64(x) }
func add(a, b *big.Float) *big.Float { return wide().Add(a, b) }
func sub(a, b *big.Float) *big.Float { return wide().Sub(a, b) }
func mul(a, b *big.Float) *big.Float { return wide().Mul(a, b) }
func quo(a, b *big.Float) *big.Float { return wide().Quo(a, b) }
func sqrt(x *big.Float) *big.Float   { return wide().Sqrt(x) }

// scaled returns x times 2 to the power of n.
func scaled(x *big.Float, n int) *big.Float { return new(big.Float).SetMantExp(x, n) }

// rounded first drops the inexact bits, so that a result between two float64s is recognized as a tie.
func rounded(x *big.Float) float64 {
	f, _ := new(big.Float).SetPrec(workingBits * 2 / 3).Set(x).Float64()
	return f
}

// series sums terms at the precision of the first. Term n is the previous one times x and ratio(n).
func series(first, x *big.Float, ratio func(n int64) (numerator, denominator int64)) *big.Float {
	sum, term := new(big.Float).Set(first), new(big.Float).Set(first)
	var factor big.Float
	for n := int64(1); term.Sign() != 0 && sum.MantExp(nil)-term.MantExp(nil) < int(sum.Prec()); n++ {
		numerator, denominator := ratio(n)
		term.Mul(term, x).Mul(term, factor.SetInt64(numerator))
		sum.Add(sum, term.Quo(term, factor.SetInt64(denominator)))
	}
	return sum
}

// oddSeries is the atanh of a small x if sign is 1, and its atan if sign is -1.
func oddSeries(x *big.Float, sign int64) *big.Float {
	return series(x, new(big.Float).Mul(x, x), func(n int64) (int64, int64) { return sign * (2*n - 1), 2*n + 1 })
}

var ln2 = sync.OnceValue(func() *big.Float { return scaled(oddSeries(quo(of(1), of(3)), 1), 1) })

var ln10 = sync.OnceValue(func() *big.Float { return ln(of(10)) })

// pi uses Machin's formula.
var pi = sync.OnceValue(func() *big.Float {
	acot := func(n float64) *big.Float { return oddSeries(new(big.Float).SetPrec(piBits).Quo(of(1), of(n)), -1) }
	return new(big.Float).Sub(scaled(acot(5), 4), scaled(acot(239), 2))
})

// exp sums the series for a fraction of x, and squares the sum repeatedly.
func exp(x *big.Float) *big.Float {
	if x.MantExp(nil) > 10 { // the result is outside the range of a float64
		x = of(float64(1024 * x.Sign()))
	}
	halvings := max(0, x.MantExp(nil)+12)
	sum := series(of(1), scaled(x, -halvings), func(n int64) (int64, int64) { return 1, n })
	for range halvings {
		sum.Mul(sum, sum)
	}
	return sum
}

func ln(x *big.Float) *big.Float {
	exponent := mul(x, of(0.7)).MantExp(nil)
	m := scaled(x, -exponent) // between 0.7 and 1.43
	return add(scaled(oddSeries(quo(sub(m, of(1)), add(m, of(1))), 1), 1), mul(ln2(), of(float64(exponent))))
}

// atan halves the angle until the series converges quickly.
func atan(x *big.Float) *big.Float {
	const halvings = 4
	for range halvings {
		x = quo(x, add(of(1), sqrt(add(of(1), mul(x, x)))))
	}
	return scaled(oddSeries(x, -1), halvings)
}

// reduced returns an angle without its full turns.
func reduced(x *big.Float) *big.Float {
	turn := scaled(pi(), 1)
	turns, _ := new(big.Float).Quo(x, turn).Int(nil)
	return sub(x, turn.Mul(turn, new(big.Float).SetInt(turns)))
}

func sin(x *big.Float) *big.Float {
	x = reduced(x)
	return series(x, mul(x, x), func(n int64) (int64, int64) { return -1, 2 * n * (2*n + 1) })
}

func cos(x *big.Float) *big.Float {
	x = reduced(x)
	return series(of(1), mul(x, x), func(n int64) (int64, int64) { return -1, 2 * n * (2*n - 1) })
}

func asin(x *big.Float) *big.Float {
	return scaled(atan(quo(x, add(of(1), sqrt(sub(of(1), mul(x, x)))))), 1)
}

func sinh(x *big.Float) *big.Float {
	e := exp(x)
	return scaled(sub(e, quo(of(1), e)), -1)
}

func cosh(x *big.Float) *big.Float {
	e := exp(x)
	return scaled(add(e, quo(of(1), e)), -1)
}
