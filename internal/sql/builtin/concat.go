package builtin

import (
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
)

func lowerText(s string) string { return strings.ToLower(s) }

// buildConcat binds ||, which is NULL if an operand is. It joins two lists or two blobs; other operands
// are cast to text.
func buildConcat(c *operand.Builder, a, b operand.Operand) (operand.Operand, error) {
	t := datum.TypeOfKind(datum.Text)
	switch {
	case a.Type.Kind == datum.List || b.Type.Kind == datum.List:
		return concatLists(c, a, b)
	case a.Type.Kind == datum.Null && b.Type.Kind == datum.Null:
		t = datum.Type{}
	case a.Type.Kind == datum.Blob && b.Type.Kind == datum.Blob:
		t = datum.TypeOfKind(datum.Blob)
	}
	if x, ok := nullArgument(datum.Type{}, a, b); ok {
		return x, nil
	}
	a, b, err := castPair(c, a, b, t, t)
	if err != nil {
		return operand.Operand{}, err
	}
	return operand.Strict2(a, b, t, func(x, y datum.Value) (datum.Value, error) {
		if err := datum.CheckTextSize(len(x.RawString()) + len(y.RawString())); err != nil {
			return datum.Value{}, err
		}
		return datum.StringOf(t.Kind, x.RawString()+y.RawString()), nil
	}), nil
}

func concatLists(c *operand.Builder, a, b operand.Operand) (operand.Operand, error) {
	if x, ok := nullArgument(datum.Type{}, a, b); ok {
		return x, nil
	}
	if a.Type.Kind != datum.List || b.Type.Kind != datum.List {
		return operand.Operand{}, problem.New(problem.TypeMismatch, "cannot join %s and %s", a.Type, b.Type).
			WithHint("add an explicit cast")
	}
	elem, ok := typing.Common(typing.Static{Type: *a.Type.Elem}, typing.Static{Type: *b.Type.Elem}, false)
	if !ok {
		return operand.Operand{}, problem.New(problem.TypeMismatch, "cannot join %s and %s", a.Type, b.Type).
			WithHint("add an explicit cast")
	}
	t := datum.ListType(elem)
	a, b, err := castPair(c, a, b, t, t)
	if err != nil {
		return operand.Operand{}, err
	}
	return operand.Strict2(a, b, t, func(x, y datum.Value) (datum.Value, error) {
		out := make([]datum.Value, 0, len(*x.RawList())+len(*y.RawList()))
		return datum.ListOf(append(append(out, *x.RawList()...), *y.RawList()...)), nil
	}), nil
}

// JoinBytes is the operator that stands for || in these places. It casts both operands to BLOB if
// one is a BLOB, and is || otherwise. DuckDB has a macro of this name. It is never stored.
const JoinBytes = "@||"

// joinBytes binds JoinBytes.
func joinBytes(c *operand.Builder, a, b operand.Operand) (operand.Operand, error) {
	if (a.Type.Kind == datum.Blob) == (b.Type.Kind == datum.Blob) {
		return buildConcat(c, a, b)
	}
	c.Marks.Casts = true
	xs := []operand.Operand{a, b}
	for i, x := range xs {
		if x.Type.Kind == datum.Blob || x.Type.Kind == datum.Null {
			continue
		}
		text, err := c.CastTo(x, datum.TypeOfKind(datum.Text))
		if err != nil {
			return operand.Operand{}, err
		}
		xs[i] = c.Convert(text, datum.TypeOfKind(datum.Blob))
	}
	return buildConcat(c, xs[0], xs[1])
}
