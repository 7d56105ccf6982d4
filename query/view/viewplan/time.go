package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

func isClock(n expr.Node) bool {
	c, ok := n.(expr.Call)
	return ok && builtin.FunctionKindOf(c.Name) == funckind.Clock
}

func usesClock(n expr.Node) bool { return expr.Calls(n, funckind.Clock) }

// temporal applies a condition on the current time to r. If the condition holds during one period for
// each row, r keeps its keys, and needs no state for a row afterwards.
func (rw rewriter) temporal(r *relation, n expr.Node) *relation {
	var timed, always []expr.Node
	for _, d := range disjuncts(n) {
		if usesClock(d) {
			timed = append(timed, d)
		} else {
			always = append(always, d)
		}
	}
	parts := clockConjuncts(timed[0])
	if len(timed) == 1 && len(parts) > 1 {
		for _, part := range parts {
			r = rw.filter(r, chain("OR", append(always, part)))
		}
		return r
	}
	comparison, ok := clockComparison(timed[0])
	if !ok && len(timed) == 1 {
		if solve := rw.solutionOf(timed[0]); solve != nil {
			r, comparison = solve(r)
			ok = true
		}
	}
	if !ok || len(timed) > 1 {
		return rw.filter(rw.withoutClock(r, n))
	}
	r, bound := rw.turningPoint(r, comparison)
	if always != nil {
		r, bound = rw.waived(r, bound, chain("OR", always))
	}
	return during(r, bound)
}

func during(r *relation, bounds ...flowplan.Bound) *relation {
	if r.Op != flowplan.Temporal {
		r = above(r, flowplan.Node{Op: flowplan.Temporal})
	}
	r.Bounds = append(r.Bounds, bounds...)
	return r
}

// waived returns a bound that does not restrict the rows which satisfy a condition.
func (rw rewriter) waived(r *relation, b flowplan.Bound, condition expr.Node) (*relation, flowplan.Bound) {
	open := minusInfinity
	if b.Leaves {
		open = infinity
	}
	r, b.Column = rw.symbols.extend(r, expr.Case{Whens: []expr.When{{Cond: condition, Then: open}}, Else: ref(b.Column)})
	return r, b
}

func disjuncts(n expr.Node) []expr.Node {
	if b, _ := n.(expr.Binary); b.Op == "OR" {
		return append(disjuncts(b.L), disjuncts(b.R)...)
	}
	return []expr.Node{n}
}

// clockConjuncts is like expr.Conjuncts, but also splits BETWEEN and = into two inequalities.
func clockConjuncts(n expr.Node) []expr.Node {
	if b, ok := n.(expr.Between); ok && !b.Not {
		return []expr.Node{binary(b.X, ">=", b.Low), binary(b.X, "<=", b.High)}
	}
	if b, _ := n.(expr.Binary); b.Op == "=" {
		return []expr.Node{binary(b.L, ">=", b.R), binary(b.L, "<=", b.R)}
	}
	return expr.Conjuncts(n)
}

// withoutClock replaces the comparisons with the current time in n by columns. For each, a row gets one
// version in which it holds and one in which it does not, and a Temporal shows the current one. Other
// uses of the current date become a Tick.
func (rw rewriter) withoutClock(r *relation, n expr.Node) (*relation, expr.Node) {
	if !usesClock(n) {
		return r, n
	}
	if rw.keys.queue { // the second version would be another job
		refuse("a queue can use the current time only in WHERE or HAVING, in a comparison such as ts > now() - INTERVAL '1 hour'")
	}
	var replace func(expr.Node) expr.Node
	replace = func(n expr.Node) (value expr.Node) {
		if !usesClock(n) {
			return n
		}
		if b, ok := n.(expr.Between); ok && b.Not {
			b.Not = false
			return expr.Unary{Op: "NOT", X: replace(b)}
		}
		if comparison, ok := clockComparison(n); ok {
			r, value = rw.versioned(rw.turningPoint(r, comparison))
		} else if solve := rw.solutionOf(n); solve != nil {
			r, value = rw.versioned(rw.turningPoint(solve(r)))
		} else if parts := clockConjuncts(n); slices.ContainsFunc(parts, rw.hasTurningPoint) {
			value = expr.MapChildren(chain("AND", parts), func(part expr.Node) expr.Node { return expr.Replace(part, replace) })
		} else if cases := rw.withoutDefault(n); cases != nil {
			value = expr.Replace(cases, replace)
		} else {
			r, value = rw.ticking(r, n)
		}
		return value
	}
	n = expr.Replace(n, replace)
	rw.symbols.compile(n) // refuses any other use
	return r, n
}

func (rw rewriter) hasTurningPoint(n expr.Node) bool {
	return isClockComparison(n) || rw.solutionOf(n) != nil
}

// withoutDefault splits a comparison that has one coalesce(x, now()) into its two cases, or returns nil.
func (rw rewriter) withoutDefault(n expr.Node) expr.Node {
	var found []expr.Call
	visit(n, func(n expr.Node) {
		if c, _ := n.(expr.Call); c.Name == "coalesce" && len(c.Args) == 2 && !usesClock(c.Args[0]) && usesClock(c.Args[1]) && symbolsIn(c.Args[1]) == nil {
			found = append(found, c)
		}
	})
	if b, _ := n.(expr.Binary); mirrored[b.Op] == "" || len(found) != 1 {
		return nil
	}
	x, now := found[0].Args[0], found[0].Args[1]
	t := datum.TypeOf(valueAt(now, sampleTime))
	common := rw.symbols.commonType(x, expr.Cast{X: expr.Literal{}, Type: t})
	if common.Kind != t.Kind {
		now = expr.Cast{X: now, Type: common}
	}
	with := func(value expr.Node) expr.Node {
		b := expr.Replace(n, func(n expr.Node) expr.Node {
			if same(n, found[0]) {
				return value
			}
			return nil
		}).(expr.Binary)
		if symbolsIn(b) == nil { // such as now() >= now()
			_, left := fixedShift(b.L)
			if _, right := fixedShift(b.R); left && right {
				return expr.Literal{Value: valueAt(b, sampleTime)}
			}
		}
		return b
	}
	return expr.Case{Whens: []expr.When{{Cond: isNull(x), Then: with(now)}}, Else: with(rw.symbols.cast(x, common))}
}

// versioned returns r with the two versions of each row, and whether the bound admits the current time.
func (rw rewriter) versioned(r *relation, b flowplan.Bound) (*relation, expr.Node) {
	r = rw.symbols.repeated(r, integer(2))
	holds, unknown := binary(ref(r.Name), "=", integer(1)), isNull(ref(b.Column))
	r, first := rw.waived(r, b, binary(expr.Unary{Op: "NOT", X: holds}, "OR", unknown))
	b.Leaves = !b.Leaves
	r, second := rw.waived(r, b, holds)
	return during(r, first, second), onlyIf(expr.Unary{Op: "NOT", X: unknown}, holds)
}
