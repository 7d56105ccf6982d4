package expr

import (
	"math"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
)

func mathFunctions() []function {
	return []function{
		{call: "abs(number)", about: "the absolute value", gives: "the argument's type", example: "abs(-2.5)", bind: exactly(1, (*compiler).abs)},
		{call: "sign(number)", about: "the sign of the number: -1, 0 or 1", example: "sign(-2.5)", bind: exactly(1, (*compiler).sign)},
		{
			call: "round(number [, digits])", about: "the number rounded to `digits` decimal places, or to tens if `digits` is -1; ties are rounded away from zero",
			gives: "the argument's type", example: "round(2.345, 2)", bind: (*compiler).round,
		},
		{call: "trunc(number [, digits])", about: "the number truncated toward zero to `digits` decimal places, or to tens if `digits` is -1", gives: "the argument's type", example: "trunc(-2.7)", bind: (*compiler).round},
		{call: "floor(number)", about: "the number rounded down to an integer", gives: "the argument's type", example: "floor(-2.5)", bind: exactly(1, (*compiler).whole)},
		{
			call: "ceil(number)", aliases: "ceiling", about: "the number rounded up to an integer", gives: "the argument's type", example: "ceil(2.1)",
			bind: exactly(1, (*compiler).whole),
		},
		{
			call: "mod(a, b)", about: "the remainder of the division, or NULL if `b` is 0; equivalent to `%`", gives: "the type of `a % b`", example: "mod(7, 3)",
			bind: exactly(2, func(c *compiler, _ string, xs []operand) (operand, error) { return c.arithmetic("%", xs[0], xs[1]) }),
		},
		{call: "sqrt(number)", about: "the square root; a negative number is an error", example: "sqrt(2)", bind: (*compiler).squareRoot},
		{
			call: "xor(a, b)", about: "the bitwise exclusive OR of two integers", gives: "the wider argument's type", example: "xor(6, 3)",
			bind: exactly(2, func(c *compiler, name string, xs []operand) (operand, error) { return c.bitwise(name, xs[0], xs[1]) }),
		},
		{call: "isnan(number)", about: "whether the number is NaN", example: "isnan('nan'::DOUBLE)", bind: exactly(1, (*compiler).finite)},
		{call: "isinf(value)", about: "whether a number, date or timestamp is infinite", example: "isinf('infinity'::DATE)", bind: exactly(1, (*compiler).finite)},
		{call: "isfinite(value)", about: "whether the value is neither infinite nor NaN", example: "isfinite(1.5::DOUBLE)", bind: exactly(1, (*compiler).finite)},
	}
}

// squareRoot binds sqrt, which fails for a negative number as it does in a SELECT. In expressions
// that earlier releases have stored it is NaN.
func (c *compiler) squareRoot(name string, xs []operand) (operand, error) {
	refuses := !c.plainCasts
	c.marks.casts = true
	return strict(typeOf(Double), func(v arguments) (Value, error) {
		if refuses && v[0].float() < 0 {
			return Value{}, problem.New(problem.OutOfRange, "there is no square root of a negative number")
		}
		return FloatOf(Double, math.Sqrt(v[0].float())), nil
	}, Double)(c, name, xs)
}

// numericArgument chooses the overload for the first argument and casts the argument to it. A
// Decimal keeps its type.
func (c *compiler) numericArgument(name string, xs []operand, kinds []Kind) (operand, error) {
	k, ok := unaryKind(xs[0], kinds)
	switch {
	case !ok:
		return operand{}, wrongArguments(name, xs)
	case !isNumeric(k):
		return operand{}, selectOnlyError(name + " of " + xs[0].typ.String())
	case k == Decimal:
		return xs[0], nil
	}
	return c.castTo(xs[0], typeOf(k))
}

func (c *compiler) abs(name string, xs []operand) (operand, error) {
	kinds := numericKinds()
	x, err := c.numericArgument(name, xs, kinds[:])
	if err != nil {
		return operand{}, err
	}
	if null, ok := nullNumber(x); ok {
		return null, nil
	}
	t := x.typ
	low, _ := intRange(t.Kind)
	return strict1(x, t, func(v Value) (Value, error) {
		switch {
		case isFloat(t.Kind):
			return FloatOf(t.Kind, math.Abs(v.float())), nil
		case t.Kind == Decimal || t.Kind == hugeInt:
			if u := v.int128(); u.negative() {
				n := u.neg()
				v.hi, v.lo = uint64(n.hi), n.lo
			}
			return v, nil
		case int64(v.lo) == low:
			return Value{}, problem.New(problem.OutOfRange, "abs(%s) is out of the range of %s", v, t)
		case int64(v.lo) < 0:
			v.lo = -v.lo
		}
		return v, nil
	}), nil
}

func (c *compiler) sign(name string, xs []operand) (operand, error) {
	var buf [13]Kind
	kinds := buf[:0]
	for _, k := range numericKinds() {
		if k != Decimal {
			kinds = append(kinds, k)
		}
	}
	x, err := c.numericArgument(name, xs, kinds)
	if err != nil {
		return operand{}, err
	}
	if null, ok := nullArgument(typeOf(tinyInt), x); ok {
		return null, nil
	}
	return strict1(x, typeOf(tinyInt), func(v Value) (Value, error) {
		switch {
		case !isFloat(v.kind) && v.kind != hugeInt:
			return IntOf(tinyInt, int64(compareInt(int64(v.lo), 0))), nil
		case v.kind == hugeInt:
			return IntOf(tinyInt, int64(v.int128().cmp(int128{}))), nil
		case v.float() != v.float():
			return IntOf(tinyInt, 0), nil
		}
		return IntOf(tinyInt, int64(compareFloat(v.float(), 0))), nil
	}), nil
}

// whole binds floor and ceil.
func (c *compiler) whole(name string, xs []operand) (operand, error) {
	x, err := c.numericArgument(name, xs, []Kind{Real, Double, Decimal})
	if err != nil {
		return operand{}, err
	}
	if null, ok := nullNumber(x); ok {
		return null, nil
	}
	up := name != "floor"
	if x.typ.Kind == Decimal {
		scale := x.typ.Scale
		return strict1(x, decimalType(x.typ.Precision, 0), func(v Value) (Value, error) {
			return decimalOf(wholeDecimal(v.int128(), scale, up), 0), nil
		}), nil
	}
	k := x.typ.Kind
	return strict1(x, x.typ, func(v Value) (Value, error) {
		if up {
			return FloatOf(k, math.Ceil(v.float())), nil
		}
		return FloatOf(k, math.Floor(v.float())), nil
	}), nil
}

func wholeDecimal(u int128, scale uint8, up bool) int128 {
	quo, rem := u.quoRem(pow10(int(scale)))
	switch {
	case rem.isZero():
	case up && !u.negative():
		quo, _ = quo.add(int128{lo: 1})
	case !up && u.negative():
		quo, _ = quo.sub(int128{lo: 1})
	}
	return quo
}

// round binds round and trunc, with or without a number of digits after the point.
func (c *compiler) round(name string, xs []operand) (operand, error) {
	if len(xs) == 0 || len(xs) > 2 {
		return operand{}, wrongArguments(name, xs)
	}
	var buf [13]Kind
	kinds := buf[:0]
	for _, k := range numericKinds() {
		if name == "trunc" || k < utinyInt {
			kinds = append(kinds, k)
		}
	}
	x, err := c.numericArgument(name, xs, kinds)
	if err != nil {
		return operand{}, err
	}
	if null, ok := nullNumber(x); ok {
		return null, nil
	}
	half := name == "round"
	if len(xs) == 1 {
		return roundWhole(x, half), nil
	}
	if implicitCost(xs[1].static(), Integer) < 0 {
		return operand{}, wrongArguments(name, xs)
	}
	digits, err := c.castTo(xs[1], typeOf(Integer))
	if err != nil {
		return operand{}, err
	}
	if null, ok := nullArgument(x.typ, digits); ok && x.typ.Kind != Decimal {
		return null, nil
	}
	switch {
	case x.typ.Kind == Decimal:
		return roundDecimal(name, x, digits, half)
	case isFloat(x.typ.Kind):
		k := x.typ.Kind
		return strict2(x, digits, x.typ, func(v, n Value) (Value, error) {
			return FloatOf(k, roundFloat(v.float(), n.Int(), half)), nil
		}), nil
	}
	return strict2(x, digits, x.typ, func(v, n Value) (Value, error) { return roundInteger(v, n.Int(), half) }), nil
}

func roundWhole(x operand, half bool) operand {
	switch k := x.typ.Kind; {
	case k == Decimal:
		scale := x.typ.Scale
		return strict1(x, decimalType(x.typ.Precision, 0), func(v Value) (Value, error) {
			return decimalOf(dropDigits(v.int128(), int(scale), half), 0), nil
		})
	case isFloat(k):
		return strict1(x, x.typ, func(v Value) (Value, error) {
			if half {
				return FloatOf(k, math.Round(v.float())), nil
			}
			return FloatOf(k, math.Trunc(v.float())), nil
		})
	}
	x.literal = false
	return x
}

// dropDigits divides by 10^n. It rounds half away from zero if half is set, else toward zero.
func dropDigits(u int128, n int, half bool) int128 {
	if half {
		r, _ := rescale(u, uint8(n), 0)
		return r
	}
	quo, _ := u.quoRem(pow10(n))
	return quo
}

// roundDecimal rounds a decimal. As in DuckDB the number of digits must be constant, because it
// decides the type of the result.
func roundDecimal(name string, x, digits operand, half bool) (operand, error) {
	if !digits.constant || digits.val.kind == Null {
		return operand{}, selectOnlyError(name + " of a DECIMAL to digits that are not constant")
	}
	n := digits.val.Int()
	p, s := x.typ.Precision, x.typ.Scale
	if n >= int64(s) {
		x.literal = false
		return x, nil
	}
	if n >= 0 {
		return strict1(x, decimalType(p, uint8(n)), func(v Value) (Value, error) {
			return decimalOf(dropDigits(v.int128(), int(s)-int(n), half), uint8(n)), nil
		}), nil
	}
	t := decimalType(p, 0)
	if n <= -int64(p-s) {
		return fold1(x, t, func(Value) (Value, error) { return decimalOf(int128{}, 0), nil }), nil
	}
	return strict1(x, t, func(v Value) (Value, error) {
		r, _ := dropDigits(v.int128(), int(s)-int(n), half).mul(pow10(int(-n)))
		return decimalOf(r, 0), nil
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
	p := f * m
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
func roundInteger(v Value, digits int64, half bool) (Value, error) {
	if digits >= 0 {
		return v, nil
	}
	u, cached := int128Of(int64(v.lo)), int64(19)
	if v.kind == hugeInt {
		u, cached = v.int128(), 39
	}
	if digits <= -cached {
		u = int128{}
	} else {
		u, _ = dropDigits(u, int(-digits), half).mul(pow10(int(-digits)))
	}
	if v.kind == hugeInt {
		return hugeOf(u), nil
	}
	i, ok := u.int64()
	if low, high := intRange(v.kind); !ok || i < low || i > high {
		return Value{}, problem.New(problem.OutOfRange, "%s rounded is out of the range of %s", v, v.kind)
	}
	return IntOf(v.kind, i), nil
}

// finite binds isnan, isinf and isfinite for floats, dates and timestamps.
func (c *compiler) finite(name string, xs []operand) (operand, error) {
	kinds := []Kind{Real, Double, Date, Timestamp, TimestampTZ}
	if name == "isnan" {
		kinds = kinds[:2]
	}
	k, ok := unaryKind(xs[0], kinds)
	if !ok {
		return operand{}, wrongArguments(name, xs)
	}
	x, err := c.castTo(xs[0], typeOf(k))
	if err != nil {
		return operand{}, err
	}
	if null, ok := nullArgument(typeOf(Bool), x); ok {
		return null, nil
	}
	return strict1(x, typeOf(Bool), func(v Value) (Value, error) {
		var nan, inf bool
		switch {
		case isFloat(k):
			nan, inf = math.IsNaN(v.float()), math.IsInf(v.float(), 0)
		case k == Date:
			inf = !finiteDate(v.Int())
		default:
			inf = !finiteTimestamp(v.Int())
		}
		switch name {
		case "isnan":
			return BoolOf(nan), nil
		case "isinf":
			return BoolOf(inf), nil
		}
		return BoolOf(!nan && !inf), nil
	}), nil
}
