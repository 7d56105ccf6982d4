package builtin

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
)

// Quantifier splits an operator such as "= ANY" into the comparison and the quantifier. all is true
// for ALL.
func Quantifier(op string) (comparison string, all, ok bool) {
	if comparison, ok = strings.CutSuffix(op, " ANY"); ok {
		return comparison, false, true
	}
	comparison, ok = strings.CutSuffix(op, " ALL")
	return comparison, true, ok
}

// buildQuantified binds x = ANY(list) and its relatives: whether the comparison holds for one element,
// or for all. As with a subquery, the result is NULL if an element that is NULL could decide it. A
// NULL list counts as an empty one.
func buildQuantified(c *operand.Builder, op string, all bool, x, list operand.Operand) (operand.Operand, error) {
	m, ok := ComparisonOf(op)
	if !ok {
		return operand.Operand{}, unknownOperator(op)
	}
	if list.Type.Kind == datum.Null {
		return operand.ConstantOf(datum.BoolOf(all), datum.TypeOfKind(datum.Bool)), nil
	}
	if list.Type.Kind != datum.List {
		return operand.Operand{}, problem.New(problem.TypeMismatch, "ANY and ALL need a list, not %s", list.Type)
	}
	elem, ok := typing.ForComparison(x.Static(), typing.Static{Type: *list.Type.Elem}, m.equality())
	if !ok && (list.Literal || x.Type.Enum != nil) && list.Type.Elem.Kind == datum.Text { // a parameter, whose texts adapt as literals do
		elem, ok = x.Type, true
	}
	if list.Type.Elem.Kind == datum.Null { // the list is empty or has only NULLs
		elem, ok = x.Type, true
	}
	if !ok {
		return operand.Operand{}, problem.New(problem.TypeMismatch, "cannot compare %s with %s", x.Type, list.Type.Elem).WithHint("add an explicit cast")
	}
	x, err := c.CastTo(x, elem)
	if err != nil {
		return operand.Operand{}, err
	}
	if list, err = c.CastTo(list, datum.ListType(elem)); err != nil {
		return operand.Operand{}, err
	}
	compare := elem.Comparer()
	r := applyTwo(x, list, datum.TypeOfKind(datum.Bool), func(v, l datum.Value) (datum.Value, error) {
		if l.IsNull() {
			return datum.BoolOf(all), nil
		}
		answer := datum.BoolOf(all)
		for _, e := range *l.RawList() {
			if v.IsNull() || e.IsNull() {
				answer = datum.Value{}
			} else if holds := m.of(compare(v, e)); (holds.RawInt() != 0) != all {
				return holds, nil
			}
		}
		return answer, nil
	})
	if op == "=" && !all && list.Constant && list.Value.Kind() == datum.List {
		r.Limit = listedLimit(x, slices.DeleteFunc(slices.Clone(*list.Value.RawList()), datum.Value.IsNull))
	}
	return r, nil
}
