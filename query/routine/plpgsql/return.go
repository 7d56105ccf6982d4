package plpgsql

import (
	"fmt"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
)

func (a *Activation) doReturn(x *syntax.Return) jump {
	switch {
	case x.Next && x.Value == nil:
		a.emit(a.outputs())
	case x.Next:
		a.emit(a.result(a.evaluate(x.Value), "wrong record type supplied in RETURN NEXT"))
	case x.Value != nil:
		a.returned = a.evaluate(x.Value)
		fallthrough
	default:
		return jump{kind: returning}
	}
	return jump{}
}

// outputs returns the result that the OUT parameters make up.
func (a *Activation) outputs() Value {
	all := a.Function.Outputs
	if len(all) == 1 && !a.Function.Procedure {
		return a.convert(a.slots[all[0].Slot].Value, a.Result)
	}
	row := Value{Type: a.Result, Fields: make([]datum.Value, len(all))}
	for i, v := range all {
		row.Fields[i] = a.slots[v.Slot].Packed().Value
	}
	return row
}

// result converts a returned value. The fields of a row must already have the right types.
func (a *Activation) result(v Value, mismatch string) Value {
	switch {
	case !a.Result.IsRow(), v.IsNull():
	case !v.Type.IsRow():
		fail("42804", "cannot return non-composite value from function returning composite type")
	case a.Result.Fields != nil && v.Type.Fields != nil:
		checkFields(v.Type.Fields, a.Result.Fields, mismatch)
	}
	return a.convert(v, a.Result)
}

func checkFields(got, want []pgvalue.Column, mismatch string) {
	differ := func(format string, args ...any) {
		p := refusal("42804", "%s", mismatch)
		p.Detail = fmt.Sprintf(format, args...)
		check(p)
	}
	if len(got) != len(want) {
		differ("Number of returned columns (%d) does not match expected column count (%d).", len(got), len(want))
	}
	for i := range got {
		// A column does not always tell varchar from text, so the string types match each other.
		if g, w := &got[i].Type, &want[i].Type; g.OID != w.OID && (!isString(*g) || !isString(*w)) {
			differ("Returned type %s does not match expected type %s in column %d.", g, w, i+1)
		}
	}
}

func isString(t pgvalue.Type) bool {
	for t.IsArray() {
		t = t.Element()
	}
	return t.Definition().Category == 'S'
}

// ResultColumns returns the columns that a query with some columns must have to give values of type
// t. whole tells that such a value is the only column, and not the row.
func ResultColumns(t pgvalue.Type, columns []pgvalue.Column) (want []pgvalue.Column, whole bool) {
	switch {
	case !t.IsRow(), len(columns) == 1 && columns[0].Type.IsRow() && (len(t.Fields) != 1 || !t.Fields[0].Type.IsRow()):
		return []pgvalue.Column{{Type: t}}, true
	case t.Fields == nil:
		return columns, false
	}
	return t.Fields, false
}

func (a *Activation) returnQuery(x *syntax.ReturnQuery) {
	r := a.rows(x.Source)
	defer r.All.Close()
	want, _ := ResultColumns(a.Result, r.Columns)
	if a.Result.IsRow() && a.Result.Fields != nil {
		want = a.Result.Fields
	}
	checkFields(r.Columns, want, "structure of query does not match function result type")
	a.emitAll(r, !a.Result.IsRow())
	a.rowCount = r.Count
	a.setFound(r.Count > 0)
}

func (a *Activation) emitAll(r Result, whole bool) {
	for i := range r.All.Len() {
		check(admission.Yield(a.ctx))
		a.emit(a.fromRow(rowOf(r.Columns, must(r.All.At(i))), whole))
	}
}

func (a *Activation) fromRow(row Value, whole bool) Value {
	if whole {
		row = fieldOf(&row, 0)
	}
	return a.convert(row, a.Result)
}

// sqlResult runs the last statement of an SQL function.
func (a *Activation) sqlResult(x *syntax.Result) {
	limit := 1
	if a.Function.Set {
		limit = 0
	}
	r := a.query(x.Source, limit, a.Function.Set)
	defer r.All.Close()
	switch want, whole := ResultColumns(a.Result, r.Columns); {
	case r.Columns == nil || len(want) != len(r.Columns):
		fail("42P13", "return type mismatch in function declared to return %s", a.Result)
	case a.Function.Set:
		a.emitAll(r, whole)
	case r.First != nil:
		a.returned = a.fromRow(rowOf(r.Columns, r.First), whole)
	}
}

// checkDimensions refuses an array that the caller's type cannot hold.
func checkDimensions(v datum.Value, t pgvalue.Type) {
	for range dimensionsOf(v) {
		if !t.IsArray() {
			check(problem.New(problem.Unsupported, "a routine cannot return an array with several dimensions").WithHint("return it as jsonb"))
		}
		t = t.Element()
	}
}
