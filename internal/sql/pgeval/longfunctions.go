package pgeval

import (
	"cmp"
	"math"
	"math/big"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// A long number has its own scale, and can have more digits than a DECIMAL. It is held as a JSONB, which
// both executors already compare, group and sort by its numeric value.

// LongPartDigits is the number of decimal places in a result of pg_long_part. A DECIMAL can hold the sum
// of ten billion of them.
const LongPartDigits = 28

// The series of exp and ln are accurate for operands and results up to these lengths.
const (
	maxSeriesOperand = 50
	maxSeriesResult  = 56
)

type longFunction func(x []longDecimal) (longDecimal, error)

func longFunctions() []builtin.Extension {
	unary := func(name string, f func(longDecimal) longDecimal) builtin.Extension {
		return defineLong(name, 1, stepsOfNumeric, func(x []longDecimal) (longDecimal, error) { return f(x[0]), nil })
	}
	binary := func(name string, f func(x, y longDecimal) longDecimal) builtin.Extension {
		return defineLong(name, 2, stepsOfNumeric, func(x []longDecimal) (longDecimal, error) { return f(x[0], x[1]), nil })
	}
	return []builtin.Extension{
		unary("of", func(x longDecimal) longDecimal { return x }),
		unary("neg", longDecimal.negated),
		unary("abs", func(x longDecimal) longDecimal { return longDecimal{new(big.Int).Abs(x.digits), x.scale} }),
		unary("sign", func(x longDecimal) longDecimal { return longDecimal{digits: big.NewInt(int64(x.digits.Sign()))} }),
		binary("add", longDecimal.plus),
		binary("sub", func(x, y longDecimal) longDecimal { return x.plus(y.negated()) }),
		binary("mul", longDecimal.times),
		defineLong("div", 2, stepsOfNumeric, func(x []longDecimal) (longDecimal, error) { return x[0].over(x[1]) }),
		defineLong("quotient", 2, stepsOfNumeric, longQuotient),
		defineLong("mod", 2, stepsOfNumeric, longMod),
		defineLong("bucket", 4, stepsOfNumeric, longBucket),
		defineLong("variance", 4, stepsOfNumeric, longVariance),
		defineLong("stddev", 4, stepsOfNumeric, longStddev),
		defineLong("sqrt", 1, stepsOfNumeric, longSqrt),
		defineLong("exp", 1, stepsOfSeries, bySeries(wideExp)),
		defineLong("ln", 1, stepsOfSeries, bySeries(numericLn)),
		defineLong("log", 2, stepsOfSeries, bySeries(numericLog)),
		defineLong("power", 2, stepsOfSeries, longPower),

		define("pg_numeric_scale(ANY) BIGINT", numericScale),
		define("pg_numeric_scaled(ANY, BIGINT) TEXT", numericScaled),
		define("pg_long_guard(TEXT, BIGINT, BOOLEAN) TEXT", guardDigits), // see expr/longcast.go
		define("pg_long_column(ANY, BIGINT) JSONB", longColumn),
		define("pg_long_round(ANY, BIGINT, TEXT) JSONB", longRound),
		define("pg_long_fit(ANY, BIGINT, BIGINT, TEXT) TEXT", longFit),
		define("pg_long_text(ANY, BOOLEAN) TEXT", longText),
		define("pg_long_scale(ANY, BIGINT) BIGINT", longScale),
		define("pg_long_part(ANY, BIGINT) DECIMAL(38,0)", longPart),
		define("pg_long_join(BIGINT, DECIMAL...) JSONB", longJoin),
		define("pg_long_sum(LIST) JSONB", longSum),
	}
}

// defineLong declares a function of n numbers, each of which is followed by its least scale. A result
// without digits is NULL.
func defineLong(name string, n int, steps int64, f longFunction) builtin.Extension {
	declaration := "pg_long_" + name + "(" + strings.Repeat("ANY, BIGINT, ", n-1) + "ANY, BIGINT) JSONB"
	return define(declaration, func(b *meter.Budget, v []datum.Value) (_ datum.Value, err error) {
		x := make([]longDecimal, n)
		for i := range x {
			if x[i], err = longOperand(b, v[2*i], v[2*i+1].Int()); err != nil {
				return datum.Value{}, err
			}
		}
		if err := b.Spend(datum.Cost{Steps: steps}); err != nil {
			return datum.Value{}, err
		}
		r, err := f(x)
		if err != nil || r.digits == nil {
			return datum.Value{}, err
		}
		return r.value()
	})
}

// longOperand reads a number, and charges for operations that are quadratic in its length.
func longOperand(b *meter.Budget, v datum.Value, least int64) (longDecimal, error) {
	x, err := longDecimalOf(v, boundedScale(least))
	if err != nil {
		return x, err
	}
	length := int64(x.digits.BitLen()/3 + x.scale)
	return x, b.Spend(datum.Cost{Steps: length * length / 8})
}

func boundedScale(n int64) int {
	return int(min(max(n, -pgvalue.MaxLongDigits), pgvalue.MaxLongDigits))
}

func longQuotient(x []longDecimal) (longDecimal, error) {
	if x[1].digits.Sign() == 0 {
		return x[0], zeroDivisor()
	}
	a, b, _ := aligned(x[0], x[1])
	return longDecimal{digits: new(big.Int).Quo(a, b)}, nil
}

func longMod(x []longDecimal) (longDecimal, error) {
	q, err := longQuotient(x)
	return x[0].plus(q.times(x[1]).negated()), err
}

func rationalsOf(x []longDecimal) []*big.Rat {
	all := make([]*big.Rat, len(x))
	for i := range x {
		all[i] = x[i].rational()
	}
	return all
}

func longBucket(x []longDecimal) (longDecimal, error) {
	r, _, err := numericBucket(rationalsOf(x))
	if err != nil {
		return longDecimal{}, err
	}
	return longDecimal{digits: r.Num()}, nil
}

// longVariance has the arguments of numericVariance.
func longVariance(x []longDecimal) (longDecimal, error) {
	count, sum, squares := x[0], x[1], x[2]
	freedom := count.plus(x[3].negated())
	if freedom.digits.Sign() <= 0 || count.digits.Sign() <= 0 {
		return longDecimal{}, nil
	}
	spread := squares.times(count).plus(sum.times(sum).negated())
	if spread.digits.Sign() <= 0 {
		return longDecimal{digits: new(big.Int)}, nil
	}
	return spread.over(count.times(freedom))
}

func longStddev(x []longDecimal) (longDecimal, error) {
	variance, err := longVariance(x)
	if err != nil || variance.digits == nil {
		return variance, err
	}
	return variance.root(variance.scale), nil
}

func longSqrt(x []longDecimal) (longDecimal, error) {
	if x[0].digits.Sign() < 0 {
		return x[0], negativeRoot()
	}
	weight, _ := x[0].leadingGroup()
	return x[0].root(inexactScale(significantDigits-2*weight-1, x[0])), nil
}

// bySeries refuses the operands and results for which f is not accurate.
func bySeries(f numericFunction) longFunction {
	return func(x []longDecimal) (longDecimal, error) {
		for _, operand := range x {
			if max(operand.length(), operand.scale) > maxSeriesOperand {
				return operand, tooLongForSeries("an argument", maxSeriesOperand)
			}
		}
		r, scale, err := f(rationalsOf(x))
		if err != nil {
			return longDecimal{}, err
		}
		y, _ := divided(r.Num(), r.Denom(), inexactScale(scale, x...), "round")
		if y.length() > maxSeriesResult {
			return y, tooLongForSeries("the result", maxSeriesResult)
		}
		return y, nil
	}
}

func tooLongForSeries(what string, most int) error {
	return problem.New(problem.OutOfRange, "%s of a numeric power or logarithm has more than %d digits", what, most).
		WithHint("round the arguments, or cast them to double precision")
}

// wideExp extends numericExp to the arguments that PostgreSQL accepts.
func wideExp(x []*big.Rat) (*big.Rat, int, error) {
	const halvings, limit = 6, 6000
	estimate, _ := x[0].Float64()
	if estimate <= -limit {
		return new(big.Rat), maxInexactScale, nil
	}
	r, _, err := numericExp([]*big.Rat{new(big.Rat).Quo(x[0], big.NewRat(1<<halvings, 1))})
	if err != nil {
		return nil, 0, err
	}
	power := newWide().SetRat(r)
	for range halvings {
		power.Mul(power, power)
	}
	return exactly(power), significantDigits - int(estimate*math.Log10E), nil
}

func longPower(x []longDecimal) (longDecimal, error) {
	base := x[0]
	n, whole := x[1].rounded(0, "trunc")
	if err := checkPower(base.digits.Sign(), x[1].digits.Sign(), whole); err != nil {
		return base, err
	}
	count := new(big.Int).Abs(n.digits)
	isShort := count.BitLen() <= 16 && count.Int64()*int64(max(base.length(), base.scale)) <= pgvalue.MaxLongDigits
	switch {
	case whole && isShort:
		a, b := new(big.Int).Exp(base.digits, count, nil), tenTo(base.scale*int(count.Int64()))
		if n.digits.Sign() < 0 {
			a, b = b, a
		}
		r, _ := divided(a, b, inexactScale(significantDigits, base), "round")
		return r, nil
	case base.digits.Sign() == 0:
		return longDecimal{new(big.Int), significantDigits}, nil
	case whole:
		x = []longDecimal{base, n} // the scale of the exponent does not count
	}
	return bySeries(powerBySeries)(x)
}

func powerBySeries(x []*big.Rat) (*big.Rat, int, error) {
	base, exponent := x[0], x[1]
	ln, _, _ := numericLn([]*big.Rat{new(big.Rat).Abs(base)}) // the argument is positive
	r, scale, err := wideExp([]*big.Rat{ln.Mul(ln, exponent)})
	if err != nil || !exponent.IsInt() {
		return r, scale, err
	}
	if base.Sign() < 0 && exponent.Num().Bit(0) == 1 {
		r.Neg(r)
	}
	return r, significantDigits, nil
}

// longColumn reads a value of a plain numeric with its own scale, or at least a given one. DuckDB passes its text.
func longColumn(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	x, err := longOperand(b, datum.StringOf(datum.JSONB, v[0].OwnText()), v[1].Int())
	if err != nil {
		return datum.Value{}, err
	}
	return x.value()
}

// longRound takes a scale and a mode of divided. The mode exact fails if it would lose digits.
func longRound(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	x, err := longOperand(b, v[0], 0)
	scale := boundedScale(v[1].Int())
	if err := cmp.Or(err, b.Spend(datum.Cost{Steps: stepsOfNumeric + int64(scale*scale)/8})); err != nil {
		return datum.Value{}, err
	}
	r, exact := x.rounded(scale, v[2].Str())
	if !exact && v[2].Str() == "exact" {
		return datum.Value{}, problem.New(problem.OutOfRange, "%s has more than the %d digits after the decimal point that are supported here",
			problem.Shorten(x.String()), scale).WithHint("round it")
	}
	return r.value()
}

// longFit returns the text for a cast to a DECIMAL. It takes its precision and scale, and a mode of divided.
// The mode odd serves comparisons, so it returns the limit of the type instead of an error.
func longFit(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	x, err := longOperand(b, v[0], 0)
	if err := cmp.Or(err, b.Spend(datum.Cost{Steps: stepsOfNumeric})); err != nil {
		return datum.Value{}, err
	}
	precision := int(min(max(v[1].Int(), 1), numeric.MaxPrecision))
	x, _ = x.rounded(int(min(max(v[2].Int(), 0), int64(precision))), v[3].Str())
	switch {
	case x.digits.CmpAbs(tenTo(precision)) < 0:
	case v[3].Str() == "odd":
		x.digits = new(big.Int).Mul(big.NewInt(int64(x.digits.Sign())), new(big.Int).Sub(tenTo(precision), big.NewInt(1)))
	default:
		return datum.Value{}, problem.New(problem.OutOfRange, "a numeric result has more than %d digits before the decimal point", precision-x.scale)
	}
	return datum.TextOf(x.String()), nil
}

// longText omits trailing zeros if its last argument is true.
func longText(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	text, err := pgvalue.LongNumeric(v[0])
	if v[1].Bool() {
		text = pgvalue.TrimScale(text)
	}
	return datum.TextOf(text), err
}

// An aggregate cannot add long numbers. It adds their parts instead, which pg_long_join combines with the
// greatest of their scales. Part 0 is the integer part, and each further one has the next decimal places.

// longScale fails if the parts up to some number do not have all digits.
func longScale(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	text, err := pgvalue.LongNumeric(v[0])
	_, fraction, _ := strings.Cut(text, ".")
	if most := LongPartDigits * boundedScale(v[1].Int()); len(strings.TrimRight(fraction, "0")) > most {
		err = problem.New(problem.OutOfRange, "a term of this sum has more than %d digits after the decimal point", most).WithHint("round it")
	}
	return datum.IntOf(datum.BigInt, int64(len(fraction))), err
}

func longPart(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	text, err := pgvalue.LongNumeric(v[0])
	if err != nil {
		return datum.Value{}, err
	}
	unsigned, negative := strings.CutPrefix(text, "-")
	part, fraction, _ := strings.Cut(unsigned, ".")
	if n := boundedScale(v[1].Int()); n > 0 {
		part = (fraction[min((n-1)*LongPartDigits, len(fraction)):] + strings.Repeat("0", LongPartDigits))[:LongPartDigits]
	}
	if negative {
		part = "-" + part
	}
	return pgvalue.ParseText(part, pgvalue.Builtin(pgvalue.Numeric), nil)
}

func longJoin(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	sum := longDecimal{digits: new(big.Int)}
	for i, part := range v[1:] {
		x, err := longOperand(b, part, 0)
		if err := cmp.Or(err, b.Spend(datum.Cost{Steps: stepsOfNumeric * int64(i+1)})); err != nil {
			return datum.Value{}, err
		}
		sum = sum.plus(longDecimal{x.digits, x.scale + i*LongPartDigits})
	}
	sum, _ = sum.rounded(boundedScale(v[0].Int()), "round") // only zeros are dropped
	return sum.value()
}

func longSum(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	sum, found := longDecimal{digits: new(big.Int)}, false
	for _, term := range v[0].List() {
		if term.IsNull() {
			continue
		}
		x, err := longOperand(b, term, 0)
		if err != nil {
			return datum.Value{}, err
		}
		sum, found = sum.plus(x), true
	}
	if !found {
		return datum.Value{}, nil
	}
	return sum.value()
}
