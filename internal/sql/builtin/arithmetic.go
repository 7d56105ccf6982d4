package builtin

import (
	"math"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
)

// numericKinds returns the kinds that arithmetic has overloads for in DuckDB. Some of them no value
// here has, but they affect which overload is chosen.
func numericKinds() [13]datum.Kind {
	return [...]datum.Kind{
		datum.TinyInt, datum.SmallInt, datum.Integer, datum.BigInt, datum.HugeInt, datum.Real, datum.Double, datum.Decimal,
		datum.UTinyInt, datum.USmallInt, datum.UInteger, datum.UBigInt, datum.UHugeInt,
	}
}

// overloads appends the signatures of a binary operator to buf.
func overloads(op string, buf []typing.Signature) []typing.Signature {
	if op == "/" {
		return append(buf, typing.Signature{A: datum.Real, B: datum.Real}, typing.Signature{A: datum.Double, B: datum.Double}, typing.Signature{A: datum.Interval, B: datum.Double})
	}
	for _, k := range numericKinds() {
		if k != datum.Decimal || op != "//" {
			buf = append(buf, typing.Signature{A: k, B: k})
		}
	}
	switch op {
	case "+":
		buf = append(buf, typing.Signature{A: datum.Date, B: datum.Integer}, typing.Signature{A: datum.Integer, B: datum.Date}, typing.Signature{A: datum.Interval, B: datum.Interval},
			typing.Signature{A: datum.Date, B: datum.Interval}, typing.Signature{A: datum.Interval, B: datum.Date}, typing.Signature{A: datum.Time, B: datum.Interval}, typing.Signature{A: datum.Interval, B: datum.Time},
			typing.Signature{A: datum.Timestamp, B: datum.Interval}, typing.Signature{A: datum.Interval, B: datum.Timestamp}, typing.Signature{A: datum.TimeTZ, B: datum.Interval},
			typing.Signature{A: datum.Interval, B: datum.TimeTZ}, typing.Signature{A: datum.Time, B: datum.Date}, typing.Signature{A: datum.Date, B: datum.Time}, typing.Signature{A: datum.TimeTZ, B: datum.Date},
			typing.Signature{A: datum.Date, B: datum.TimeTZ}, typing.Signature{A: datum.AnyList, B: datum.AnyList}, typing.Signature{A: datum.BigNum, B: datum.BigNum},
			typing.Signature{A: datum.TimestampTZ, B: datum.Interval}, typing.Signature{A: datum.Interval, B: datum.TimestampTZ})
	case "-":
		buf = append(buf, typing.Signature{A: datum.BigNum, B: datum.BigNum}, typing.Signature{A: datum.Date, B: datum.Date}, typing.Signature{A: datum.Date, B: datum.Integer},
			typing.Signature{A: datum.Timestamp, B: datum.Timestamp}, typing.Signature{A: datum.Interval, B: datum.Interval}, typing.Signature{A: datum.Date, B: datum.Interval},
			typing.Signature{A: datum.Time, B: datum.Interval}, typing.Signature{A: datum.Timestamp, B: datum.Interval}, typing.Signature{A: datum.TimeTZ, B: datum.Interval},
			typing.Signature{A: datum.TimestampTZ, B: datum.Interval}, typing.Signature{A: datum.TimestampTZ, B: datum.TimestampTZ})
	case "*":
		buf = append(buf, typing.Signature{A: datum.Interval, B: datum.Double}, typing.Signature{A: datum.Double, B: datum.Interval}, typing.Signature{A: datum.BigInt, B: datum.Interval},
			typing.Signature{A: datum.Interval, B: datum.BigInt})
	}
	return buf
}

func arithmetic(c *operand.Builder, op string, a, b operand.Operand) (operand.Operand, error) {
	var buf [40]typing.Signature
	s, ok := typing.ChooseOverload(a.Static(), b.Static(), overloads(op, buf[:0]))
	if !ok {
		return operand.Operand{}, problem.New(problem.TypeMismatch, "no operator %s for %s and %s", op, a.Type, b.Type).
			WithHint("add an explicit cast")
	}
	switch {
	case s.A == s.B && s.A == datum.Decimal:
		return decimalArithmetic(c, op, a, b)
	case s.A == s.B && s.A.IsNumeric():
		return numericArithmetic(c, op, a, b, s.A)
	case s == typing.Signature{A: datum.Date, B: datum.Integer}, s == typing.Signature{A: datum.Integer, B: datum.Date}, s == typing.Signature{A: datum.Date, B: datum.Date}:
		return dateArithmetic(c, op, a, b, s)
	case (s.A == datum.Interval) != (s.B == datum.Interval) && (op == "+" || op == "-") && s.A != datum.TimeTZ && s.B != datum.TimeTZ:
		return intervalArithmetic(c, op, a, b, s)
	}
	if fn := intervalOperation(op, s); fn != nil {
		return strict(datum.TypeOfKind(datum.Interval), func(v operand.Arguments) (datum.Value, error) { return fn(v[0], v[1]) }, s.A, s.B)(c, op, []operand.Operand{a, b})
	}
	return operand.Operand{}, funckind.SelectOnlyError(a.Type.String() + " " + op + " " + b.Type.String())
}

// nullArgument returns NULL if DuckDB replaces a call with these arguments by NULL, because one of
// them is a constant NULL. t is the type of the result. If the arguments decide on that type, t is
// the type of NULL, and only a NULL without a type counts.
func nullArgument(t datum.Type, xs ...operand.Operand) (operand.Operand, bool) {
	for _, x := range xs {
		if x.Type.Kind == datum.Null || t.Kind != datum.Null && x.Constant && x.Value.IsNull() && !x.Partial {
			null := operand.ConstantOf(datum.Value{}, t)
			null.Literal = t.Kind == datum.Text // a text constant adapts, even if NULL
			return null, true
		}
	}
	return operand.Operand{}, false
}

// nullNumber is nullArgument for a function of one number whose result has the same type, or for a
// DECIMAL another DECIMAL type.
func nullNumber(x operand.Operand) (operand.Operand, bool) {
	if x.Type.Kind == datum.Decimal {
		return nullArgument(datum.Type{}, x)
	}
	return nullArgument(x.Type, x)
}

func numericArithmetic(c *operand.Builder, op string, a, b operand.Operand, k datum.Kind) (operand.Operand, error) {
	t := datum.TypeOfKind(k)
	if x, ok := nullArgument(t, a, b); ok {
		return x, nil
	}
	a, b, err := castPair(c, a, b, t, t)
	if err != nil {
		return operand.Operand{}, err
	}
	switch {
	case k.IsFloat():
		return operand.Strict2(a, b, t, floatOperation(op, k)), nil
	case k == datum.HugeInt:
		return operand.Strict2(a, b, t, hugeOperation(op)), nil
	}
	return operand.Strict2(a, b, t, integerOperation(op, k)), nil
}

func overflow(op string, a, b datum.Value, t datum.Type) error {
	return problem.New(problem.OutOfRange, "%s %s %s is out of the range of %s", a, op, b, t)
}

func integerOperation(op string, k datum.Kind) func(a, b datum.Value) (datum.Value, error) {
	low, high := datum.IntRange(k)
	var compute func(a, b int64) (int64, bool)
	switch op {
	case "+":
		compute = numeric.Add
	case "-":
		compute = numeric.Sub
	case "*":
		compute = numeric.Mul
	default:
		return integerDivision(op, k, low)
	}
	return func(a, b datum.Value) (datum.Value, error) {
		r, ok := compute(a.RawInt(), b.RawInt())
		if !ok || r < low || r > high {
			return datum.Value{}, overflow(op, a, b, datum.TypeOfKind(k))
		}
		return datum.RawIntOf(k, r), nil
	}
}

// integerDivision returns the operation // or %. Division by zero is NULL, and the least value //
// -1 is out of range.
func integerDivision(op string, k datum.Kind, low int64) func(a, b datum.Value) (datum.Value, error) {
	return func(a, b datum.Value) (datum.Value, error) {
		x, y := a.RawInt(), b.RawInt()
		switch {
		case y == 0:
			return datum.Value{}, nil
		case op == "%":
			return datum.RawIntOf(k, x%y), nil
		case y == -1 && x == low:
			return datum.Value{}, overflow(op, a, b, datum.TypeOfKind(k))
		}
		return datum.RawIntOf(k, x/y), nil
	}
}

func floatOperation(op string, k datum.Kind) func(a, b datum.Value) (datum.Value, error) {
	compute := func(a, b float64) float64 { return a + b }
	switch op {
	case "-":
		compute = func(a, b float64) float64 { return a - b }
	case "*":
		compute = func(a, b float64) float64 { return a * b }
	case "/":
		compute = func(a, b float64) float64 { return a / b }
	case "%":
		compute = math.Mod
	case "//":
		return func(a, b datum.Value) (datum.Value, error) {
			if b.RawFloat() == 0 {
				return datum.Value{}, nil
			}
			return datum.FloatOf(k, a.RawFloat()/b.RawFloat()), nil
		}
	}
	// Double arithmetic on float32 operands, rounded once, equals float32 arithmetic.
	return func(a, b datum.Value) (datum.Value, error) {
		return datum.FloatOf(k, compute(a.RawFloat(), b.RawFloat())), nil
	}
}

func hugeOperation(op string) func(a, b datum.Value) (datum.Value, error) {
	return func(a, b datum.Value) (datum.Value, error) {
		x, y := a.Unscaled(), b.Unscaled()
		var r numeric.Int128
		var ok bool
		switch op {
		case "+":
			r, ok = x.Add(y)
		case "-":
			r, ok = x.Sub(y)
		case "*":
			r, ok = x.Mul(y)
		default:
			if y.IsZero() {
				return datum.Value{}, nil
			}
			var rem numeric.Int128
			r, rem = x.QuoRem(y)
			ok = x != numeric.MinInt128() || y != numeric.Int128Of(-1)
			if op == "%" {
				r = rem
			}
		}
		if !ok {
			return datum.Value{}, overflow(op, a, b, datum.TypeOfKind(datum.HugeInt))
		}
		return datum.HugeOf(r), nil
	}
}

// dateArithmetic adds days to a date, or subtracts days or another date from it.
func dateArithmetic(c *operand.Builder, op string, a, b operand.Operand, s typing.Signature) (operand.Operand, error) {
	t := datum.TypeOfKind(datum.Date)
	if s.A == datum.Date && s.B == datum.Date {
		t = datum.TypeOfKind(datum.BigInt)
	}
	if x, ok := nullArgument(t, a, b); ok {
		return x, nil
	}
	a, b, err := castPair(c, a, b, datum.TypeOfKind(s.A), datum.TypeOfKind(s.B))
	if err != nil {
		return operand.Operand{}, err
	}
	if s.A == datum.Integer {
		a, b = b, a
	}
	return operand.Strict2(a, b, t, dateOperation(op, t)), nil
}

func dateOperation(op string, t datum.Type) func(a, b datum.Value) (datum.Value, error) {
	return func(a, b datum.Value) (datum.Value, error) {
		x, y := a.RawInt(), b.RawInt()
		if t.Kind == datum.BigInt {
			return datum.IntOf(datum.BigInt, x-y), nil
		}
		if !calendar.FiniteDate(x) {
			return a, nil
		}
		if op == "-" {
			y = -y
		}
		r := x + y
		if r < -calendar.InfinityDate+1 || r > calendar.InfinityDate-1 {
			return datum.Value{}, overflow(op, a, b, t)
		}
		return datum.IntOf(datum.Date, r), nil
	}
}

// buildNegate binds the unary minus. Before a numeric literal the minus is part of the literal.
func buildNegate(x operand.Operand) (operand.Operand, error) {
	k := x.Type.Kind
	switch {
	case k == datum.Null:
		return operand.ConstantOf(datum.Value{}, datum.TypeOfKind(datum.BigInt)), nil
	case k == datum.Interval:
		return operand.Strict1(x, x.Type, func(v datum.Value) (datum.Value, error) { return datum.CombineIntervals(datum.Value{}, v, -1) }), nil
	case !k.IsNumeric() || x.Static().Literal == typing.StringLiteral:
		return operand.Operand{}, problem.New(problem.TypeMismatch, "no operator - for %s", x.Type)
	case x.Literal:
		return negateLiteral(x), nil
	}
	if null, ok := nullNumber(x); ok {
		return null, nil
	}
	low, _ := datum.IntRange(k)
	return operand.Strict1(x, x.Type, func(v datum.Value) (datum.Value, error) {
		switch {
		case k.IsFloat():
			return datum.FloatOf(k, -v.RawFloat()), nil
		case k == datum.Decimal:
			return v.Negated(), nil
		case k == datum.HugeInt && v.Unscaled() != numeric.MinInt128():
			return datum.HugeOf(v.Unscaled().Neg()), nil
		case k != datum.HugeInt && v.RawInt() != low:
			return datum.RawIntOf(k, -v.RawInt()), nil
		}
		return datum.Value{}, problem.New(problem.OutOfRange, "-(%s) is out of the range of %s", v, x.Type)
	}), nil
}

// negateLiteral returns the negative of a numeric literal.
func negateLiteral(x operand.Operand) operand.Operand {
	switch k := x.Type.Kind; {
	case k.IsFloat():
		x.Value = datum.FloatOf(k, -x.Value.RawFloat())
	case k == datum.Decimal:
		x.Value = x.Value.Negated()
	default:
		x.Value = datum.IntegerLiteral(x.Static().Value.Neg())
		x.Type = datum.TypeOfKind(x.Value.Kind())
	}
	return x
}

func buildPlus(x operand.Operand) (operand.Operand, error) {
	if x.Type.Kind != datum.Null && (!x.Type.Kind.IsNumeric() || x.Static().Literal == typing.StringLiteral) {
		return operand.Operand{}, problem.New(problem.TypeMismatch, "no operator + for %s", x.Type)
	}
	if x.Type.Kind == datum.Null {
		return operand.ConstantOf(datum.Value{}, datum.TypeOfKind(datum.BigInt)), nil
	}
	if null, ok := nullNumber(x); ok {
		return null, nil
	}
	x.Literal = false
	return x, nil
}
