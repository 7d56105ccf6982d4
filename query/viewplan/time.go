package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/dataflow"
)

func isClock(n expr.Node) bool {
	c, ok := n.(expr.Call)
	return ok && builtin.FunctionKindOf(c.Name) == funckind.Clock
}

func usesClock(n expr.Node) (found bool) {
	visit(n, func(n expr.Node) { found = found || isClock(n) })
	return found
}

// temporal applies a condition on the current time to r.
func (rw rewriter) temporal(r *relation, n expr.Node) *relation {
	if b, ok := n.(expr.Between); ok && !b.Not {
		return rw.filter(rw.filter(r, expr.Binary{Op: ">=", L: b.X, R: b.Low}), expr.Binary{Op: "<=", L: b.X, R: b.High})
	}
	b, _ := n.(expr.Binary)
	if usesClock(b.R) {
		b = expr.Binary{Op: mirrored[b.Op], L: b.R, R: b.L}
	}
	if !slices.Contains([]string{"<", "<=", ">", ">="}, b.Op) || !shiftsClock(b.L) {
		rw.symbols.compile(n) // refuses
	}
	// now() + shift < x holds until x - shift, and <= holds for one more microsecond.
	bound := dataflow.Bound{Offset: -fixedShift(b.L), Leaves: b.Op[0] == '<'}
	if b.Op == "<=" || b.Op == ">" {
		bound.Offset++
	}
	r, bound.Column = rw.symbols.extend(r, rw.symbols.cast(b.R, datum.Type{Kind: datum.TimestampTZ}))
	if r.Op != dataflow.Temporal {
		r = above(r, dataflow.Node{Op: dataflow.Temporal})
	}
	r.Bounds = append(r.Bounds, bound)
	return r
}

// shiftsClock reports whether n adds constants to the current time.
func shiftsClock(n expr.Node) bool {
	switch n := n.(type) {
	case expr.Cast:
		return shiftsClock(n.X)
	case expr.Binary:
		return (n.Op == "+" || n.Op == "-") && shiftsClock(n.L) && !usesClock(n.R) && symbolsIn(n.R) == nil
	}
	return isClock(n)
}

// fixedShift returns the microseconds that n adds to the current time. It evaluates n in each month
// of more than a century to find out whether that is a constant.
func fixedShift(n expr.Node) (shift int64) {
	const month, months = 30*86_400_000_000 + 1_234_567, 1700
	for i := range int64(months) {
		v, err := expr.Constant(expr.Replace(n, func(n expr.Node) expr.Node {
			if !isClock(n) {
				return nil
			}
			now, _, err := expr.Session{Now: i * month}.Call(n.(expr.Call))
			check(err)
			return expr.Literal{Value: now}
		}))
		check(err)
		if v.Kind() != datum.Timestamp && v.Kind() != datum.TimestampTZ || i > 0 && v.Int()-i*month != shift {
			refuse("it uses the current date, or an interval of months or years; use now() and days")
		}
		shift = v.Int() - i*month
	}
	return shift
}
