package datum

import (
	"math/big"
	"strings"
)

// This file computes with long decimals. Their arithmetic is exact, and a result is long again if its
// type has too few decimal places.

// Exact is the number Digits / 10^Scale. It is immutable, and its zero value is 0.
type Exact struct {
	Digits *big.Int
	Scale  int
}

// Exact returns all digits of a decimal.
func (v Value) Exact() Exact {
	n := numeralOf(v)
	digits, _ := new(big.Int).SetString("0"+n.whole+n.fraction, 10)
	if n.negative {
		digits.Neg(digits)
	}
	return Exact{digits, len(n.fraction)}
}

// Excess returns the part of a long decimal that its unscaled number lacks.
func (v Value) Excess() Exact { return v.Exact().Minus(v.WithOwnDigits(0, "").Exact()) }

// at returns the digits of x for a scale that is not less than its own.
func (x Exact) at(scale int) *big.Int {
	if x.Digits == nil {
		return new(big.Int)
	}
	unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale-x.Scale)), nil)
	return unit.Mul(unit, x.Digits)
}

// IsZero reports whether x is 0.
func (x Exact) IsZero() bool { return x.Digits == nil || x.Digits.Sign() == 0 }

// Plus returns x + y.
func (x Exact) Plus(y Exact) Exact { return x.aligned(y, (*big.Int).Add) }

// Minus returns x - y.
func (x Exact) Minus(y Exact) Exact { return x.aligned(y, (*big.Int).Sub) }

// Rem returns the remainder of x / y. y must not be 0.
func (x Exact) Rem(y Exact) Exact { return x.aligned(y, (*big.Int).Rem) }

// Times returns x * y.
func (x Exact) Times(y Exact) Exact {
	return Exact{new(big.Int).Mul(x.at(x.Scale), y.at(y.Scale)), x.Scale + y.Scale}
}

func (x Exact) aligned(y Exact, op func(z, a, b *big.Int) *big.Int) Exact {
	scale := max(x.Scale, y.Scale)
	return Exact{op(new(big.Int), x.at(scale), y.at(scale)), scale}
}

// Rounded returns x with at most some decimal places. It rounds half away from zero, or else truncates.
func (x Exact) Rounded(places int, half bool) Exact {
	if places >= x.Scale {
		return x
	}
	unit := Exact{big.NewInt(1), places}.at(x.Scale)
	q, rest := new(big.Int).QuoRem(x.Digits, unit, new(big.Int))
	if half && rest.Lsh(rest, 1).CmpAbs(unit) >= 0 {
		q.Add(q, big.NewInt(int64(x.Digits.Sign())))
	}
	return Exact{q, places}
}

func (x Exact) numeral() numeral {
	text, negative := strings.CutPrefix(x.at(x.Scale).String(), "-")
	text = strings.Repeat("0", max(0, x.Scale-len(text))) + text
	point := len(text) - x.Scale
	return numeral{negative, strings.TrimLeft(text[:point], "0"), strings.TrimRight(text[point:], "0")}
}

// String returns x without an exponent or trailing zeros.
func (x Exact) String() string { return x.numeral().String() }

// ParseExact is the inverse of Exact.String.
func ParseExact(text string) (_ Exact, ok bool) {
	whole, fraction, _ := strings.Cut(text, ".")
	digits, ok := new(big.Int).SetString(whole+fraction, 10)
	return Exact{digits, len(fraction)}, ok
}

// In returns x as a decimal of type t. The error is a *problem.Error OutOfRange.
func (x Exact) In(t Type) (Value, error) { return x.numeral().exact(t) }

// Negated returns the negative of a decimal.
func (v Value) Negated() Value {
	v = v.WithUnscaled(v.Unscaled().Neg())
	if rest, negative := strings.CutPrefix(v.str, "-"); negative {
		v.str = rest
	} else if v.str != "" {
		v.str = "-" + v.str
	}
	return v
}

// IsNegative reports whether a decimal or a HUGEINT is less than 0.
func (v Value) IsNegative() bool { return v.Unscaled().Negative() || strings.HasPrefix(v.str, "-") }

// compareLong is compareDecimal if a decimal is long.
func compareLong(a, b Value) int {
	if a.scale == b.scale && (a.lo != b.lo || a.hi != b.hi) { // truncation keeps the order
		return a.Unscaled().Cmp(b.Unscaled())
	}
	return a.Exact().Minus(b.Exact()).Digits.Sign()
}
