package plpgsql

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
)

// extend runs an Append. It avoids copying the array, so that a loop can fill one in linear time.
func (a *Activation) extend(x *syntax.Append) {
	v := x.Target.Variable
	if !a.canPush(v) {
		a.assign(x.Target, a.evaluate(x.Value))
		return
	}
	tail := a.evaluate(x.Tail)
	if canHold(v.Type.Element(), tail.Type) {
		a.push(v, tail)
		return
	}
	r := must(a.Host.Query(a.ctx, Query{Form: Form{Text: x.General}, Variables: Positional{a.slots[v.Slot].Packed(), tail.Packed()}}))
	a.assign(x.Target, Value{Type: r.Columns[0].Type, Datum: r.First[0]})
}

// canHold reports whether the elements of an array certainly have a common type with t.
func canHold(element, t pgvalue.Type) bool {
	if element.IsRow() {
		return t.IsRow()
	}
	category := element.Definition().Category
	return t.OID == element.OID || (category == 'N' || category == 'S') && category == t.Definition().Category
}

// canPush reports whether a variable is an ordinary array with one dimension.
func (a *Activation) canPush(v *syntax.Variable) bool {
	s := &a.slots[v.Slot]
	return !v.Constant && v.Type.IsArray() && v.Type.Domain == nil && !v.Type.Element().IsArray() && !s.Type.FromZero && dimensionsOf(s.Datum) <= 1
}

// push adds an element to a variable for which canPush holds. Its earlier values share the other elements.
func (a *Activation) push(v *syntax.Variable, element Value) {
	s, x := &a.slots[v.Slot], a.part(element, v.Type.Element())
	bytes := perValue + x.Size()
	check(a.Host.Reserve(bytes))
	if s.pushed == nil {
		s.pushed = slices.Clip(s.elements())
	}
	s.pushed, s.bytes = append(s.pushed, x), s.bytes+bytes
	s.Value = Value{Type: v.Type, Datum: datum.ListOf(slices.Clip(s.pushed))}
}

// elements returns those of an array, which may be NULL.
func (v *Value) elements() []datum.Value {
	if v.IsNull() {
		return nil
	}
	return v.Datum.List()
}
