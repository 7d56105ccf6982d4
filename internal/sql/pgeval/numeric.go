package pgeval

import (
	"cmp"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// The type of a DECIMAL result depends on the call, so these functions return text for the caller to cast.

const (
	significantDigits = 16 // that PostgreSQL aims at in an inexact result
	maxNumericScale   = 38
	stepsOfNumeric    = 4000
	stepsOfSeries     = 400_000
)

// numericFunction returns a number and the scale that PostgreSQL needs for its significant digits.
type numericFunction func(x []*big.Rat) (_ *big.Rat, scale int, _ error)

func numericFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("pg_numeric_fit(ANY, BIGINT, TEXT) TEXT", func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
			text, err := fitDigits(b, v[0], int(min(max(v[1].Int(), -maxNumericScale-1), maxNumericScale)), v[2].Str())
			return datum.TextOf(text), err
		}),
		define("pg_numeric_compare(DECIMAL, DECIMAL) INTEGER", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			return datum.IntOf(datum.Integer, int64(datum.Compare(v[0], v[1]))), nil
		}),
		defineNumeric(roundedPrefix+"quotient", 2, stepsOfNumeric, numericQuotient),
		defineNumeric(roundedPrefix+"mod", 2, stepsOfNumeric, numericMod),
		defineNumeric(roundedPrefix+"bucket", 4, stepsOfNumeric, numericBucket),
	}
}

const roundedPrefix = "pg_numeric_"

// inexactFunctions returns those whose results may not fit the greatest scale. The prefix of their names tells
// whether they round them to it.
func inexactFunctions(prefix string) []builtin.Extension {
	return []builtin.Extension{
		defineNumeric(prefix+"mul", 2, stepsOfNumeric, numericMul),
		defineNumeric(prefix+"div", 2, stepsOfNumeric, numericDiv),
		defineNumeric(prefix+"variance", 4, stepsOfNumeric, numericVariance),
		defineNumeric(prefix+"stddev", 4, stepsOfNumeric, numericStddev),
		defineNumeric(prefix+"sqrt", 1, stepsOfNumeric, numericSqrt),
		defineNumeric(prefix+"exp", 1, stepsOfSeries, numericExp),
		defineNumeric(prefix+"ln", 1, stepsOfSeries, numericLn),
		defineNumeric(prefix+"log", 2, stepsOfSeries, numericLog),
		defineNumeric(prefix+"power", 2, stepsOfSeries, numericPower),
	}
}

// numericScale returns the scale with which a plain numeric column stores a number. DuckDB passes the text of
// a column.
func numericScale(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	stored, err := datum.AssignValue(v[0], datum.TypeOfKind(datum.Decimal).AsColumn())
	if err != nil {
		stored = v[0] // it is too large for a column
	}
	_, fraction, _ := strings.Cut(stored.OwnText(), ".")
	return datum.IntOf(datum.BigInt, int64(len(fraction))), nil
}

// numericScaled returns the text of a number with at least a scale.
func numericScaled(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	whole, fraction, _ := strings.Cut(datum.Canonical(v[0]).OwnText(), ".")
	fraction += strings.Repeat("0", max(0, int(min(v[1].Int(), datum.MaxPlaces))-len(fraction)))
	return datum.TextOf(strings.TrimSuffix(whole+"."+fraction, ".")), nil
}

// defineNumeric declares a function of n numbers, which the least and the greatest scale follow.
func defineNumeric(name string, n int, steps int64, f numericFunction) builtin.Extension {
	declaration := name + "(" + strings.Repeat("ANY, ", n) + "BIGINT, BIGINT) TEXT"
	return define(declaration, func(b *meter.Budget, v []datum.Value) (_ datum.Value, err error) {
		if err := b.Spend(datum.Cost{Steps: steps}); err != nil {
			return datum.Value{}, err
		}
		x, least := make([]*big.Rat, n), int(v[n].Int())
		for i := range x {
			if x[i], err = rationalOf(v[i]); err != nil {
				return datum.Value{}, err
			}
			digits, _ := x[i].FloatPrec()
			least = max(least, digits)
		}
		r, scale, err := f(x)
		if r == nil {
			return datum.Value{}, err
		}
		most := min(int(v[n+1].Int()), maxNumericScale)
		text := r.FloatString(min(max(scale, least), most))
		switch {
		case strings.HasPrefix(name, builtin.UnroundedPrefix):
			text = r.FloatString(min(max(scale, least), datum.MaxPlaces))
		case name == roundedPrefix+"mod" && (v[0].IsLong() || v[1].IsLong()):
			text = r.FloatString(least)
		}
		if whole, _, _ := strings.Cut(strings.TrimLeft(text, "-0"), "."); len(whole)+most > maxNumericScale {
			return datum.Value{}, problem.New(problem.OutOfRange, "a numeric result has more than %d digits before the decimal point", maxNumericScale-most)
		}
		return datum.TextOf(text), nil
	})
}

func rationalOf(v datum.Value) (_ *big.Rat, err error) {
	if v.Kind() != datum.Decimal && v.Kind() != datum.Double && !v.Kind().IsInteger() {
		if v, err = pgvalue.ParseText(v.String(), pgvalue.Builtin(pgvalue.Numeric), time.UTC); err != nil {
			return nil, err
		}
	}
	r, ok := new(big.Rat).SetString(v.String())
	if !ok {
		return nil, unsupported("the numeric value %s", v)
	}
	return r, nil
}

func fitDigits(b *meter.Budget, v datum.Value, scale int, mode string) (_ string, err error) {
	if v.IsNull() {
		return "NULL", nil
	}
	if v.Kind() == datum.List {
		items := make([]string, len(v.List()))
		for i, item := range v.List() {
			if items[i], err = fitDigits(b, item, scale, mode); err != nil {
				return "", err
			}
		}
		return "[" + strings.Join(items, ",") + "]", nil
	}
	x, err := rationalOf(v)
	if err := cmp.Or(err, b.Spend(datum.Cost{Steps: stepsOfNumeric})); err != nil {
		return "", err
	}
	unit := powerOfTen(-scale)
	if x.Quo(x, unit); mode == "exact" && !x.IsInt() {
		return "", problem.New(problem.Unsupported, "%s has more than the %d digits after the decimal point that are supported here", v, scale).
			WithHint("cast it to numeric(precision, scale)")
	}
	if mode == "match" && !x.IsInt() {
		x = powerOfTen(maxNumericScale - 1)
	}
	return x.Mul(wholeNumber(x, mode), unit).FloatString(max(scale, 0)), nil
}

func powerOfTen(n int) *big.Rat {
	r, _ := new(big.Rat).SetString("1e" + strconv.Itoa(n))
	return r
}

// wholeNumber applies round, floor, ceil or trunc.
func wholeNumber(x *big.Rat, mode string) *big.Rat {
	q, rest := new(big.Int).QuoRem(x.Num(), x.Denom(), new(big.Int))
	sign := rest.Sign()
	if mode == "floor" && sign < 0 || mode == "ceil" && sign > 0 || mode == "round" && rest.Lsh(rest, 1).CmpAbs(x.Denom()) >= 0 {
		q.Add(q, big.NewInt(int64(sign)))
	}
	return new(big.Rat).SetInt(q)
}

// leadingGroup returns the exponent and the value of the first digit of x in base 10000.
func leadingGroup(x *big.Rat) (weight, digit int) {
	if x.Sign() == 0 {
		return 0, 0
	}
	scale, _ := x.FloatPrec()
	groups := (scale + 3) / 4
	digits := strings.TrimLeft(strings.Replace(x.FloatString(4*groups), ".", "", 1), "-0")
	digit, _ = strconv.Atoi(digits[:(len(digits)-1)%4+1])
	return (len(digits)-1)/4 - groups, digit
}

func zeroDivisor() error { return invalid("22012", "division by zero") }

func numericMul(x []*big.Rat) (*big.Rat, int, error) {
	places, _ := x[0].Mul(x[0], x[1]).FloatPrec()
	return x[0], max(places, maxNumericScale), nil
}

func numericDiv(x []*big.Rat) (*big.Rat, int, error) {
	if x[1].Sign() == 0 {
		return nil, 0, zeroDivisor()
	}
	weight, first := leadingGroup(x[0])
	divisorWeight, divisorFirst := leadingGroup(x[1])
	if weight -= divisorWeight; first <= divisorFirst {
		weight--
	}
	return new(big.Rat).Quo(x[0], x[1]), significantDigits - 4*weight, nil
}

func numericQuotient(x []*big.Rat) (*big.Rat, int, error) {
	if x[1].Sign() == 0 {
		return nil, 0, zeroDivisor()
	}
	return wholeNumber(new(big.Rat).Quo(x[0], x[1]), "trunc"), 0, nil
}

func numericMod(x []*big.Rat) (*big.Rat, int, error) {
	q, _, err := numericQuotient(x)
	if err != nil {
		return nil, 0, err
	}
	return q.Sub(x[0], q.Mul(q, x[1])), 0, nil
}

func numericBucket(x []*big.Rat) (*big.Rat, int, error) {
	r, width, count := x[0].Sub(x[0], x[1]), x[2].Sub(x[2], x[1]), x[3]
	if count.Sign() <= 0 || width.Sign() == 0 {
		return nil, 0, invalid("2201G", "width_bucket needs different bounds and a positive count")
	}
	if r = wholeNumber(r.Mul(r.Quo(r, width), count), "floor"); r.Sign() < 0 {
		return new(big.Rat), 0, nil
	} else if r.Cmp(count) > 0 {
		r = count
	}
	return r.Add(r, big.NewRat(1, 1)), 0, nil
}

// numericVariance takes the count, the sum, the sum of squares, and 1 for a sample or else 0.
func numericVariance(x []*big.Rat) (*big.Rat, int, error) {
	count, sum, squares := x[0], x[1], x[2]
	freedom := new(big.Rat).Sub(count, x[3])
	if freedom.Sign() <= 0 || count.Sign() <= 0 {
		return nil, 0, nil
	}
	if squares.Sub(squares.Mul(squares, count), sum.Mul(sum, sum)).Sign() <= 0 {
		return new(big.Rat), 0, nil
	}
	return numericDiv([]*big.Rat{squares, freedom.Mul(freedom, count)})
}

func numericStddev(x []*big.Rat) (*big.Rat, int, error) {
	variance, scale, err := numericVariance(x)
	if variance == nil {
		return nil, 0, err
	}
	variance.SetString(variance.FloatString(scale))
	root, _, err := numericSqrt([]*big.Rat{variance})
	return root, scale, err
}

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
