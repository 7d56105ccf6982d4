package datum

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// CommonType is TypeOf, but the element type of a list holds all elements, and a decimal has a digit
// before the point.
func CommonType(v Value) Type {
	if v.kind != List {
		t := TypeOf(v)
		if t.Kind == Decimal && t.Precision == t.Scale && t.Precision < numeric.MaxPrecision {
			t.Precision++
		}
		return t
	}
	var elem Type
	for _, e := range *v.list {
		elem = widerType(elem, CommonType(e))
	}
	return ListType(elem)
}

// widerType returns the type that holds two elements of a list.
func widerType(a, b Type) Type {
	switch {
	case a.Kind == Null:
		return b
	case a.Kind == List && b.Kind == List:
		return ListType(widerType(*a.Elem, *b.Elem))
	case a.Kind == Decimal && b.Kind == Decimal:
		return CommonDecimal(a, b)
	}
	return a
}

// elementType returns the element type of the list v, whose static type is t. That type lacks a
// level if it comes from a first element that is empty.
func elementType(v Value, t Type) Type {
	if t.Elem == nil {
		t = TypeOf(v)
	}
	return *t.Elem
}

// WithDocument returns the list v together with the JSON array that it was read from. The elements
// of a list have one type, so the list alone would turn [1, 2.5] into [1.0, 2.5]. The document is not
// part of the value: casts, comparisons and AppendValue ignore it.
func (v Value) WithDocument(document string) Value {
	if v.kind == List {
		v.str = document
	}
	return v
}

// Document returns the JSON value that WithDocument has given to a list. Without one it returns v and
// false.
func (v Value) Document() (Value, bool) {
	if v.kind != List || v.str == "" {
		return v, false
	}
	return JSONOf(v.str), true
}

// CheckSharedArray is for a parameter that a query uses as JSON and perhaps also as a list. DuckDB
// has one value for all uses, so the parameter is refused if its list is other JSON than its document.
func CheckSharedArray(v Value) error {
	document, ok := v.Document()
	if !ok {
		return nil
	}
	list, err := Convert(v.WithDocument(""), TypeOfKind(JSON))
	if err != nil || list.str == document.str {
		return err
	}
	return problem.New(problem.TypeMismatch, "the parameter %s has several uses, and is %s as a list", problem.Shorten(document.str), problem.Shorten(list.str)).
		WithHint("cast it to JSONB wherever it is JSON, and send another parameter where it is a list")
}
