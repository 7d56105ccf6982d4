package expr

import "errors"

// attempt is the name of the calls that Attempt makes. No function has this name.
const attempt = "\x00attempt"

// Attempt returns a condition that is NULL where n fails, as for a text that is no number. In SQL it
// is TRY(n). Exceeding the budget remains an error.
func Attempt(n Node) Node { return Call{Name: attempt, Args: []Node{n}} }

func (c *compiler) bindAttempt(xs []operand) (operand, error) {
	x, err := c.castTo(xs[0], typeOf(Bool))
	if err != nil {
		return x, err
	}
	return orNull(x), nil
}

// orNull returns an operand that is NULL where x fails.
func orNull(x operand) operand {
	if x.constant {
		x.literal = false
		return x
	}
	eval := x.eval
	return computed(x.typ, func(row Row) (Value, error) {
		v, err := eval(row)
		if b, ok := row.(*Budget); ok && b.exceeded {
			return Value{}, b.err()
		}
		if err != nil && errors.As(err, new(ProbeError)) {
			return Value{}, err
		}
		if err != nil {
			return Value{}, nil //nolint:nilerr // that is what it is for
		}
		return v, nil
	})
}

// lambda is the name of a call that SQL prints as a lambda function of DuckDB. Its arguments are the
// parameter and the body.
const lambda = "\x00lambda"

// withoutJoin rewrites x = ANY (list) and its relatives for DuckDB, which would run them as a
// subquery and allows none within TRY. The comparison with each element gives 2 for true, 1 for NULL
// and 0 for false. ANY is the greatest of these, and ALL the least.
func withoutJoin(n Node) Node {
	b, _ := n.(Binary)
	op, all, ok := quantifier(b.Op)
	if !ok {
		return n
	}
	number := func(i int64) Node { return Literal{Value: IntOf(Integer, i)} }
	yes, no := Literal{Value: BoolOf(true)}, Literal{Value: BoolOf(false)}
	element := Column{Name: "list element"}
	rank := Case{Operand: Binary{Op: op, L: b.L, R: element}, Whens: []When{{yes, number(2)}, {no, number(0)}}, Else: number(1)}
	ranks := Call{Name: "list_transform", Args: []Node{b.R, Call{Name: lambda, Args: []Node{element, rank}}}}
	pick, empty := "list_max", number(0)
	if all {
		pick, empty = "list_min", number(2)
	}
	result := Call{Name: "coalesce", Args: []Node{Call{Name: pick, Args: []Node{ranks}}, empty}}
	return Case{Operand: result, Whens: []When{{number(2), yes}, {number(0), no}}}
}
