package datum

import (
	"math/big"
	"strings"

	"kalamlog.dev/kalam/internal/sql/numeric"
)

// Fraction is the exact result of arithmetic over integers and decimals. The zero value stands for a
// calculation that has no exact result.
type Fraction struct{ r *big.Rat }

// FractionOf returns the number of an integer or a decimal, or of the text of one. Other values,
// including NULL, have no exact result.
func FractionOf(v Value) Fraction {
	const longest = numeric.MaxPrecision + len("-0.")
	text := v.String()
	if len(text) > longest || strings.Trim(text, "-.0123456789") != "" {
		return Fraction{}
	}
	r, _ := new(big.Rat).SetString(text)
	return Fraction{r}
}

// Apply returns x op y, where op is one of + - * /. It overwrites x. A division by zero has no exact
// result.
func (x Fraction) Apply(op byte, y Fraction) Fraction {
	switch {
	case x.r == nil || y.r == nil || op == '/' && y.r.Sign() == 0:
		return Fraction{}
	case op == '+':
		x.r.Add(x.r, y.r)
	case op == '-':
		x.r.Sub(x.r, y.r)
	case op == '*':
		x.r.Mul(x.r, y.r)
	default:
		x.r.Quo(x.r, y.r)
	}
	return x
}

// Text returns x with scale digits after the decimal point; halves round away from zero. It returns
// false if there is no exact result.
func (x Fraction) Text(scale uint8) (Value, bool) {
	if x.r == nil {
		return Value{}, false
	}
	return TextOf(x.r.FloatString(int(scale))), true
}
