package pgeval

import (
	"cmp"
	"math"
	"math/big"
	"strconv"
	"strings"
)

// seriesBits is enough for twice the digits of a DECIMAL. Unlike package math, big.Float gives the
// same results on all machines.
const seriesBits = 256

func newWide() *big.Float { return new(big.Float).SetPrec(seriesBits) }

func exactly(f *big.Float) *big.Rat {
	r, _ := f.Rat(nil)
	return r
}

func negativeRoot() error { return invalid("2201F", "cannot take square root of a negative number") }

func checkLogarithm(sign int) error {
	if sign <= 0 {
		return invalid("2201E", "cannot take logarithm of zero or a negative number")
	}
	return nil
}

func checkPower(baseSign, exponentSign int, whole bool) error {
	switch {
	case baseSign == 0 && exponentSign < 0:
		return invalid("2201F", "zero raised to a negative power is undefined")
	case baseSign < 0 && !whole:
		return invalid("2201F", "a negative number raised to a non-integer power yields a complex result")
	}
	return nil
}

func numericSqrt(x []*big.Rat) (*big.Rat, int, error) {
	if x[0].Sign() < 0 {
		return nil, 0, negativeRoot()
	}
	weight, _ := leadingGroup(x[0])
	return exactly(newWide().Sqrt(newWide().SetRat(x[0]))), significantDigits - 2*weight - 1, nil
}

// numericExp sums the series for a fraction of the argument, and squares the sum repeatedly.
func numericExp(x []*big.Rat) (*big.Rat, int, error) {
	const halvings, terms, limit = 16, 22, 100
	estimate, _ := x[0].Float64()
	if estimate > limit {
		return nil, 0, valueOverflows("numeric")
	} else if estimate < -limit {
		return new(big.Rat), 0, nil
	}
	small, sum, term := newWide().SetMantExp(newWide().SetRat(x[0]), -halvings), newWide().SetInt64(1), newWide().SetInt64(1)
	for n := range terms {
		sum.Add(sum, term.Quo(term.Mul(term, small), big.NewFloat(float64(n+1))))
	}
	for range halvings {
		sum.Mul(sum, sum)
	}
	return exactly(sum), significantDigits - int(estimate*math.Log10E), nil
}

// numericLn takes roots until the series of 2 atanh((x-1)/(x+1)) converges quickly.
func numericLn(x []*big.Rat) (*big.Rat, int, error) {
	const roots, terms = 12, 20
	if err := checkLogarithm(x[0].Sign()); err != nil {
		return nil, 0, err
	}
	z, one, sum := newWide().SetRat(x[0]), big.NewFloat(1), newWide()
	distance := newWide().SetRat(new(big.Rat).Sub(x[0], big.NewRat(1, 1)))
	for range roots {
		z.Sqrt(z)
	}
	z.Quo(newWide().Sub(z, one), newWide().Add(z, one))
	square := newWide().Mul(z, z)
	for n := range terms {
		sum.Add(sum, newWide().Quo(z, big.NewFloat(float64(2*n+1))))
		z.Mul(z, square)
	}
	weight := decimalExponent(sum.SetMantExp(sum, roots+1))
	if distance.Abs(distance).Cmp(big.NewFloat(0.1)) <= 0 {
		weight = decimalExponent(distance)
	} else if weight < 0 {
		weight++
	}
	return exactly(sum), significantDigits - weight, nil
}

func decimalExponent(f *big.Float) int {
	_, exponent, _ := strings.Cut(f.Text('e', maxNumericScale), "e")
	n, _ := strconv.Atoi(exponent)
	return n
}

func numericLog(x []*big.Rat) (*big.Rat, int, error) {
	base, baseScale, baseErr := numericLn(x[:1])
	r, scale, err := numericLn(x[1:])
	if err := cmp.Or(baseErr, err); err != nil {
		return nil, 0, err
	}
	if base.Sign() == 0 {
		return nil, 0, zeroDivisor()
	}
	return r.Quo(r, base), significantDigits + scale - baseScale, nil
}

func numericPower(x []*big.Rat) (*big.Rat, int, error) {
	base, exponent := x[0], x[1]
	if err := checkPower(base.Sign(), exponent.Sign(), exponent.IsInt()); err != nil {
		return nil, 0, err
	}
	if n := new(big.Int).Abs(exponent.Num()); base.Sign() == 0 || exponent.IsInt() && n.BitLen() <= 6 {
		r := new(big.Rat).SetFrac(new(big.Int).Exp(base.Num(), n, nil), new(big.Int).Exp(base.Denom(), n, nil))
		if exponent.Sign() < 0 {
			r.Inv(r)
		}
		return r, significantDigits, nil
	}
	ln, _, _ := numericLn([]*big.Rat{new(big.Rat).Abs(base)}) // the argument is positive
	r, scale, err := numericExp([]*big.Rat{ln.Mul(ln, exponent)})
	if err != nil || !exponent.IsInt() {
		return r, scale, err
	}
	if base.Sign() < 0 && exponent.Num().Bit(0) == 1 {
		r.Neg(r)
	}
	return r, significantDigits, nil
}
