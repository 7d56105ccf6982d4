package builtin

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
)

// buildNegate binds the unary minus. Before a numeric literal the minus is part of the literal.
func buildNegate(c *operand.Builder, x operand.Operand) (operand.Operand, error) {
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
			return datum.ScaledOf(v.Unscaled().Neg(), v.Scale()), nil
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
		x.Value = datum.ScaledOf(x.Value.Unscaled().Neg(), x.Value.Scale())
	default:
		x.Value = datum.IntegerLiteral(x.Static().Value.Neg())
		x.Type = datum.TypeOfKind(x.Value.Kind())
	}
	return x
}

func buildPlus(c *operand.Builder, x operand.Operand) (operand.Operand, error) {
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
