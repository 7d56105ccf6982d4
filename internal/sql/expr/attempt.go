package expr

import (
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// attempt is the name of the calls that Attempt makes. No function has this name.
const attempt = "\x00attempt"

// Attempt returns a condition that is NULL where n fails, as for a text that is no number. In SQL it
// is TRY(n). Exceeding the budget remains an error.
func Attempt(n Node) Node { return Call{Name: attempt, Args: []Node{n}} }

func (c *compiler) bindAttempt(xs []operand.Operand) (operand.Operand, error) {
	x, err := c.CastTo(xs[0], datum.TypeOfKind(datum.Bool))
	if err != nil {
		return x, err
	}
	return builtin.OrNull(x), nil
}

// withoutJoin rewrites x = ANY (list) and its relatives for DuckDB, which would run them as a
// subquery and allows none within TRY. The comparison with each element gives 2 for true, 1 for NULL
// and 0 for false. ANY is the greatest of these, and ALL the least.
func withoutJoin(n Node) Node {
	b, _ := n.(Binary)
	op, all, ok := builtin.Quantifier(b.Op)
	if !ok {
		return n
	}
	number := func(i int64) Node { return Literal{Value: datum.IntOf(datum.Integer, i)} }
	yes, no := Literal{Value: datum.BoolOf(true)}, Literal{Value: datum.BoolOf(false)}
	const element = `"list element"` // the fingerprints of live queries contain it
	rank := Case{Operand: Binary{Op: op, L: b.L, R: Variable(element)}, Whens: []When{{yes, number(2)}, {no, number(0)}}, Else: number(1)}
	ranks := Each(b.R, element, rank)
	pick, empty := "list_max", number(0)
	if all {
		pick, empty = "list_min", number(2)
	}
	result := Call{Name: "coalesce", Args: []Node{Call{Name: pick, Args: []Node{ranks}}, empty}}
	return Case{Operand: result, Whens: []When{{number(2), yes}, {number(0), no}}}
}
