package bind

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/plan"
)

// Applications switch conditions off with parameters, as in $1 IS NULL OR id = $1. The plan is then
// made for the conditions that remain.

// switchSlots is slots for an operand of OR, a condition of CASE or an argument of coalesce. It inlines
// the parameters of one that reads no columns, unless only their being NULL matters.
func (b *binder) switchSlots(n expr.Node) expr.Node {
	if x, _ := n.(expr.Binary); x.Op == "AND" || x.Op == "OR" {
		return expr.MapChildren(n, b.switchSlots)
	}
	if x, _ := n.(expr.Unary); b.readsColumns(n) || strings.HasSuffix(x.Op, "NULL") && b.isPresent(x.X) {
		return b.slots(n)
	}
	return n
}

func (b *binder) readsColumns(n expr.Node) (reads bool) {
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		b.grow()
		_, isColumn := n.(expr.Column)
		reads = reads || isColumn
		return n
	})
	return reads
}

// isSwitch reports whether a call is coalesce of a computed constant and of columns.
func (b *binder) isSwitch(x expr.Call) bool {
	return x.Name == "coalesce" && b.readsColumns(x) && !b.readsColumns(x.Args[0]) && !b.isPresent(x.Args[0])
}

func (b *binder) caseSlots(x expr.Case) expr.Node {
	if x.Operand != nil {
		return expr.MapChildren(x, b.slots)
	}
	x.Whens, x.Else = slices.Clone(x.Whens), b.slots(x.Else)
	for i, w := range x.Whens {
		x.Whens[i] = expr.When{Cond: b.switchSlots(w.Cond), Then: b.slots(w.Then)}
	}
	return x
}

// isPresent reports whether n is a parameter that is not NULL, or a cast of one.
func (b *binder) isPresent(n expr.Node) bool {
	n = b.Expand(n, plan.Ref)
	for cast, ok := n.(expr.Cast); ok && !cast.Try && !cast.Type.Kind.IsJSON(); cast, ok = n.(expr.Cast) {
		n = cast.X
	}
	p, ok := n.(expr.Param)
	return ok && !b.valueOf(p).IsNull() && !b.valueOf(p).Kind().IsJSON()
}

// selected returns the part of a CASE or coalesce that gives its value in all executions, or else s.
func (b *binder) selected(s *plan.Scalar) *plan.Scalar {
	var part expr.Node
	switch x := s.Node.(type) {
	case expr.Case:
		part = b.chosen(x)
	case expr.Call:
		if x.Name != "coalesce" {
			break
		}
		if v, _ := b.constant(x.Args[0], false); !v.IsNull() || b.isPresent(x.Args[0]) {
			part = x.Args[0]
		}
	}
	if part == nil {
		return s
	}
	value, err := b.compile(expr.Cast{X: part, Type: s.Type().Plain()}, false)
	if err != nil {
		return s
	}
	return value
}

// constant evaluates a bound expression, or with filter a condition, if it reads no columns or inputs.
func (b *binder) constant(n expr.Node, filter bool) (v datum.Value, ok bool) {
	s, err := b.compile(n, filter)
	if err != nil || len(s.Columns()) > 0 {
		return v, false
	}
	v, err = s.Eval(b.budget.Over(nullRow{}))
	return v, err == nil
}

// neverHolds reports whether a bound condition is constantly false or NULL.
func (b *binder) neverHolds(n expr.Node) bool {
	v, ok := b.constant(n, true)
	return ok && (v.IsNull() || !v.Bool())
}

// chosen returns the branch of a CASE that constant conditions select, or nil.
func (b *binder) chosen(x expr.Case) expr.Node {
	for _, w := range x.Whens {
		if _, ok := b.constant(w.Cond, true); !ok || x.Operand != nil {
			return nil
		} else if !b.neverHolds(w.Cond) {
			return w.Then
		}
	}
	return x.Else
}
