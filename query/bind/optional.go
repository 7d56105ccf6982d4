package bind

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/query/plan"
)

// Applications switch conditions off with parameters, as in $1 IS NULL OR id = $1. The plan is then
// made for the conditions that remain.

// switchSlots is slots for an operand of OR or a condition of CASE. It inlines the parameters of one
// that reads no columns.
func (b *binder) switchSlots(n expr.Node) expr.Node {
	switch x := n.(type) {
	case expr.Unary:
		if strings.HasSuffix(x.Op, "NULL") { // the signature decides it
			return b.slots(n)
		}
	case expr.Binary:
		if x.Op == "AND" || x.Op == "OR" {
			return expr.MapChildren(n, b.switchSlots)
		}
	}
	reads := false
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		b.grow()
		_, isColumn := n.(expr.Column)
		reads = reads || isColumn
		return n
	})
	if reads {
		return b.slots(n)
	}
	return n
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

// withoutDefault returns $1 for coalesce($1, ...) unless it is NULL.
func (b *binder) withoutDefault(s *plan.Scalar) *plan.Scalar {
	if call, _ := s.Node.(expr.Call); call.Name == "coalesce" && b.isPresent(call.Args[0]) {
		return b.scalar(converted(call.Args[0], b.scalar(call.Args[0]).Type(), s.Type()))
	}
	return s
}

// constant evaluates a bound expression, or with filter a condition, if it reads no columns or inputs.
func (b *binder) constant(n expr.Node, filter bool) (v expr.Value, ok bool) {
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
