package viewplan

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// gapRule is a running function that may start a session, depending on the time of the previous event.
type gapRule struct {
	times          timeFinder
	function       string
	arg            expr.Node
	time, previous expr.Node
}

// endAtGap makes a Group free each session once no event can extend it, if a constant gap ends them.
// running is the call of over that identifies the sessions.
func (e expirer) endAtGap(r, over *relation, running flowplan.Call) {
	stages, lag := stagesToLag(r.inputs[0], over)
	if !slices.Contains(stages, over) || running.Arg == "" || !subset(r.Keys, union(over.Keys, r.Session)) {
		return
	}
	rule := gapRule{e.times, running.Func, r.inputs[0].spelledOut(ref(running.Arg), lag.Arg), ref(lag.Arg), ref(lag.Name)}
	afterGap, gap := rule.assume(false)
	if !rule.starts(afterGap) {
		return
	}
	ending := []*relation{r}
	atFirst, _ := rule.assume(true)
	if running.Func == flowplan.Max && rule.starts(atFirst) && onlyFindSessions(stages, over) && !r.aggregatesRead(lag.Name) {
		ending = append(ending, stages...) // a key that returns is like a new one
	}
	for _, op := range ending {
		op.Forgets = true
		op.Expires[0].Offset += gap
	}
}

// stagesToLag returns the Windows from r down to the one that finds the previous time in the order of
// over, and that call. It returns nil unless they all have this order and the same rows.
func stagesToLag(r, over *relation) (stages []*relation, _ flowplan.Call) {
	for ; ; r = r.inputs[0] {
		if r.Op == flowplan.Project {
			continue
		}
		limited := slices.ContainsFunc(r.Calls, func(c flowplan.Call) bool { return c.Limit > 0 })
		if r.Op != flowplan.Window || r.Expires == nil || limited || !slices.Equal(r.Keys, over.Keys) || !slices.Equal(r.Order, over.Order) {
			return nil, flowplan.Call{}
		}
		stages = append(stages, r)
		for _, c := range r.Calls {
			if c.Func == flowplan.Lag && c.Rows == 1 && c.Other == "" && c.Arg == r.Order[0].Column && !r.Reverse {
				return stages, c
			}
		}
	}
}

// onlyFindSessions reports whether the result of stagesToLag carries nothing else from row to row.
func onlyFindSessions(stages []*relation, over *relation) bool {
	return !slices.ContainsFunc(stages, func(s *relation) bool {
		return len(s.Calls) > 1 || s != over && s != stages[len(stages)-1] && s.Calls[0].Func != flowplan.FirstPeer
	})
}

// aggregatesRead reports whether an aggregate of a Group depends on a column through projections.
func (r *relation) aggregatesRead(column string) bool {
	var read []string
	for _, a := range r.Aggregates {
		read = union(read, a.Arg, a.When)
		for _, by := range a.Order {
			read = union(read, by.Column)
		}
	}
	for in := r.inputs[0]; in.provides(ref(column)); in = in.inputs[0] {
		if in.Op == flowplan.Project && slices.Contains(read, in.Name) {
			read = union(read, symbolsIn(in.value)...)
		}
	}
	return slices.Contains(read, column)
}

// spelledOut replaces the projected columns in n by their expressions, except for one.
func (r *relation) spelledOut(n expr.Node, except string) expr.Node {
	steps := 32 // each projection can double the size
	var spell func(expr.Node) expr.Node
	spell = func(n expr.Node) expr.Node {
		by := r.definitionOf(n)
		if by == nil || by.Op != flowplan.Project || by.Name == except || steps == 0 {
			return n
		}
		steps--
		return expr.Rewrite(by.value, spell)
	}
	return spell(n)
}

// assume returns the argument for the first event of a key, or else for one that follows the previous
// event by more than gap.
func (g gapRule) assume(first bool) (_ expr.Node, gap int64) {
	arg := expr.Rewrite(g.arg, func(n expr.Node) expr.Node {
		if test, ok := n.(expr.Unary); ok && strings.HasSuffix(test.Op, " NULL") && same(test.X, g.previous) {
			return boolean(first == (test.Op == "IS NULL"))
		}
		b, _ := n.(expr.Binary)
		for _, b := range []expr.Binary{b, {Op: mirrored[b.Op], L: b.R, R: b.L}} {
			if length, ok := g.distance(b); ok && first {
				return expr.Cast{X: expr.Literal{}, Type: datum.Type{Kind: datum.Bool}}
			} else if ok {
				gap = max(gap, length)
				return boolean(b.Op[0] == '>')
			}
		}
		return n
	})
	return arg, gap
}

// distance returns the time between two events beyond which the left side of an inequality is greater.
func (g gapRule) distance(b expr.Binary) (int64, bool) {
	if !slices.Contains([]string{"<", "<=", ">", ">="}, b.Op) {
		return 0, false
	}
	left, right := g.times.withoutDifference(b.L, b.R)
	later, earlier := g.times.shiftOf(left), g.times.shiftOf(right)
	return earlier.most - later.least, same(later.base, g.time) && same(earlier.base, g.previous)
}

// starts reports whether an argument is known to raise the running function.
func (g gapRule) starts(arg expr.Node) bool {
	arg = chosenBranch(arg)
	if g.function == flowplan.Max {
		return same(arg, g.time)
	}
	v, err := expr.Constant(expr.Cast{X: arg, Type: bigint})
	return err == nil && !v.IsNull() && v.Int() > 0
}

// chosenBranch simplifies a CASE with constant conditions.
func chosenBranch(n expr.Node) expr.Node {
	c, ok := n.(expr.Case)
	if !ok || c.Operand != nil {
		return n
	}
	for _, w := range c.Whens {
		if v, err := expr.Constant(expr.Cast{X: w.Cond, Type: datum.Type{Kind: datum.Bool}}); err != nil {
			return n
		} else if !v.IsNull() && v.Bool() {
			return chosenBranch(w.Then)
		}
	}
	if c.Else == nil {
		return n
	}
	return chosenBranch(c.Else)
}
