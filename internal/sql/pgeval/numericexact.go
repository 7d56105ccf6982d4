package pgeval

import (
	"cmp"
	"math/big"
	"regexp"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// exactNumericFunctions compute with texts that may have more digits than a DECIMAL.
func exactNumericFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("pg_numeric_exact(TEXT, TEXT, TEXT) TEXT", exactArithmetic),
		define("pg_numeric_guard(TEXT, BIGINT, BOOLEAN) TEXT", guardDigits),
	}
}

var boundedNumber = regexp.MustCompile(`^-?[0-9.]+([eE][-+]?[0-9]{1,3})?$`)

func longNumber(b *meter.Budget, text string) (*big.Rat, error) {
	const longest = 1000 // enough for a product of any floating-point numbers
	if len(text) <= longest && boundedNumber.MatchString(text) {
		if r, ok := new(big.Rat).SetString(text); ok {
			return r, b.Spend(datum.Cost{Steps: stepsOfNumeric})
		}
	}
	return nil, valueOverflows("numeric")
}

func exactArithmetic(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	x, leftErr := longNumber(b, v[0].Str())
	y, err := longNumber(b, v[2].Str())
	if err := cmp.Or(leftErr, err); err != nil {
		return datum.Value{}, err
	}
	switch v[1].Str() {
	case "+":
		x.Add(x, y)
	case "-":
		x.Sub(x, y)
	default:
		x.Mul(x, y)
	}
	places, _ := x.FloatPrec()
	return datum.TextOf(x.FloatString(places)), nil
}

// guardDigits limits a number to a scale. If that loses digits, it fails if its last argument is true,
// and otherwise rounds to an odd last digit.
func guardDigits(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	x, err := longNumber(b, v[0].Str())
	if err != nil {
		return datum.Value{}, err
	}
	scale := int(min(max(v[1].Int(), 0), maxNumericScale))
	unit := powerOfTen(-scale)
	if !x.Quo(x, unit).IsInt() {
		if v[2].Bool() {
			return datum.Value{}, problem.New(problem.OutOfRange, "%s would be rounded to %d decimal places here", problem.Shorten(v[0].Str()), scale).
				WithHint("round it, or cast it to numeric(precision, scale)")
		}
		x.SetInt(new(big.Int).SetBit(wholeNumber(x, "floor").Num(), 0, 1))
	}
	return datum.TextOf(x.Mul(x, unit).FloatString(scale)), nil
}
