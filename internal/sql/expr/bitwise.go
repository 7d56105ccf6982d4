package expr

import (
	"math/bits"

	"kalamlog.dev/kalam/internal/problem"
)

// bitwise binds &, |, <<, >> and xor, which have an overload for each integer type.
func (c *compiler) bitwise(op string, a, b operand) (operand, error) {
	var buf [13]signature
	kinds := buf[:0]
	for _, k := range numericKinds() {
		if k != Real && k != Double && k != Decimal {
			kinds = append(kinds, signature{k, k})
		}
	}
	s, ok := chooseOverload(a.static(), b.static(), kinds)
	if !ok {
		return operand{}, problem.New(problem.TypeMismatch, "no operator %s for %s and %s", op, a.typ, b.typ).WithHint("add an explicit cast")
	}
	t := typeOf(s.a)
	if null, ok := nullArgument(t, a, b); ok {
		return null, nil
	}
	if !isInteger(s.a) || s.a == hugeInt {
		return operand{}, selectOnlyError(op + " of " + s.a.String())
	}
	xs := []operand{a, b}
	if err := c.castAll(xs, t); err != nil {
		return operand{}, err
	}
	return strict2(xs[0], xs[1], t, func(x, y Value) (Value, error) {
		i, j := x.Int(), y.Int()
		switch op {
		case "&":
			return IntOf(t.Kind, i&j), nil
		case "|":
			return IntOf(t.Kind, i|j), nil
		case "xor":
			return IntOf(t.Kind, i^j), nil
		case ">>":
			if j < 0 || j >= widthOf(t.Kind) {
				return IntOf(t.Kind, 0), nil
			}
			return IntOf(t.Kind, i>>j), nil
		}
		return shiftLeft(i, j, t)
	}), nil
}

// widthOf returns the number of bits of an integer kind.
func widthOf(k Kind) int64 {
	_, high := intRange(k)
	return int64(bits.Len64(uint64(high))) + 1
}

// shiftLeft shifts i left by n bits. It refuses negative numbers, and shifts that lose bits.
func shiftLeft(i, n int64, t Type) (Value, error) {
	width := widthOf(t.Kind)
	switch {
	case i < 0 || n < 0:
		return Value{}, problem.New(problem.OutOfRange, "<< takes no negative number")
	case i == 0:
		return IntOf(t.Kind, 0), nil
	case int64(bits.Len64(uint64(i)))+n >= width:
		return Value{}, problem.New(problem.OutOfRange, "%d << %d is out of the range of %s", i, n, t)
	}
	return IntOf(t.Kind, i<<n), nil
}

// complement binds ~x.
func (c *compiler) complement(x operand) (operand, error) {
	k, ok := unaryKind(x, []Kind{tinyInt, SmallInt, Integer, BigInt, hugeInt, utinyInt, usmallInt, uinteger, ubigInt, uhugeInt})
	if !ok {
		return operand{}, wrongArguments("~", []operand{x})
	}
	if null, ok := nullArgument(typeOf(k), x); ok {
		return null, nil
	}
	if !isInteger(k) || k == hugeInt {
		return operand{}, selectOnlyError("~ of " + k.String())
	}
	x, err := c.castTo(x, typeOf(k))
	if err != nil {
		return operand{}, err
	}
	return strict1(x, typeOf(k), func(v Value) (Value, error) { return IntOf(k, ^v.Int()), nil }), nil
}
