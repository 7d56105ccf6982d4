package define

import (
	"bytes"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
)

func (a *alteration) addColumn(action parse.Alteration) error {
	def, err := a.columnDefault(action.Column)
	if err != nil {
		return err
	}
	c := action.Column
	first, err := a.fitted(def, c)
	if err != nil {
		return err
	}
	filled := def != nil && !bytes.Equal(def.Literal, datum.AppendValue(nil, datum.Value{}))
	if err := a.AddColumn(row.Column{Name: c.Name, Type: c.Type, NotNull: c.NotNull && filled, Default: first, Spelling: a.spelling(c), Trimmed: a.trims(c)}); err != nil {
		return err
	}
	if c.NotNull && !filled {
		if err := a.setNotNull(c.Name); err != nil {
			return err
		}
	}
	if def != nil && !bytes.Equal(first.Literal, def.Literal) { // a wider type may hold all of it later
		if err := a.SetDefault(c.Name, def); err != nil {
			return err
		}
	}
	if def != nil && addedBytes(a.Table(), a.Schema()) > maxAddedBytes {
		return problem.New(problem.TooExpensive, "the defaults of added columns may have %d bytes together, because every older row gets them", maxAddedBytes).
			WithHint("add the column without a default, then use ALTER COLUMN ... SET DEFAULT and UPDATE")
	}
	for _, check := range action.Checks {
		if err := a.addCheck(check); err != nil {
			return err
		}
	}
	return nil
}

// fitted returns the default of an added column as a write would store it, because existing rows
// get it without one.
func (a *alteration) fitted(def *row.Default, c parse.ColumnDef) (*row.Default, error) {
	if def == nil {
		return def, nil
	}
	if def.Func != "" && (!a.Translated || expr.Calls(def.Call(), funckind.Random)) {
		a.warnings = append(a.warnings, unfilledWarning(c.Name))
		return def, nil
	}
	v, _, err := datum.DecodeValue(def.Literal)
	column := row.Column{Type: c.Type, Default: def, Trimmed: a.trims(c)}
	if local := a.Defaults.Of(&column); local != nil {
		v, err = local()
	} else if def.Func != "" {
		v, err = a.Constant(column.DefaultCall())
	}
	if err == nil {
		v, err = datum.AssignValue(v, c.Type)
	}
	var literal []byte
	if err == nil {
		literal, err = a.literal(column.Trim(v))
	}
	if err != nil {
		return nil, datum.InColumn(c.Name, err)
	}
	return &row.Default{Literal: literal, Source: def.Source, OfDomain: def.OfDomain}, nil
}

func unfilledWarning(column string) string {
	return fmt.Sprintf("existing rows have NULL in column %q, because its default is not a constant; UPDATE can fill them", column)
}

// maxAddedBytes bounds addedBytes. Older rows do not store these defaults, so no limit on writes has
// counted them, but each reader expands them.
const maxAddedBytes = 8 << 10

// addedBytes returns the size of the defaults with which the columns of s were added to t.
func addedBytes(t *catalog.Table, s *row.Schema) (sum int) {
	for _, c := range s.Columns {
		same := func(o row.Column) bool { return o.ID == c.ID }
		if slices.ContainsFunc(t.Versions[0].Columns, same) {
			continue
		}
		for _, v := range t.Versions {
			if i := slices.IndexFunc(v.Columns, same); i >= 0 {
				c = v.Columns[i]
				break
			}
		}
		if c.Default == nil {
			continue
		}
		sum += len(c.Default.Literal)
		if v, _, err := datum.DecodeValue(c.Default.Literal); err == nil {
			sum += elementBytes(v)
		}
	}
	return sum
}

// elementBytes returns what the elements of a list take in DuckDB apart from their content.
func elementBytes(v datum.Value) (sum int) {
	if v.Kind() == datum.List {
		for _, e := range v.List() {
			sum += 16 + elementBytes(e)
		}
	}
	return sum
}
