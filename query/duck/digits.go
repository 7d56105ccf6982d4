package duck

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

// A decimal whose values may have their own digits is two columns in a full view, as in a data file: the
// truncated number, and the text of each value that has such digits. Package read combines them.

// digitsPlaces returns the positions of the columns of s that have a datafile.DigitsColumn in a full view.
func digitsPlaces(s *row.Schema) (places []int) {
	for i := range s.Columns {
		if s.Columns[i].Type.MayHaveDigits() {
			places = append(places, i)
		}
	}
	return places
}

// DigitsColumns returns the names of those additional columns.
func DigitsColumns(s *row.Schema) (names []string) {
	for _, i := range digitsPlaces(s) {
		names = append(names, datafile.DigitsColumn(s.Columns[i].ID))
	}
	return names
}

// DigitsOwner returns the column whose digits a column of a full view has, or nil if it is another.
func DigitsOwner(s *row.Schema, name string) *row.Column {
	if i := slices.Index(DigitsColumns(s), name); i >= 0 {
		return &s.Columns[digitsPlaces(s)[i]]
	}
	return nil
}

// digitsOf returns the value of the datafile.DigitsColumn for v.
func digitsOf(v datum.Value) datum.Value {
	if !v.HasOwnDigits() {
		return datum.Value{}
	}
	return datum.TextOf(v.OwnText())
}

// ExactText returns the SQL for the text of a decimal column, with its own digits. prefix qualifies names.
func ExactText(prefix string, c *row.Column) string {
	value := prefix + sqlquote.Ident(c.Name)
	text := fmt.Sprintf("pg_output(%s, %d, true)", value, pgvalue.Numeric)
	if c.Type.Kind == datum.List {
		text = "CAST(" + value + " AS TEXT)"
	}
	return "coalesce(" + prefix + sqlquote.Ident(datafile.DigitsColumn(c.ID)) + ", " + text + ")"
}

// Widened returns the SQL for a column of a full view with the scale that suits its long values. If no scale
// holds them, they get an odd last digit, so that they still compare correctly with shorter numbers. With strict,
// such a value is an error instead.
func Widened(c *row.Column, e extent.Extent, strict bool) string {
	t, exact := e.Holding(c.Type.Plain())
	digits := sqlquote.Ident(datafile.DigitsColumn(c.ID))
	text := digits
	switch {
	case exact:
	case strict && t.Kind == datum.List:
		text = fmt.Sprintf("pg_numeric_fit(CAST(%s AS %s), %d, 'exact')", digits, textsLike(t), t.Base().Scale)
	case strict:
		text = fmt.Sprintf("pg_long_text(pg_long_round(%s, %d, 'exact'), false)", digits, t.Scale)
	case t.Kind == datum.Decimal:
		text = fmt.Sprintf("pg_long_fit(%s, %d, %d, 'odd')", digits, numeric.MaxPrecision, t.Scale)
	}
	return fmt.Sprintf("CASE WHEN %s IS NULL THEN CAST(%s AS %s) ELSE CAST(%s AS %[3]s) END", digits, sqlquote.Ident(c.Name), t, text)
}

// textsLike returns the type of a list of texts with the dimensions of t.
func textsLike(t datum.Type) datum.Type {
	if t.Kind == datum.List {
		return datum.ListType(textsLike(*t.Elem))
	}
	return datum.TypeOfKind(datum.Text)
}

// Evaluated returns the SQL that evaluates an expression on a view of s with package expr, which knows the own
// digits of values. It must be a full view if a column is long. The result is the text of a value of type t, or
// NULL if the evaluation fails.
func Evaluated(n expr.Node, t datum.Type, s *row.Schema, extents extent.Table) string {
	call := conversionCall{Conversion: &row.Conversion{Expr: expr.Encode(n)}, Result: row.Column{Type: t}}
	var inputs strings.Builder
	for _, i := range s.PlacesIn(n) {
		c := &s.Columns[i]
		input := "CAST(" + sqlquote.Ident(c.Name) + " AS " + heldType(c.Type).InDuckDB() + ")"
		if extents[c.ID].IsLong() {
			input = ExactText("", c)
		}
		call.Inputs = append(call.Inputs, row.Column{Name: c.Name, Type: c.Type})
		inputs.WriteString(", " + input)
	}
	encoded, _ := json.Marshal(call) //nolint:errchkjson // the catalog stores the same values as JSON
	return fmt.Sprintf("%s(%s%s)", conversionCallback, sqlquote.String(string(encoded)), &inputs)
}

// digitsIn reads which columns have their digits in the files of a table that the mirror has not seen.
func (s *Snapshot) digitsIn(ctx context.Context, t *catalog.Table, files []manifest.File) (map[string]*checkedFile, error) {
	all := make(map[string]*checkedFile, len(files))
	for i := range files {
		f := &files[i]
		c, then := s.checked(f.Path), t.SchemaAt(f.Schema)
		if all[f.Path] = c; c.bounds != nil || digitsPlaces(then) == nil {
			continue
		}
		all[f.Path] = new(checkedFile)
		if err := c.read(ctx, s.db, f, func(file io.ReaderAt) error { return all[f.Path].readFooter(file, f, then) }); err != nil {
			return nil, err
		}
	}
	return all, nil
}
