package pgfunc

import (
	"math"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/sqltree"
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
		return nil, problem.New(problem.TypeMismatch, "cannot subscript type %s because it does not support subscripting", x.Type).WithState("42804")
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
