package jsonpath

import (
	"math/big"
	"strconv"
	"strings"
)

// number is a value of PostgreSQL's type numeric.
type number struct {
	value *big.Rat
	scale int
}

const (
	maxDigits        = 2000
	maxDivisionScale = 1000
	divisionDigits   = 16 // the least number of significant digits in a quotient
	stepsOfNumber    = 2000
)

var errOverflow = suppressible("22003", "value overflows numeric format")

func isNumber(item string) bool {
	return item != "" && (item[0] == '-' || item[0] >= '0' && item[0] <= '9')
}

// parseNumber reads a valid number.
func parseNumber(text string) (number, error) {
	digits, power, _ := strings.Cut(strings.ToLower(text), "e")
	_, fraction, _ := strings.Cut(digits, ".")
	exponent, _ := strconv.ParseInt(power, 10, 32) // it is 0 if there is none, and otherwise at least as close to the limit
	if int64(len(digits))+max(exponent, -exponent) > maxDigits {
		return number{}, errOverflow
	}
	value, _ := new(big.Rat).SetString(text)
	return number{value, max(len(fraction)-int(exponent), 0)}, nil
}

func (x number) String() string {
	text := x.value.FloatString(x.scale)
	if strings.Trim(text, "-0.") == "" {
		return strings.TrimPrefix(text, "-")
	}
	return text
}

// withSign applies the unary operator + or - to a number.
func withSign(op, item string) string {
	magnitude, negative := strings.CutPrefix(item, "-")
	if negative == (op == "-") || strings.Trim(magnitude, "0.") == "" {
		return magnitude
	}
	return "-" + magnitude
}

// truncated rounds toward zero.
func truncated(x *big.Rat) *big.Rat { return new(big.Rat).SetInt(new(big.Int).Quo(x.Num(), x.Denom())) }

func floor(x *big.Rat) *big.Rat { return new(big.Rat).SetInt(new(big.Int).Div(x.Num(), x.Denom())) }

// apply returns x op y with PostgreSQL's scale.
func (x number) apply(op string, y number) (number, error) {
	z := number{new(big.Rat), max(x.scale, y.scale)}
	switch {
	case op == "+":
		z.value.Add(x.value, y.value)
	case op == "-":
		z.value.Sub(x.value, y.value)
	case op == "*":
		z.value, z.scale = z.value.Mul(x.value, y.value), x.scale+y.scale
	case y.value.Sign() == 0:
		return z, suppressible("22012", "division by zero")
	case op == "%":
		z.value.Sub(x.value, z.value.Mul(truncated(z.value.Quo(x.value, y.value)), y.value))
	default:
		weight, first := x.leadingGroup()
		otherWeight, otherFirst := y.leadingGroup()
		weight -= otherWeight
		if first <= otherFirst {
			weight--
		}
		z.value, z.scale = z.value.Quo(x.value, y.value), min(max(z.scale, divisionDigits-4*weight), maxDivisionScale)
	}
	return z, nil
}

// leadingGroup returns the exponent and the value of the first digit of x in base 10,000.
func (x number) leadingGroup() (weight, first int) {
	groups := (x.scale + 3) / 4
	digits := strings.TrimLeft(strings.Replace(x.value.FloatString(4*groups), ".", "", 1), "-0")
	if digits == "" {
		return 0, 0
	}
	first, _ = strconv.Atoi(digits[:(len(digits)-1)%4+1]) // these are digits
	return (len(digits)-1)/4 - groups, first
}
