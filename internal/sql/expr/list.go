package expr

import (
	"slices"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
)

func (c *compiler) bindArray(n Array) (operand, error) {
	xs, err := c.bindAll(n.Elems)
	if err != nil {
		return operand{}, err
	}
	if len(xs) == 0 {
		return constantOf(ListOf(nil), listType(Type{})), nil
	}
	t, err := c.unify(xs, "a list")
	if err != nil {
		return operand{}, err
	}
	return applyN(xs, listType(t), func(vs []Value) (Value, error) { return ListOf(slices.Clone(vs)), nil }), nil
}

func listFunctions() []function {
	return []function{
		{call: "array_length(list)", about: "the number of elements", example: "array_length([1, 2, 3])", bind: (*compiler).listLength},
		{
			call: "list_contains(list, value)", aliases: "array_contains list_has", about: "whether the list contains the value", example: "list_contains([1, 2], 2)",
			bind: (*compiler).listContains,
		},
		{
			call: "list_has_any(list, other)", aliases: "array_has_any", about: "whether the lists have an element in common; equivalent to `&&`", example: "list_has_any([1, 2], [2, 3])",
			bind: exactly(2, (*compiler).listOverlap),
		},
		{
			call: "list_has_all(list, other)", aliases: "array_has_all", about: "whether the list contains all elements of `other`; equivalent to `@>`", example: "list_has_all([1, 2], [2, 3])",
			bind: exactly(2, (*compiler).listOverlap),
		},
		{
			call: "list_extract(list, place)", aliases: "array_extract list_element", about: "the element at position `place`, where 1 is the first and -1 is the last, or NULL if the position is out of range; equivalent to `list[place]`",
			gives: "the element type", example: "list_extract(['a', 'b'], -1)", bind: exactly(2, (*compiler).listElement),
		},
	}
}

func (c *compiler) listLength(name string, xs []operand) (operand, error) {
	if len(xs) == 1 && xs[0].typ.Kind == Null {
		return constantOf(Value{}, typeOf(BigInt)), nil
	}
	if len(xs) != 1 || xs[0].typ.Kind != List {
		return operand{}, wrongArguments(name, xs)
	}
	return strict1(xs[0], typeOf(BigInt), func(v Value) (Value, error) { return IntOf(BigInt, int64(len(*v.list))), nil }), nil
}

// listContains binds a function that reports whether a list has an element equal to a value. The
// result is NULL if the list is, or if the value is and the list is not empty.
func (c *compiler) listContains(name string, xs []operand) (operand, error) {
	if len(xs) != 2 || xs[0].typ.Kind != List && xs[0].typ.Kind != Null {
		return operand{}, wrongArguments(name, xs)
	}
	if x, ok := nullArgument(typeOf(Bool), xs[0]); ok {
		return x, nil
	}
	elem, ok := maxType(staticType{Type: *xs[0].typ.Elem}, xs[1].static(), false)
	if !ok || textAmongOthers(*xs[0].typ.Elem, xs[1].static()) {
		return operand{}, problem.New(problem.TypeMismatch, "a %s has no elements of %s", xs[0].typ, xs[1].typ)
	}
	list, err := c.castTo(xs[0], listType(elem))
	if err != nil {
		return operand{}, err
	}
	x, err := c.castTo(xs[1], elem)
	if err != nil {
		return operand{}, err
	}
	return applyTwo(list, x, typeOf(Bool), func(l, v Value) (Value, error) {
		if l.kind == Null || v.kind == Null && len(*l.list) > 0 {
			return Value{}, nil
		}
		for _, e := range *l.list {
			if e.kind != Null && compareSame(e, v) == 0 {
				return BoolOf(true), nil
			}
		}
		return BoolOf(false), nil
	}), nil
}

// textAmongOthers reports whether exactly one of two types is TEXT. Functions of lists cast between
// TEXT and other types only for literals, NULL and JSON.
func textAmongOthers(a Type, b staticType) bool {
	adapts := func(k Kind) bool { return k == Null || k == JSON }
	return b.lit != stringLit && (a.Kind == Text) != (b.Kind == Text) && !adapts(a.Kind) && !adapts(b.Kind)
}

// listOverlap binds the functions that report whether a list has any element of another list, or
// all of them. They ignore NULLs.
func (c *compiler) listOverlap(name string, xs []operand) (operand, error) {
	if null, ok := nullArgument(typeOf(Bool), xs...); ok {
		return null, nil
	}
	if xs[0].typ.Kind != List || xs[1].typ.Kind != List {
		return operand{}, wrongArguments(name, xs)
	}
	t, ok := maxType(xs[0].static(), xs[1].static(), false)
	if !ok || textAmongOthers(*xs[0].typ.Elem, staticType{Type: *xs[1].typ.Elem}) {
		return operand{}, wrongArguments(name, xs)
	}
	if err := c.castAll(xs, t); err != nil {
		return operand{}, err
	}
	all := strings.HasSuffix(name, "all")
	price := overlapPrice
	if isHashed(t.Elem.Kind) {
		price = func(v arguments) Cost { return costOfParts(len(*v[0].list)) }
	}
	return c.payingStrict(typeOf(Bool), costing(price, func(v arguments) (Value, error) {
		l, of := v[0], v[1]
		find := finder(slices.DeleteFunc(slices.Clone(*l.list), Value.IsNull))
		for _, e := range *of.list {
			if e.kind != Null && find(e) != all {
				return BoolOf(!all), nil
			}
		}
		return BoolOf(all), nil
	}), xs...), nil
}

// listElement binds a function that returns the element at an index. Indexes count from 1, or
// backwards from -1; beyond the list the result is NULL. The elements of a text are its characters.
func (c *compiler) listElement(name string, xs []operand) (operand, error) {
	if xs[0].typ.Kind == JSON { // DuckDB has j['key'], so a write can leave it to a query
		return operand{}, wrongArguments(name, xs)
	}
	if implicitCost(xs[1].static(), BigInt) < 0 {
		return operand{}, wrongArguments(name, xs)
	}
	t := typeOf(Text)
	if xs[0].typ.Kind == List {
		t = Type{}
	}
	if null, ok := nullArgument(t, xs...); ok {
		return null, nil
	}
	place, err := c.castTo(xs[1], typeOf(BigInt))
	if err != nil {
		return operand{}, err
	}
	if xs[0].typ.Kind == Text {
		return strict2(xs[0], place, typeOf(Text), func(s, n Value) (Value, error) {
			i := n.Int()
			if i < 0 {
				i += int64(utf8.RuneCountInString(s.str)) + 1
			}
			if i < 1 {
				return TextOf(""), nil
			}
			return substring(s.str, i, 1)
		}), nil
	}
	if xs[0].typ.Kind != List {
		return operand{}, wrongArguments(name, xs)
	}
	return strict2(xs[0], place, *xs[0].typ.Elem, func(l, n Value) (Value, error) {
		i, size := n.Int(), int64(len(*l.list))
		if i < 0 {
			i += size + 1
		}
		if i < 1 || i > size {
			return Value{}, nil
		}
		return (*l.list)[i-1], nil
	}), nil
}
