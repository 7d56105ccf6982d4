package expr

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// The result of / is a DOUBLE, which has about 15 digits. A DECIMAL column can have more, so a
// quotient that is stored in one is computed exactly and rounded once.

// exactQuotient is the name of the calls that ForColumn makes. No function has this name.
const exactQuotient = "\x00quotient"

const (
	// MaxExactOperands bounds the size of the fractions. Longer calculations use DOUBLE.
	MaxExactOperands = 32
	stepsOfFraction  = 2000 // the cost of each operand
)

// ForColumn returns the expression that computes the value n for a column of type t.
func ForColumn(n Node, t datum.Type) Node {
	if t.Kind == datum.Blob {
		if _, joins := joiningBytes(n); joins {
			return Cast{X: n, Type: t}
		}
	}
	if t.Kind.IsJSON() {
		return mapResults(n, asDocument)
	}
	if !IsExactColumn(t) {
		return n
	}
	divided := false
	each := mapResults(n, func(n Node) Node {
		cast := Cast{X: n, Type: t.Plain()}
		if divided = divided || divides(n); divides(n) && t.Kind == datum.Decimal {
			return Call{Name: exactQuotient, Args: []Node{cast}}
		}
		return cast
	})
	if divided {
		return each
	}
	return n
}

// IsExactColumn reports whether a column of type t holds numbers that a DOUBLE cannot.
func IsExactColumn(t datum.Type) bool { return t.Kind == datum.Decimal || t.Kind == datum.BigInt }

// mapResults returns n with fn applied to the results of CASE and the arguments of coalesce, or else
// to n itself. If one of them were a DOUBLE, the others would be converted to that.
func mapResults(n Node, fn func(Node) Node) Node {
	inner := func(n Node) Node { return mapResults(n, fn) }
	switch x := n.(type) {
	case nil:
		return nil
	case Case:
		whens := make([]When, len(x.Whens))
		for i, w := range x.Whens {
			whens[i] = When{Cond: w.Cond, Then: inner(w.Then)}
		}
		return Case{Operand: x.Operand, Whens: whens, Else: inner(x.Else)}
	case Call:
		if x.Name == "coalesce" {
			return MapChildren(x, inner)
		}
	}
	return fn(n)
}

// divides reports whether n is arithmetic that contains a division.
func divides(n Node) bool {
	switch n := n.(type) {
	case Unary:
		return n.Op == "-" && divides(n.X)
	case Binary:
		return n.Op == "/" || (n.Op == "+" || n.Op == "-" || n.Op == "*") && (divides(n.L) || divides(n.R))
	}
	return false
}

// fractionFn computes an exact number. There is none for NULL, an error or a division by zero.
type fractionFn func(datum.Row) datum.Fraction

// bindQuotient binds the argument of a call that ForColumn has made. The cast itself gives the
// result wherever there is no exact one.
func (c *compiler) bindQuotient(n Cast) (operand.Operand, error) {
	x, err := c.bind(n)
	if err != nil || n.Type.Kind != datum.Decimal {
		return x, err
	}
	operands, again := MaxExactOperands, c.again
	c.again = true
	exact, inexact := c.fraction(n.X, &operands), x.Run()
	c.again = again
	if exact == nil {
		return x, nil
	}
	return operand.Computed(n.Type, func(row datum.Row) (datum.Value, error) {
		if text, ok := exact(row).Text(n.Type.Scale); ok {
			return datum.CastText(text, n.Type)
		}
		return inexact(row)
	}), nil
}

// fraction binds arithmetic over integers and decimals. It returns nil if n has other operands, or
// more than *operands.
func (c *compiler) fraction(n Node, operands *int) fractionFn {
	if !divides(n) {
		return c.exactOperand(n, operands)
	}
	b, binary := n.(Binary)
	if !binary {
		b = Binary{Op: "-", L: Literal{Value: datum.IntOf(datum.Integer, 0)}, R: n.(Unary).X} //nolint:forcetypeassert // divides accepts nothing else
	}
	left, right := c.fraction(b.L, operands), c.fraction(b.R, operands)
	if left == nil || right == nil {
		return nil
	}
	return func(row datum.Row) datum.Fraction { return left(row).Apply(b.Op[0], right(row)) }
}

func (c *compiler) exactOperand(n Node, operands *int) fractionFn {
	if *operands--; *operands < 0 {
		return nil
	}
	x, err := c.bind(n)
	if err != nil || !x.Type.Kind.IsInteger() && x.Type.Kind != datum.Decimal {
		return nil
	}
	c.Fixed.Steps += stepsOfFraction
	eval := x.Run()
	return func(row datum.Row) datum.Fraction {
		v, err := eval(row)
		if err != nil {
			return datum.Fraction{}
		}
		return datum.FractionOf(v)
	}
}
