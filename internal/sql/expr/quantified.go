package expr

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

// quantifier splits an operator such as "= ANY" into the comparison and the quantifier. all is true
// for ALL.
func quantifier(op string) (comparison string, all, ok bool) {
	if comparison, ok = strings.CutSuffix(op, " ANY"); ok {
		return comparison, false, true
	}
	comparison, ok = strings.CutSuffix(op, " ALL")
	return comparison, true, ok
}

// quantified binds x = ANY(list) and its relatives: whether the comparison holds for one element,
// or for all. As with a subquery, the result is NULL if an element that is NULL could decide it. A
// NULL list counts as an empty one.
func (c *compiler) quantified(op string, all bool, x, list operand) (operand, error) {
	m, ok := comparisonOf(op)
	if !ok {
		return operand{}, unknownOperator(op)
	}
	if list.typ.Kind == Null {
		return constantOf(BoolOf(all), typeOf(Bool)), nil
	}
	if list.typ.Kind != List {
		return operand{}, problem.New(problem.TypeMismatch, "ANY and ALL need a list, not %s", list.typ)
	}
	elem, ok := comparisonType(x.static(), staticType{Type: *list.typ.Elem}, m.equality())
	if !ok && (list.literal || x.typ.Enum != nil) && list.typ.Elem.Kind == Text { // a parameter, whose texts adapt as literals do
		elem, ok = x.typ, true
	}
	if list.typ.Elem.Kind == Null { // the list is empty or has only NULLs
		elem, ok = x.typ, true
	}
	if !ok {
		return operand{}, problem.New(problem.TypeMismatch, "cannot compare %s with %s", x.typ, list.typ.Elem).WithHint("add an explicit cast")
	}
	x, err := c.castTo(x, elem)
	if err != nil {
		return operand{}, err
	}
	if list, err = c.castTo(list, listType(elem)); err != nil {
		return operand{}, err
	}
	compare := elem.Comparer()
	r := applyTwo(x, list, typeOf(Bool), func(v, l Value) (Value, error) {
		if l.kind == Null {
			return BoolOf(all), nil
		}
		answer := BoolOf(all)
		for _, e := range *l.list {
			if v.kind == Null || e.kind == Null {
				answer = Value{}
			} else if holds := m.of(compare(v, e)); (holds.lo != 0) != all {
				return holds, nil
			}
		}
		return answer, nil
	})
	if op == "=" && !all && list.constant && list.val.kind == List {
		r.limit = listedLimit(x, slices.DeleteFunc(slices.Clone(*list.val.list), Value.IsNull))
	}
	return r, nil
}
