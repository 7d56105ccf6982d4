package digits

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// lowDigits is the length of a number whose square can be summed ten billion times.
const lowDigits = 14

// sumOfSquares returns a sum of squares as a long number, or nil if its DECIMAL suffices. It splits each number
// into high and low digits, and sums their three products, so it calls no function for each row.
func (r *rewriter) sumOfSquares(sum *sqltree.Node) *sqltree.Node {
	call := aggregateOf(sum)
	if !call.Is(sqltree.Aggregate) || r.natural(sum).isLong() {
		return nil
	}
	square := clause(call, sqltree.List).Args[0]
	if square.Is(sqltree.Cast) {
		square = square.Args[0]
	}
	if square = ungrouped(square); !square.Is(sqltree.Infix) {
		return nil
	}
	t, known := r.typeOf(square.Args[1])
	if !known || t.Precision <= lowDigits || t.Scale >= lowDigits {
		return nil
	}
	zeros := strings.Repeat("0", lowDigits-int(t.Scale))
	unit, inverse := sqltree.Constant.With("1"+zeros), sqltree.Constant.With("0."+zeros[1:]+"1")
	x := sqltree.Cast.With(datum.DecimalType(maxDigits, t.Scale).String(), r.fixed(square.Args[1]))
	high := sqltree.Cast.With(wholeType, sqltree.Fill("($1 * $2)", x, inverse))
	low := sqltree.Fill("($1 - ($2 * $3))", x, high, unit)
	zero := sqltree.Int(0)
	total := func(a, b *sqltree.Node) *sqltree.Node { return r.called(sum, "sum", sqltree.Fill("($1 * $2)", a, b)) }
	apply := func(name string, a, b *sqltree.Node) *sqltree.Node { return long(name, a, zero, b, zero) }
	upper := apply("add", apply("mul", total(high, high), unit), apply("mul", total(high, low), sqltree.Int(2)))
	return apply("add", apply("mul", upper, unit), total(low, low))
}
