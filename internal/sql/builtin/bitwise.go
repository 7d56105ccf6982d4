package builtin

import (
	"math/bits"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
)

// bitwise binds &, |, <<, >> and xor, which have an overload for each integer type.
func bitwise(c *operand.Builder, op string, a, b operand.Operand) (operand.Operand, error) {
	var buf [13]typing.Signature
	kinds := buf[:0]
	for _, k := range numericKinds() {
		if k != datum.Real && k != datum.Double && k != datum.Decimal {
			kinds = append(kinds, typing.Signature{A: k, B: k})
		}
	}
	s, ok := typing.ChooseOverload(a.Static(), b.Static(), kinds)
	if !ok {
		return operand.Operand{}, problem.New(problem.TypeMismatch, "no operator %s for %s and %s", op, a.Type, b.Type).WithHint("add an explicit cast")
	}
	t := datum.TypeOfKind(s.A)
	if null, ok := nullArgument(t, a, b); ok {
		return null, nil
	}
	if !s.A.IsInteger() || s.A == datum.HugeInt {
		return operand.Operand{}, funckind.SelectOnlyError(op + " of " + s.A.String())
	}
	xs := []operand.Operand{a, b}
	if err := c.CastAll(xs, t); err != nil {
		return operand.Operand{}, err
	}
	return operand.Strict2(xs[0], xs[1], t, func(x, y datum.Value) (datum.Value, error) {
		i, j := x.Int(), y.Int()
		switch op {
		case "&":
			return datum.IntOf(t.Kind, i&j), nil
		case "|":
			return datum.IntOf(t.Kind, i|j), nil
		case "xor":
			return datum.IntOf(t.Kind, i^j), nil
		case ">>":
			if j < 0 || j >= widthOf(t.Kind) {
				return datum.IntOf(t.Kind, 0), nil
			}
			return datum.IntOf(t.Kind, i>>j), nil
		}
		return shiftLeft(i, j, t)
	}), nil
}

// widthOf returns the number of bits of an integer kind.
func widthOf(k datum.Kind) int64 {
	_, high := datum.IntRange(k)
	return int64(bits.Len64(uint64(high))) + 1
}

// shiftLeft shifts i left by n bits. It refuses negative numbers, and shifts that lose bits.
func shiftLeft(i, n int64, t datum.Type) (datum.Value, error) {
	width := widthOf(t.Kind)
	switch {
	case i < 0 || n < 0:
		return datum.Value{}, problem.New(problem.OutOfRange, "<< takes no negative number")
	case i == 0:
		return datum.IntOf(t.Kind, 0), nil
	case int64(bits.Len64(uint64(i)))+n >= width:
		return datum.Value{}, problem.New(problem.OutOfRange, "%d << %d is out of the range of %s", i, n, t)
	}
	return datum.IntOf(t.Kind, i<<n), nil
}

// complement binds ~x.
func complement(c *operand.Builder, x operand.Operand) (operand.Operand, error) {
	k, ok := unaryKind(x, []datum.Kind{datum.TinyInt, datum.SmallInt, datum.Integer, datum.BigInt, datum.HugeInt, datum.UTinyInt, datum.USmallInt, datum.UInteger, datum.UBigInt, datum.UHugeInt})
	if !ok {
		return operand.Operand{}, wrongArguments("~", []operand.Operand{x})
	}
	if null, ok := nullArgument(datum.TypeOfKind(k), x); ok {
		return null, nil
	}
	if !k.IsInteger() || k == datum.HugeInt {
		return operand.Operand{}, funckind.SelectOnlyError("~ of " + k.String())
	}
	x, err := c.CastTo(x, datum.TypeOfKind(k))
	if err != nil {
		return operand.Operand{}, err
	}
	return operand.Strict1(x, datum.TypeOfKind(k), func(v datum.Value) (datum.Value, error) { return datum.IntOf(k, ^v.Int()), nil }), nil
}
