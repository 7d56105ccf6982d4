package builtin

import (
	"slices"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
)

// NewList builds a list constructor.
func NewList(c *operand.Builder, xs []operand.Operand) (operand.Operand, error) {
	if len(xs) == 0 {
		return operand.ConstantOf(datum.ListOf(nil), datum.ListType(datum.Type{})), nil
	}
	t, err := unify(c, xs, "a list")
	if err != nil {
		return operand.Operand{}, err
	}
	return operand.ApplyN(xs, datum.ListType(t), func(vs []datum.Value) (datum.Value, error) { return datum.ListOf(slices.Clone(vs)), nil }), nil
}

func listFunctions() []function {
	return []function{
		{call: "array_length(list)", about: "the number of elements", example: "array_length([1, 2, 3])", bind: listLength},
		{
			call: "list_contains(list, value)", aliases: "array_contains list_has", about: "whether the list contains the value", example: "list_contains([1, 2], 2)",
			bind: listContains,
		},
		{
			call: "list_has_any(list, other)", aliases: "array_has_any", about: "whether the lists have an element in common; equivalent to `&&`", example: "list_has_any([1, 2], [2, 3])",
			bind: exactly(2, listOverlap),
		},
		{
			call: "list_has_all(list, other)", aliases: "array_has_all", about: "whether the list contains all elements of `other`; equivalent to `@>`", example: "list_has_all([1, 2], [2, 3])",
			bind: exactly(2, listOverlap),
		},
		{
			call: "list_extract(list, place)", aliases: "array_extract list_element", about: "the element at position `place`, where 1 is the first and -1 is the last, or NULL if the position is out of range; equivalent to `list[place]`",
			gives: "the element type", example: "list_extract(['a', 'b'], -1)", bind: exactly(2, listElement),
		},
	}
}

func listLength(_ *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	if len(xs) == 1 && xs[0].Type.Kind == datum.Null {
		return operand.ConstantOf(datum.Value{}, datum.TypeOfKind(datum.BigInt)), nil
	}
	if len(xs) != 1 || xs[0].Type.Kind != datum.List {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	return operand.Strict1(xs[0], datum.TypeOfKind(datum.BigInt), func(v datum.Value) (datum.Value, error) {
		return datum.IntOf(datum.BigInt, int64(len(*v.RawList()))), nil
	}), nil
}

// listContains binds a function that reports whether a list has an element equal to a value. The
// result is NULL if the list is, or if the value is and the list is not empty.
func listContains(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	if len(xs) != 2 || xs[0].Type.Kind != datum.List && xs[0].Type.Kind != datum.Null {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	if x, ok := nullArgument(datum.TypeOfKind(datum.Bool), xs[0]); ok {
		return x, nil
	}
	elem, ok := typing.Common(typing.Static{Type: *xs[0].Type.Elem}, xs[1].Static(), false)
	if !ok || textAmongOthers(*xs[0].Type.Elem, xs[1].Static()) {
		return operand.Operand{}, problem.New(problem.TypeMismatch, "a %s has no elements of %s", xs[0].Type, xs[1].Type)
	}
	list, x, err := castPair(c, xs[0], xs[1], datum.ListType(elem), elem)
	if err != nil {
		return operand.Operand{}, err
	}
	return applyTwo(list, x, datum.TypeOfKind(datum.Bool), func(l, v datum.Value) (datum.Value, error) {
		if l.IsNull() || v.IsNull() && len(*l.RawList()) > 0 {
			return datum.Value{}, nil
		}
		for _, e := range *l.RawList() {
			if e.Kind() != datum.Null && datum.CompareSame(e, v) == 0 {
				return datum.BoolOf(true), nil
			}
		}
		return datum.BoolOf(false), nil
	}), nil
}

// textAmongOthers reports whether exactly one of two types is TEXT. Functions of lists cast between
// TEXT and other types only for literals, NULL and JSON.
func textAmongOthers(a datum.Type, b typing.Static) bool {
	adapts := func(k datum.Kind) bool { return k == datum.Null || k == datum.JSON }
	return b.Literal != typing.StringLiteral && (a.Kind == datum.Text) != (b.Kind == datum.Text) && !adapts(a.Kind) && !adapts(b.Kind)
}

// listOverlap binds the functions that report whether a list has any element of another list, or
// all of them. They ignore NULLs.
func listOverlap(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	if null, ok := nullArgument(datum.TypeOfKind(datum.Bool), xs...); ok {
		return null, nil
	}
	if xs[0].Type.Kind != datum.List || xs[1].Type.Kind != datum.List {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	t, ok := typing.Common(xs[0].Static(), xs[1].Static(), false)
	if !ok || textAmongOthers(*xs[0].Type.Elem, typing.Static{Type: *xs[1].Type.Elem}) {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	if err := c.CastAll(xs, t); err != nil {
		return operand.Operand{}, err
	}
	all := strings.HasSuffix(name, "all")
	price := overlapPrice
	if operand.IsHashed(t.Elem.Kind) {
		price = func(v operand.Arguments) datum.Cost { return datum.CostOfParts(len(*v[0].RawList())) }
	}
	return c.PayingStrict(datum.TypeOfKind(datum.Bool), costing(price, func(v operand.Arguments) (datum.Value, error) {
		l, of := v[0], v[1]
		find := finder(slices.DeleteFunc(slices.Clone(*l.RawList()), datum.Value.IsNull))
		for _, e := range *of.RawList() {
			if e.Kind() != datum.Null && find(e) != all {
				return datum.BoolOf(!all), nil
			}
		}
		return datum.BoolOf(all), nil
	}), xs...), nil
}

// listElement binds a function that returns the element at an index. Indexes count from 1, or
// backwards from -1; beyond the list the result is NULL. The elements of a text are its characters.
func listElement(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	if xs[0].Type.Kind == datum.JSON { // DuckDB has j['key'], so a write can leave it to a query
		return operand.Operand{}, wrongArguments(name, xs)
	}
	if typing.ImplicitCost(xs[1].Static(), datum.BigInt) < 0 {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	t := datum.TypeOfKind(datum.Text)
	if xs[0].Type.Kind == datum.List {
		t = datum.Type{}
	}
	if null, ok := nullArgument(t, xs...); ok {
		return null, nil
	}
	place, err := c.CastTo(xs[1], datum.TypeOfKind(datum.BigInt))
	if err != nil {
		return operand.Operand{}, err
	}
	if xs[0].Type.Kind == datum.Text {
		return operand.Strict2(xs[0], place, datum.TypeOfKind(datum.Text), func(s, n datum.Value) (datum.Value, error) {
			i := n.Int()
			if i < 0 {
				i += int64(utf8.RuneCountInString(s.RawString())) + 1
			}
			if i < 1 {
				return datum.TextOf(""), nil
			}
			return substring(s.RawString(), i, 1)
		}), nil
	}
	if xs[0].Type.Kind != datum.List {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	return operand.Strict2(xs[0], place, *xs[0].Type.Elem, func(l, n datum.Value) (datum.Value, error) {
		i, size := n.Int(), int64(len(*l.RawList()))
		if i < 0 {
			i += size + 1
		}
		if i < 1 || i > size {
			return datum.Value{}, nil
		}
		return (*l.RawList())[i-1], nil
	}), nil
}
