package builtin

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// UnaryOperator builds an operator with one operand.
func UnaryOperator(c *operand.Builder, op string, x operand.Operand) (_ operand.Operand, err error) {
	switch op {
	case "-":
		return buildNegate(x)
	case "+":
		return buildPlus(x)
	case "~":
		return complement(c, x)
	case "NOT":
		if x, err = c.CastTo(x, datum.TypeOfKind(datum.Bool)); err != nil {
			return operand.Operand{}, err
		}
		return Not(x), nil
	case "IS NULL":
		return operand.Fold1(x, datum.TypeOfKind(datum.Bool), func(v datum.Value) (datum.Value, error) { return datum.BoolOf(v.IsNull()), nil }), nil
	case "IS NOT NULL":
		return operand.Fold1(x, datum.TypeOfKind(datum.Bool), func(v datum.Value) (datum.Value, error) { return datum.BoolOf(v.Kind() != datum.Null), nil }), nil
	case "IS TRUE", "IS NOT TRUE":
		return isBool(c, x, 1, op == "IS TRUE")
	case "IS FALSE", "IS NOT FALSE":
		return isBool(c, x, 0, op == "IS FALSE")
	}
	return operand.Operand{}, unknownOperator(op)
}

func unknownOperator(op string) error {
	return problem.New(problem.UnknownFunction, "operator %s is not supported", problem.Shorten(op)).WithReason(problem.UnknownOperator)
}

// isBool binds x IS [NOT] TRUE and x IS [NOT] FALSE, which are never NULL.
func isBool(c *operand.Builder, x operand.Operand, want int64, is bool) (operand.Operand, error) {
	x, err := c.CastTo(x, datum.TypeOfKind(datum.Bool))
	if err != nil {
		return operand.Operand{}, err
	}
	return operand.Fold1(x, datum.TypeOfKind(datum.Bool), func(v datum.Value) (datum.Value, error) {
		return datum.BoolOf((v.Kind() != datum.Null && v.RawInt() == want) == is), nil
	}), nil
}

// Not negates a BOOLEAN.
func Not(x operand.Operand) operand.Operand {
	return operand.Fold1(x, datum.TypeOfKind(datum.Bool), func(v datum.Value) (datum.Value, error) {
		return datum.RawIntOf(v.Kind(), v.RawInt()^int64(v.Kind()&datum.Bool)), nil // NULL has kind 0 and stays as it is
	})
}

// BinaryOperator builds an operator with two operands.
func BinaryOperator(c *operand.Builder, op string, a, b operand.Operand) (operand.Operand, error) {
	if op == "AND" || op == "OR" {
		return logic(c, op, a, b)
	}
	if m, ok := ComparisonOf(op); ok {
		return buildCompare(c, m, a, b)
	}
	if name := jsonbOverload(op, a, b); name != "" {
		return functionOf(name).bind(c, name, []operand.Operand{a, b})
	}
	if comparison, all, ok := Quantifier(op); ok {
		return buildQuantified(c, comparison, all, a, b)
	}
	switch op {
	case "+", "-", "*", "/", "//", "%":
		return arithmetic(c, op, a, b)
	case "&", "|", "<<", ">>":
		return bitwise(c, op, a, b)
	case "||":
		return buildConcat(c, a, b)
	case JoinBytes:
		return joinBytes(c, a, b)
	case "IS DISTINCT FROM":
		return buildDistinct(c, a, b, false)
	case "IS NOT DISTINCT FROM":
		return buildDistinct(c, a, b, true)
	case "LIKE", "NOT LIKE", "ILIKE", "NOT ILIKE", "~~", "!~~", "~~*", "!~~*":
		return buildLike(c, op, a, b)
	case "->", "->>":
		return jsonArrow(c, op, a, b)
	}
	return operand.Operand{}, unknownOperator(op)
}

func logic(c *operand.Builder, op string, a, b operand.Operand) (operand.Operand, error) {
	a, b, err := castPair(c, a, b, datum.TypeOfKind(datum.Bool), datum.TypeOfKind(datum.Bool))
	if err != nil {
		return operand.Operand{}, err
	}
	if op == "AND" {
		return And(a, b), nil
	}
	return Or(a, b), nil
}

// Both binds an AND for which NULL counts as FALSE. It evaluates b only if a is true.
func Both(a, b operand.Operand) operand.Operand {
	if a.Constant {
		if a.Value.IsNull() || a.Value.RawInt() == 0 {
			return decided(a.Value, a, b)
		}
		return b
	}
	f, g := a.Run(), b.Run()
	return operand.Computed(datum.TypeOfKind(datum.Bool), func(row datum.Row) (datum.Value, error) {
		x, err := f(row)
		if err != nil || x.IsNull() || x.RawInt() == 0 {
			return x, err
		}
		return g(row)
	})
}

// And binds AND. It does not evaluate b if a is false.
func And(a, b operand.Operand) operand.Operand {
	if a.Constant && (b.Constant || a.Value.Kind() == datum.Bool) {
		return constantSide(a, b, 0)
	}
	f, g := a.Run(), b.Run()
	return operand.Computed(datum.TypeOfKind(datum.Bool), func(row datum.Row) (datum.Value, error) {
		x, err := f(row)
		if err != nil || x.Kind() == datum.Bool && x.RawInt() == 0 {
			return x, err
		}
		y, err := g(row)
		if err != nil || y.Kind() == datum.Bool && y.RawInt() == 0 || x.Kind() == datum.Bool {
			return y, err
		}
		return datum.Value{}, nil
	})
}

// Or binds OR. It does not evaluate b if a is true.
func Or(a, b operand.Operand) operand.Operand {
	if a.Constant && (b.Constant || a.Value.Kind() == datum.Bool) {
		return constantSide(a, b, 1)
	}
	f, g := a.Run(), b.Run()
	return operand.Computed(datum.TypeOfKind(datum.Bool), func(row datum.Row) (datum.Value, error) {
		x, err := f(row)
		if err != nil || x.Kind() == datum.Bool && x.RawInt() == 1 {
			return x, err
		}
		y, err := g(row)
		if err != nil || y.Kind() == datum.Bool && y.RawInt() == 1 || x.Kind() == datum.Bool {
			return y, err
		}
		return datum.Value{}, nil
	})
}

// constantSide folds AND or OR if the left operand is constant. decisive is the value of an operand
// that decides the result: 0 for AND, 1 for OR.
func constantSide(a, b operand.Operand, decisive int64) operand.Operand {
	switch {
	case a.Value.Kind() == datum.Bool && a.Value.RawInt() == decisive:
		return decided(a.Value, a, b)
	case a.Value.Kind() == datum.Bool:
		return b
	case b.Value.Kind() == datum.Bool && b.Value.RawInt() == decisive:
		return decided(b.Value, a, b)
	}
	return decided(datum.Value{}, a, b)
}

// decided returns a constant result v of the operands a and b. It is partial if b is not constant.
func decided(v datum.Value, a, b operand.Operand) operand.Operand {
	x := operand.Folded(v, datum.TypeOfKind(datum.Bool), a, b)
	x.Partial = x.Partial || !b.Constant
	return x
}
