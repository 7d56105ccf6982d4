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
// holds them, they get an odd last digit, so that they still compare correctly with shorter numbers.
func Widened(c *row.Column, e extent.Extent) string {
	t, exact := e.Holding(c.Type.Plain())
	digits := sqlquote.Ident(datafile.DigitsColumn(c.ID))
	text := digits
	if !exact && t.Kind == datum.Decimal {
		text = fmt.Sprintf("pg_long_fit(%s, %d, %d, 'odd')", digits, numeric.MaxPrecision, t.Scale)
	}
	return fmt.Sprintf("CASE WHEN %s IS NULL THEN CAST(%s AS %s) ELSE CAST(%s AS %[3]s) END", digits, sqlquote.Ident(c.Name), t, text)
}

// ExactCondition returns the SQL that evaluates a condition on a full view of s with package expr, which
// knows the own digits of values. Its result is NULL if that fails.
func ExactCondition(condition expr.Node, s *row.Schema) string {
	call := conversionCall{Conversion: &row.Conversion{Expr: expr.Encode(condition)}, Result: row.Column{Type: datum.TypeOfKind(datum.Bool)}}
	var inputs strings.Builder
	for _, i := range s.PlacesIn(condition) {
		c := &s.Columns[i]
		input := "CAST(" + sqlquote.Ident(c.Name) + " AS " + heldType(c.Type).InDuckDB() + ")"
		if c.Type.MayHaveDigits() {
			input = ExactText("", c)
		}
		call.Inputs = append(call.Inputs, row.Column{Name: c.Name, Type: c.Type})
		inputs.WriteString(", " + input)
	}
	encoded, _ := json.Marshal(call) //nolint:errchkjson // the catalog stores the same values as JSON
	return fmt.Sprintf("CAST(%s(%s%s) AS BOOLEAN)", conversionCallback, sqlquote.String(string(encoded)), &inputs)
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
