package pgfunc

import (
	"math"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// Subscript translates x[index] for an array, a vector or jsonb.
func (e *Env) Subscript(x, index Expr) (Expr, error) {
	if x = x.current(); x.Type.OID == pgvalue.JSONB {
		step, err := e.Coerce(index, pgvalue.Builtin(pgvalue.Text), Assignment)
		return exprOf(pgvalue.JSONB, sqltree.Call.With("jsonb_extract_path", x.Node, step.Node)), err
	}
	if n, ok := index.integer(); ok && n == 0 && x.Type.OID == pgvalue.Name { // its first byte
		return e.Coerce(exprOf(pgvalue.Text, x.Node), pgvalue.Builtin(pgvalue.Char), Explicit)
	}
	place, err := e.listPosition(x, &index, 0)
	if err != nil {
		return x, err
	}
	return Expr{Node: sqltree.Call.With("list_extract", x.Node, place), Type: x.Type.Element()}, nil
}

// Slice translates x[low:high]. A bound may be nil.
func (e *Env) Slice(x Expr, low, high *Expr) (Expr, error) {
	x = x.current()
	first, err := e.listPosition(x, low, 1)
	if err != nil {
		return x, err
	}
	last, err := e.listPosition(x, high, math.MaxInt32)
	return Expr{Node: sqltree.Call.With("list_slice", x.Node, first, last), Type: x.Type.Element().Array()}, err
}

// listPosition converts a subscript to a position that counts from 1 and is never negative.
func (e *Env) listPosition(x Expr, index *Expr, omitted int) (*sqltree.Node, error) {
	if !x.Type.IsArray() {
		return nil, cannotSubscript(x.Type)
	}
	if index == nil {
		return sqltree.Int(omitted), nil
	}
	i, err := e.Coerce(*index, pgvalue.Builtin(pgvalue.Int4), Assignment)
	n, constant := i.integer()
	if isVectorType(x.Type) || x.fromVector {
		n, i.Node = n+1, sqltree.Fill("($1 + 1)", i.Node)
	}
	switch {
	case constant:
		return sqltree.Int(max(n, 0)), err
	case omitted == 0: // the element at 0 is NULL, as is the one at NULL
		return sqltree.Fill("greatest($1, 0)", i.Node), err
	}
	return sqltree.Fill("(CASE WHEN $1 IS NOT NULL THEN greatest($1, 0) END)", i.Node), err
}

// WithElement returns an array or jsonb after an assignment to its subscripts.
func (e *Env) WithElement(whole Expr, subscripts []Expr, value Expr) (Expr, error) {
	switch t := whole.Type; {
	case t.OID == pgvalue.JSONB:
		return e.withMember(whole, subscripts, value)
	case !t.IsArray():
		return whole, cannotSubscript(t)
	case len(subscripts) > 1 || t.Element().IsArray():
		return whole, notSupported("an assignment to an element of a multidimensional array")
	}
	index, err := e.Coerce(subscripts[0], pgvalue.Builtin(pgvalue.Int4), Assignment)
	if err != nil {
		return whole, err
	}
	element := withoutModifier(whole.Type.Element())
	if value, err = e.Coerce(value, element, Assignment); err != nil {
		return whole, err
	}
	if element.OID == pgvalue.Numeric { // the column rounds or refuses further digits
		element = covering([]pgvalue.Type{whole.Type.Element(), value.Type})
	}
	return arrayOfTexts(sqltree.Call.With("pg_array_assign", whole.Node, index.Node, value.Node), element), nil
}

// WithSlice returns an array after an assignment to whole[low:high]. A bound may be nil.
func (e *Env) WithSlice(whole Expr, low, high *Expr, value Expr) (_ Expr, err error) {
	if !whole.Type.IsArray() {
		return whole, cannotSubscript(whole.Type)
	}
	element := withoutModifier(whole.Type.Element())
	if element.IsArray() {
		return whole, notSupported("an assignment to a slice of a multidimensional array")
	}
	if !canCast(value.current().Type, element.Array(), Assignment) {
		return whole, problem.New(problem.TypeMismatch, "subscripted assignment requires type %s but expression is of type %s", whole.Type, value.Type).WithState("42804")
	}
	if value, err = e.Coerce(value, element.Array(), Assignment); err != nil {
		return whole, err
	}
	args, given := []*sqltree.Node{whole.Node, value.Node}, ""
	if low != nil {
		given = "l"
	}
	if high != nil {
		given += "h"
	}
	for _, bound := range []*Expr{low, high} {
		index := Expr{Node: sqltree.Int(1)}
		if bound != nil {
			if index, err = e.Coerce(*bound, pgvalue.Builtin(pgvalue.Int4), Assignment); err != nil {
				return whole, err
			}
		}
		args = append(args, index.Node)
	}
	if element.OID == pgvalue.Numeric { // the column rounds or refuses further digits
		element = covering([]pgvalue.Type{whole.Type.Element(), baseOf(value.Type)})
	}
	return arrayOfTexts(sqltree.Call.With("pg_array_assign_slice", append(args, sqltree.String.With(given))...), element), nil
}

func (e *Env) withMember(doc Expr, subscripts []Expr, value Expr) (_ Expr, err error) {
	path, empty := make([]Expr, len(subscripts)), "{}"
	if isIntegerType(subscripts[0].Type) {
		empty = "[]"
	}
	for i, x := range subscripts {
		if path[i], err = e.Coerce(x, pgvalue.Builtin(pgvalue.Text), Assignment); err != nil {
			return doc, err
		}
	}
	if value, err = e.Coerce(value, pgvalue.Builtin(pgvalue.JSONB), Assignment); err != nil {
		return doc, err
	}
	const template = "pg_jsonb_assign(coalesce($1, CAST($2 AS JSONB)), $3, $4)"
	return exprOf(pgvalue.JSONB, sqltree.Fill(template, doc.Node, sqltree.String.With(empty), sqltree.Array.Of(Nodes(path)...), value.Node)), nil
}

func cannotSubscript(t pgvalue.Type) error {
	return problem.New(problem.TypeMismatch, "cannot subscript type %s because it does not support subscripting", t).WithState("42804")
}
