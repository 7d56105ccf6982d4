package viewplan

import (
	"math"
	"math/bits"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// A bisection covers the years from 1975 to 2260, in which nanoseconds since 1970 fit in a BIGINT.
const (
	searchStart = 2000 * microsPerDay
	searchBits  = 53
)

var double = datum.Type{Kind: datum.Double}

// bisected solves an inequality whose left operand is monotonic, such as floor(epoch(now())) * 1000. The
// plan evaluates the inequality itself in a binary search, so it rounds exactly as a SELECT does.
func (q inequality) bisected() solution {
	q.L = expr.Rewrite(q.L, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Cast); ok && c.Type.Kind.IsInteger() && usesClock(c) {
			c.Type = bigint // the search passes 2038
			return c
		}
		return n
	})
	direction := q.direction(q.L)
	if direction == 0 {
		return nil
	}
	return func(r *relation) (*relation, expr.Binary) {
		if symbolsIn(q.R) != nil {
			var x string
			r, x = q.symbols.extend(r, q.R)
			q.R = ref(x)
		}
		holds := func(t expr.Node) expr.Node { return binary(q.at(q.L, t), q.Op, q.R) }
		enters := (q.Op[0] == '>') == (direction > 0)
		start, steps := q.searchRange()
		r, last := q.symbols.extend(r, start) // the last time before the result changes
		for i := steps - 1; i >= 0; i-- {
			next := binary(ref(last), "+", duration(1<<i))
			r, last = q.symbols.extend(r, ifElse(binary(holds(next), "=", boolean(enters)), ref(last), next))
		}
		b := expr.Binary{Op: "<=", L: q.clock, R: onlyIf(expr.Unary{Op: "IS NOT NULL", X: holds(ref(last))}, ref(last))}
		if enters {
			b.Op = ">"
		}
		return r, b
	}
}

// direction returns 1 if n never decreases while the clock advances, -1 if it never increases, and 0 if
// that is unknown or if the search could overflow.
func (q inequality) direction(n expr.Node) int {
	if same(n, q.clock) {
		return 1
	}
	cast, isCast := n.(expr.Cast)
	c, _ := n.(expr.Call)
	b, t, d := asSum(n), q.typeOf(n), 0
	if c.Name == "pg_numeric_div" || c.Name == builtin.UnroundedPrefix+"div" {
		b = expr.Binary{Op: "/", L: c.Args[0], R: c.Args[1]}
	}
	if b.Op != "" && usesClock(b.R) && (b.Op == "+" || b.Op == "*") {
		b.L, b.R = b.R, b.L
	}
	switch name := strings.TrimPrefix(c.Name, "pg_"); {
	case b.Op == "/" || b.Op == "//" || b.Op == "*":
		if symbolsIn(b.R) == nil && !usesClock(b.R) && t.Kind != datum.Interval && number(b.R) > 0 {
			d = q.direction(b.L)
		}
	case b.Op == "+" || b.Op == "-":
		if d = 1; usesClock(b.R) {
			d, b.L = -1, b.R
		}
		if !t.Kind.IsNumeric() && (t.Kind != datum.Interval || !same(b.L, q.clock)) {
			return 0
		}
		d *= q.direction(b.L)
	case isCast && !cast.Try && t.Kind.IsNumeric():
		if inner, _ := cast.X.(expr.Cast); inner.Type.Kind == datum.Text { // from numeric to float8
			cast = inner
		}
		if t.Kind != datum.Decimal || t.Precision-t.Scale >= 16 || symbolsIn(n) == nil {
			d = q.direction(cast.X)
		}
	case name == "extract" || name == "date_part":
		if !usesClock(c.Args[0]) && symbolsIn(c.Args[0]) == nil && strings.EqualFold(constantOf(c.Args[0]).Str(), "epoch") {
			d = q.direction(c.Args[1])
		}
	case slices.Contains([]string{"epoch", "epoch_ms", "epoch_us", "floor", "ceil", "ceiling", "trunc", "round", "float_round"}, name):
		if len(c.Args) == 1 && t.Kind.IsNumeric() {
			d = q.direction(c.Args[0])
		}
	}
	if d != 0 && symbolsIn(n) == nil {
		constantOf(q.at(n, instant(searchStart+1<<searchBits))) // refuses an overflow
	}
	return d
}

// searchRange returns a time and the number of steps that reach the turning point from it. A left operand
// without columns is linear except for rounding, so interpolation comes close. Samples show how close.
func (q inequality) searchRange() (start expr.Node, steps int) {
	const span, samples = 1 << searchBits, 199
	if k := q.symbols.typeOf(q.R).Kind; symbolsIn(q.L) != nil || !k.IsNumeric() || k == datum.Real {
		return instant(searchStart), searchBits
	}
	value := func(t int64) float64 { return number(q.at(q.L, instant(searchStart+t))) }
	first, last := value(0), value(span)
	slope, worst := span/(last-first), 0.0
	for t := int64(0); t < span; t += span / samples {
		worst = max(worst, math.Abs(float64((value(t)-first)*slope)-float64(t)))
	}
	if !(worst < float64(microsPerDay)) {
		return instant(searchStart), searchBits
	}
	float := func(x float64) expr.Node { return expr.Literal{Value: datum.FloatOf(datum.Double, x)} }
	x := call("least", call("greatest", q.symbols.cast(q.R, double), float(min(first, last))), float(max(first, last)))
	margin := bits.Len64(uint64(2*worst) + 8)
	estimate := instantOf(binary(binary(x, "-", float(first)), "*", float(slope)))
	return binary(estimate, "+", duration(searchStart-1<<margin)), margin + 1
}

// number evaluates a constant.
func number(n expr.Node) float64 { return constantOf(expr.Cast{X: n, Type: double}).Float() }
