package builtin

import (
	"cmp"
	"math"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
)

func mathFunctions() []function {
	return []function{
		{call: "abs(number)", about: "the absolute value", gives: "the argument's type", example: "abs(-2.5)", bind: exactly(1, buildAbs)},
		{call: "sign(number)", about: "the sign of the number: -1, 0 or 1", example: "sign(-2.5)", bind: exactly(1, buildSign)},
		{
			call: "round(number [, digits])", about: "the number rounded to `digits` decimal places, or to tens if `digits` is -1; ties are rounded away from zero",
			gives: "the argument's type", example: "round(2.345, 2)", bind: buildRound,
		},
		{call: "trunc(number [, digits])", about: "the number truncated toward zero to `digits` decimal places, or to tens if `digits` is -1", gives: "the argument's type", example: "trunc(-2.7)", bind: buildRound},
		{call: "floor(number)", about: "the number rounded down to an integer", gives: "the argument's type", example: "floor(-2.5)", bind: exactly(1, buildWhole)},
		{
			call: "ceil(number)", aliases: "ceiling", about: "the number rounded up to an integer", gives: "the argument's type", example: "ceil(2.1)",
			bind: exactly(1, buildWhole),
		},
		{
			call: "mod(a, b)", about: "the remainder of the division, or NULL if `b` is 0; equivalent to `%`", gives: "the type of `a % b`", example: "mod(7, 3)",
			bind: exactly(2, func(c *operand.Builder, _ string, xs []operand.Operand) (operand.Operand, error) {
				return arithmetic(c, "%", xs[0], xs[1])
			}),
		},
		{call: "sqrt(number)", about: "the square root; a negative number is an error", example: "sqrt(2)", bind: squareRoot},
		{
			call: "xor(a, b)", about: "the bitwise exclusive OR of two integers", gives: "the wider argument's type", example: "xor(6, 3)",
			bind: exactly(2, func(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
				return bitwise(c, name, xs[0], xs[1])
			}),
		},
		{call: "isnan(number)", about: "whether the number is NaN", example: "isnan('nan'::DOUBLE)", bind: exactly(1, buildFinite)},
		{call: "isinf(value)", about: "whether a number, date or timestamp is infinite", example: "isinf('infinity'::DATE)", bind: exactly(1, buildFinite)},
		{call: "isfinite(value)", about: "whether the value is neither infinite nor NaN", example: "isfinite(1.5::DOUBLE)", bind: exactly(1, buildFinite)},
	}
}

// squareRoot binds sqrt, which fails for a negative number as it does in a SELECT. In expressions
// that earlier releases have stored it is NaN.
func squareRoot(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	refuses := !c.PlainCasts
	c.Marks.Casts = true
	return strict(datum.TypeOfKind(datum.Double), func(v operand.Arguments) (datum.Value, error) {
		if refuses && v[0].RawFloat() < 0 {
			return datum.Value{}, problem.New(problem.OutOfRange, "there is no square root of a negative number")
		}
		return datum.FloatOf(datum.Double, math.Sqrt(v[0].RawFloat())), nil
	}, datum.Double)(c, name, xs)
}

// numericArgument chooses the overload for the first argument and casts the argument to it. A
// Decimal keeps its type.
func numericArgument(c *operand.Builder, name string, xs []operand.Operand, kinds []datum.Kind) (operand.Operand, error) {
	k, ok := unaryKind(xs[0], kinds)
	switch {
	case !ok:
		return operand.Operand{}, wrongArguments(name, xs)
	case !k.IsNumeric():
		return operand.Operand{}, funckind.SelectOnlyError(name + " of " + xs[0].Type.String())
	case k == datum.Decimal:
		return xs[0], nil
	}
	return c.CastTo(xs[0], datum.TypeOfKind(k))
}

func buildAbs(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	kinds := numericKinds()
	x, err := numericArgument(c, name, xs, kinds[:])
	if err != nil {
		return operand.Operand{}, err
	}
	if null, ok := nullNumber(x); ok {
		return null, nil
	}
	t := x.Type
	low, _ := datum.IntRange(t.Kind)
	return operand.Strict1(x, t, func(v datum.Value) (datum.Value, error) {
		switch {
		case t.Kind.IsFloat():
			return datum.FloatOf(t.Kind, math.Abs(v.RawFloat())), nil
		case t.Kind == datum.Decimal || t.Kind == datum.HugeInt:
			if v.IsNegative() {
				v = v.Negated()
			}
			return v, nil
		case v.RawInt() == low:
			return datum.Value{}, problem.New(problem.OutOfRange, "abs(%s) is out of the range of %s", v, t)
		case v.RawInt() < 0:
			v = datum.RawIntOf(v.Kind(), -v.RawInt())
		}
		return v, nil
	}), nil
}

func buildSign(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	var buf [13]datum.Kind
	kinds := buf[:0]
	for _, k := range numericKinds() {
		if k != datum.Decimal {
			kinds = append(kinds, k)
		}
	}
	x, err := numericArgument(c, name, xs, kinds)
	if err != nil {
		return operand.Operand{}, err
	}
	if null, ok := nullArgument(datum.TypeOfKind(datum.TinyInt), x); ok {
		return null, nil
	}
	return operand.Strict1(x, datum.TypeOfKind(datum.TinyInt), func(v datum.Value) (datum.Value, error) {
		switch {
		case !v.Kind().IsFloat() && v.Kind() != datum.HugeInt:
			return datum.IntOf(datum.TinyInt, int64(cmp.Compare(v.RawInt(), 0))), nil
		case v.Kind() == datum.HugeInt:
			return datum.IntOf(datum.TinyInt, int64(v.Unscaled().Cmp(numeric.Int128{}))), nil
		case v.RawFloat() != v.RawFloat():
			return datum.IntOf(datum.TinyInt, 0), nil
		}
		return datum.IntOf(datum.TinyInt, int64(datum.CompareFloat(v.RawFloat(), 0))), nil
	}), nil
}

// buildWhole binds floor and ceil.
func buildWhole(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	x, err := numericArgument(c, name, xs, []datum.Kind{datum.Real, datum.Double, datum.Decimal})
	if err != nil {
		return operand.Operand{}, err
	}
	if null, ok := nullNumber(x); ok {
		return null, nil
	}
	up := name != "floor"
	if x.Type.Kind == datum.Decimal {
		return operand.Strict1(x, datum.DecimalType(x.Type.Precision, 0), func(v datum.Value) (datum.Value, error) {
			return datum.ScaledOf(wholeDecimal(v, up), 0), nil
		}), nil
	}
	k := x.Type.Kind
	return operand.Strict1(x, x.Type, func(v datum.Value) (datum.Value, error) {
		if up {
			return datum.FloatOf(k, math.Ceil(v.RawFloat())), nil
		}
		return datum.FloatOf(k, math.Floor(v.RawFloat())), nil
	}), nil
}

func wholeDecimal(v datum.Value, up bool) numeric.Int128 {
	quo, rem := v.Unscaled().QuoRem(numeric.Pow10(int(v.Scale())))
	switch {
	case rem.IsZero() && !v.IsLong():
	case up && !v.IsNegative():
		quo, _ = quo.Add(numeric.Int128{Lo: 1})
	case !up && v.IsNegative():
		quo, _ = quo.Sub(numeric.Int128{Lo: 1})
	}
	return quo
}

// buildRound binds round and trunc, with or without a number of digits after the point.
func buildRound(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	if len(xs) == 0 || len(xs) > 2 {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	var buf [13]datum.Kind
	kinds := buf[:0]
	for _, k := range numericKinds() {
		if name == "trunc" || k < datum.UTinyInt {
			kinds = append(kinds, k)
		}
	}
	x, err := numericArgument(c, name, xs, kinds)
	if err != nil {
		return operand.Operand{}, err
	}
	if null, ok := nullNumber(x); ok {
		return null, nil
	}
	half := name == "round"
	if len(xs) == 1 {
		return roundWhole(x, half), nil
	}
	if typing.ImplicitCost(xs[1].Static(), datum.Integer) < 0 {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	digits, err := c.CastTo(xs[1], datum.TypeOfKind(datum.Integer))
	if err != nil {
		return operand.Operand{}, err
	}
	if null, ok := nullArgument(x.Type, digits); ok && x.Type.Kind != datum.Decimal {
		return null, nil
	}
	switch {
	case x.Type.Kind == datum.Decimal:
		return roundDecimal(name, x, digits, half)
	case x.Type.Kind.IsFloat():
		k := x.Type.Kind
		return operand.Strict2(x, digits, x.Type, func(v, n datum.Value) (datum.Value, error) {
			return datum.FloatOf(k, roundFloat(v.RawFloat(), n.Int(), half)), nil
		}), nil
	}
	return operand.Strict2(x, digits, x.Type, func(v, n datum.Value) (datum.Value, error) { return roundInteger(v, n.Int(), half) }), nil
}

func roundWhole(x operand.Operand, half bool) operand.Operand {
	switch k := x.Type.Kind; {
	case k == datum.Decimal:
		scale := x.Type.Scale
		return operand.Strict1(x, datum.DecimalType(x.Type.Precision, 0), func(v datum.Value) (datum.Value, error) {
			return datum.ScaledOf(dropDigits(v.Unscaled(), int(scale), half), 0), nil
		})
	case k.IsFloat():
		return operand.Strict1(x, x.Type, func(v datum.Value) (datum.Value, error) {
			if half {
				return datum.FloatOf(k, math.Round(v.RawFloat())), nil
			}
			return datum.FloatOf(k, math.Trunc(v.RawFloat())), nil
		})
	}
	x.Literal = false
	return x
}

// dropDigits divides by 10^n. It rounds half away from zero if half is set, else toward zero.
func dropDigits(u numeric.Int128, n int, half bool) numeric.Int128 {
	if half {
		r, _ := numeric.Rescale(u, uint8(n), 0)
		return r
	}
	quo, _ := u.QuoRem(numeric.Pow10(n))
	return quo
}

// roundDecimal rounds a decimal. As in DuckDB the number of digits must be constant, because it
// decides the type of the result.
func roundDecimal(name string, x, digits operand.Operand, half bool) (operand.Operand, error) {
	if !digits.Constant || digits.Value.IsNull() {
		return operand.Operand{}, funckind.SelectOnlyError(name + " of a DECIMAL to digits that are not constant")
	}
	n := digits.Value.Int()
	p, s := x.Type.Precision, x.Type.Scale
	if n >= int64(s) && x.Type.MayHaveDigits() {
		return operand.Strict1(x, x.Type, func(v datum.Value) (datum.Value, error) {
			if !v.IsLong() {
				return v, nil
			}
			return v.Exact().Rounded(int(n), half).In(x.Type)
		}), nil
	}
	if n >= int64(s) {
		x.Literal = false
		return x, nil
	}
	if n >= 0 {
		return operand.Strict1(x, datum.DecimalType(p, uint8(n)), func(v datum.Value) (datum.Value, error) {
			return datum.ScaledOf(dropDigits(v.Unscaled(), int(s)-int(n), half), uint8(n)), nil
		}), nil
	}
	t := datum.DecimalType(p, 0)
	if n <= -int64(p-s) {
		return operand.Fold1(x, t, func(datum.Value) (datum.Value, error) { return datum.ScaledOf(numeric.Int128{}, 0), nil }), nil
	}
	return operand.Strict1(x, t, func(v datum.Value) (datum.Value, error) {
		r, _ := dropDigits(v.Unscaled(), int(s)-int(n), half).Mul(numeric.Pow10(int(-n)))
		return datum.ScaledOf(r, 0), nil
	}), nil
}

// roundFloat rounds in double precision, for a REAL too.
func roundFloat(f float64, digits int64, half bool) float64 {
	whole := math.Trunc
	if half {
		whole = math.Round
	}
	if digits < 0 {
		m := tenTo(-digits)
		r := whole(f/m) * m
		if math.IsInf(r, 0) || r != r {
			if half && f-f == 0 { // finite
				return 0
			}
			return f
		}
		return r
	}
	m := tenTo(digits)
	p := float64(f * m) // the conversion prevents a fused subtraction
	if rest := math.FMA(f, m, -p); half && math.Abs(p-math.Trunc(p)) == 0.5 && rest*p < 0 {
		whole = math.Trunc // the product was rounded up to the half: 112.445 is a little less
	}
	r := whole(p) / m
	if math.IsInf(r, 0) || r != r {
		return f
	}
	return r
}

func tenTo(n int64) float64 {
	f, _ := strconv.ParseFloat("1e"+strconv.FormatInt(n, 10), 64)
	return f
}

// roundInteger rounds to a power of ten if digits is negative. Otherwise it returns v.
func roundInteger(v datum.Value, digits int64, half bool) (datum.Value, error) {
	if digits >= 0 {
		return v, nil
	}
	u, cached := numeric.Int128Of(v.RawInt()), int64(19)
	if v.Kind() == datum.HugeInt {
		u, cached = v.Unscaled(), 39
	}
	if digits <= -cached {
		u = numeric.Int128{}
	} else {
		u, _ = dropDigits(u, int(-digits), half).Mul(numeric.Pow10(int(-digits)))
	}
	if v.Kind() == datum.HugeInt {
		return datum.HugeOf(u), nil
	}
	i, ok := u.Int64()
	if low, high := datum.IntRange(v.Kind()); !ok || i < low || i > high {
		return datum.Value{}, problem.New(problem.OutOfRange, "%s rounded is out of the range of %s", v, v.Kind())
	}
	return datum.IntOf(v.Kind(), i), nil
}

// buildFinite binds isnan, isinf and isfinite for floats, dates and timestamps.
func buildFinite(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	kinds := []datum.Kind{datum.Real, datum.Double, datum.Date, datum.Timestamp, datum.TimestampTZ}
	if name == "isnan" {
		kinds = kinds[:2]
	}
	k, ok := unaryKind(xs[0], kinds)
	if !ok {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	x, err := c.CastTo(xs[0], datum.TypeOfKind(k))
	if err != nil {
		return operand.Operand{}, err
	}
	if null, ok := nullArgument(datum.TypeOfKind(datum.Bool), x); ok {
		return null, nil
	}
	return operand.Strict1(x, datum.TypeOfKind(datum.Bool), func(v datum.Value) (datum.Value, error) {
		var nan, inf bool
		switch {
		case k.IsFloat():
			nan, inf = math.IsNaN(v.RawFloat()), math.IsInf(v.RawFloat(), 0)
		case k == datum.Date:
			inf = !calendar.FiniteDate(v.Int())
		default:
			inf = !calendar.FiniteTimestamp(v.Int())
		}
		switch name {
		case "isnan":
			return datum.BoolOf(nan), nil
		case "isinf":
			return datum.BoolOf(inf), nil
		}
		return datum.BoolOf(!nan && !inf), nil
	}), nil
}
