// Package quotient keeps a division exact when DuckDB computes the value for an exact column.
package quotient

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// A quotient is a DOUBLE in DuckDB, and so is a CASE of which one result is a quotient. To store what
// expr.ForColumn computes, the query returns such a value as a list of texts: the index of the formula
// that applies, DuckDB's result, its type, and the operands, of which those that are floats are NULL.

// Formulas has the formulas of a value for a column. It is nil if the query returns the value itself.
type Formulas []*parse.Formula

// Of returns the formulas of a value if it divides and its column holds exact numbers.
func Of(text string, value parse.Part, column row.Column) Formulas {
	// Operands are repeated, which a parameter ? cannot be.
	if written := value.Of(text); !expr.IsExactColumn(column.Type) || !strings.Contains(written, "/") || strings.Contains(written, "?") {
		return nil
	}
	all := parse.Formulas(text, value)
	tooLong := func(f *parse.Formula) bool { return len(f.Operands()) > expr.MaxExactOperands }
	if !slices.ContainsFunc(all, (*parse.Formula).Divides) || slices.ContainsFunc(all, tooLong) {
		return nil
	}
	return all
}

// Lists returns the value with a list in place of each formula.
func (fs Formulas) Lists(text string, value parse.Part) *sqltree.Node {
	var pieces []*sqltree.Node
	around := func(before string, p parse.Part, after string) {
		pieces = append(pieces, sqltree.Word.With(before), sqltree.ExcerptOf(text, parse.Clause{Part: p}), sqltree.Word.With(after))
	}
	at := value.Start
	for i, f := range fs {
		around("", parse.Part{Start: at, End: f.Text.Start}, "")
		around(" CASE WHEN (", f.Text, ") IS NOT NULL THEN ['"+strconv.Itoa(i)+"'")
		around(", (", f.Text, ")::DOUBLE::VARCHAR")
		around(", typeof((", f.Text, "))")
		operands := []parse.Part{f.Text}
		if f.Divides() {
			operands = f.Operands()
		}
		for _, operand := range operands {
			around(", CASE WHEN typeof((", operand, ")) NOT IN ('DOUBLE', 'FLOAT')")
			around(" THEN (", operand, ")::VARCHAR END")
		}
		pieces, at = append(pieces, sqltree.Word.With("] END ")), f.Text.End
	}
	around("", parse.Part{Start: at, End: value.End}, "")
	return sqltree.Joined.Of(pieces...)
}

// value returns the value for a column of type t, given what the query has returned for it.
func (fs Formulas) value(v datum.Value, t datum.Type) (datum.Value, error) {
	if v.Kind() != datum.List {
		return v, nil
	}
	i, _ := strconv.Atoi(v.List()[0].Str())
	inexact, single, operands := v.List()[1], v.List()[2].Str() == "FLOAT", v.List()[3:]
	if !fs[i].Divides() && !operands[0].IsNull() {
		return datum.Convert(operands[0], t.Plain())
	}
	if fs[i].Divides() && t.Kind == datum.Decimal {
		if text, ok := fraction(fs[i], &operands).Text(t.Scale); ok {
			return text, nil
		}
	}
	if single {
		return datum.Convert(inexact, datum.Type{Kind: datum.Real})
	}
	return datum.Convert(inexact, datum.Type{Kind: datum.Double})
}

// Columns has those columns of a query that are lists in place of values.
type Columns []quotientColumn

type quotientColumn struct {
	Formulas
	index  int
	column row.Column
}

// Note adds the column of the query with an index, unless it is the value itself.
func (qs *Columns) Note(index int, q Formulas, column row.Column) {
	if q != nil {
		*qs = append(*qs, quotientColumn{q, index, column})
	}
}

// Resolve returns a row of the query with values in place of the lists.
func (qs *Columns) Resolve(row []datum.Value) (_ []datum.Value, err error) {
	if len(*qs) > 0 {
		row = slices.Clone(row)
	}
	for _, q := range *qs {
		if row[q.index], err = q.value(row[q.index], q.column.Type); err != nil {
			return nil, datum.InColumn(q.column.Name, err)
		}
	}
	return row, nil
}

// fraction takes the operands of f and computes it.
func fraction(f *parse.Formula, operands *[]datum.Value) datum.Fraction {
	switch {
	case f == nil: // before a sign
		return datum.FractionOf(datum.IntOf(datum.Integer, 0))
	case f.Op == 0:
		v := (*operands)[0]
		*operands = (*operands)[1:]
		return datum.FractionOf(v)
	}
	return fraction(f.L, operands).Apply(f.Op, fraction(f.R, operands))
}
