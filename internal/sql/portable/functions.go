package portable

import (
	"math"
	"math/big"
)

// function is a function of one number.
type function struct {
	compute func(*big.Float) *big.Float
	special func(float64) float64 // for the arguments that compute does not get
	domain  func(float64) bool    // nil: all numbers
	odd     bool                  // f(-x) is -f(x), and f(x) rounds to x near zero
}

func isPositive(x float64) bool { return x > 0 }
func isFraction(x float64) bool { return math.Abs(x) < 1 }
func isSpecial(x float64) bool  { return x == 0 || math.IsNaN(x) || math.IsInf(x, 0) }

var functions = map[string]function{
	"exp":   {exp, math.Exp, nil, false},
	"ln":    {ln, math.Log, isPositive, false},
	"log2":  {func(x *big.Float) *big.Float { return quo(ln(x), ln2()) }, math.Log2, isPositive, false},
	"log10": {func(x *big.Float) *big.Float { return quo(ln(x), ln10()) }, math.Log10, isPositive, false},
	"cbrt":  {func(x *big.Float) *big.Float { return quo(x, exp(quo(ln(mul(x, x)), of(3)))) }, math.Cbrt, nil, false},
	"sin":   {sin, math.Sin, nil, true},
	"cos":   {cos, math.Cos, nil, false},
	"tan":   {func(x *big.Float) *big.Float { return quo(sin(x), cos(x)) }, math.Tan, nil, true},
	"cot":   {func(x *big.Float) *big.Float { return quo(cos(x), sin(x)) }, func(x float64) float64 { return 1 / math.Tan(x) }, nil, false},
	"asin":  {asin, math.Asin, isFraction, true},
	"acos":  {func(x *big.Float) *big.Float { return sub(scaled(pi(), -1), asin(x)) }, math.Acos, isFraction, false},
	"atan":  {atan, math.Atan, nil, true},
	"sinh":  {sinh, math.Sinh, nil, true},
	"cosh":  {cosh, math.Cosh, nil, false},
	"tanh":  {func(x *big.Float) *big.Float { return quo(sinh(x), cosh(x)) }, math.Tanh, nil, true},
	"asinh": {func(x *big.Float) *big.Float { return ln(add(x, sqrt(add(mul(x, x), of(1))))) }, math.Asinh, nil, true},
	"acosh": {func(x *big.Float) *big.Float { return ln(add(x, sqrt(sub(mul(x, x), of(1))))) }, math.Acosh, func(x float64) bool { return x > 1 }, false},
	"atanh": {func(x *big.Float) *big.Float { return scaled(ln(quo(add(of(1), x), sub(of(1), x))), -1) }, math.Atanh, isFraction, true},
}

// Unary returns the function of one number that has a name in SQL, or nil.
func Unary(name string) func(float64) float64 {
	if f, ok := functions[name]; ok {
		return f.at
	}
	return nil
}

func (f function) at(x float64) float64 {
	switch {
	case isSpecial(x) || f.domain != nil && !f.domain(x):
		return f.special(x)
	case f.odd && math.Abs(x) < 0x1p-30:
		return x
	case f.odd && x < 0:
		return -f.at(-x)
	}
	return rounded(f.compute(of(x)))
}

// Pow returns x to the power of y.
func Pow(x, y float64) float64 {
	switch {
	case isSpecial(x) || isSpecial(y) || x < 0 && y != math.Trunc(y):
		return math.Pow(x, y)
	case y == 2:
		return x * x
	case x < 0 && math.Mod(y, 2) != 0:
		return -Pow(-x, y)
	}
	return rounded(exp(mul(of(y), ln(of(math.Abs(x))))))
}

// Atan2 returns the angle of the point (x, y).
func Atan2(y, x float64) float64 {
	if isSpecial(x) || isSpecial(y) {
		return math.Atan2(y, x)
	}
	angle := atan(quo(of(math.Abs(y)), of(x)))
	if x < 0 {
		angle = add(angle, pi())
	}
	return math.Copysign(rounded(angle), y)
}
