package define

import (
	"cmp"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/define/plainview"
	"kalamlog.dev/kalam/query/policy"
)

// A definition in PostgreSQL's dialect is stored as its translation for the current types of its
// columns. Package pgsql adapts these to a type change in that dialect; this file checks the others.

// checkTranslations refuses a type change in Kalam's dialect that a translated definition depends on.
func (a *alteration) checkTranslations(c *catalog.Catalog, t *catalog.Table) (err error) {
	for _, old := range t.Schema().Columns {
		if i := a.Schema().ColumnByID(old.ID); i >= 0 && !old.Type.Plain().Equal(a.Schema().Columns[i].Type.Plain()) {
			err = cmp.Or(err, a.checkTranslationsOf(c, a.Table(), i))
		}
	}
	return err
}

func (s *statement) checkTranslationsOf(c *catalog.Catalog, t *catalog.Table, place int) error {
	if s.Translated {
		return nil
	}
	column := t.Schema().Columns[place]
	if d := column.Default; d != nil && d.Func != "" && d.Source != nil { // a constant is converted like the rows
		return plainview.DependsOnType("the default", column.Name)
	}
	for _, k := range t.Checks {
		if k.Source.Reads(column.Name) {
			return plainview.DependsOnType(fmt.Sprintf("constraint %q", k.Name), column.Name)
		}
	}
	keys := slices.Clone(t.Keys)
	for _, ix := range t.Indexes {
		keys = append(keys, t.Declaration(ix))
	}
	for _, k := range keys {
		if slices.ContainsFunc(k.Sources, func(s *expr.Source) bool { return s.Reads(column.Name) }) {
			return plainview.DependsOnType(fmt.Sprintf("index %q", k.Name), column.Name)
		}
	}
	return cmp.Or(policy.CheckTranslated(c, t, column.Name), plainview.CheckTranslated(c, t, column.Name))
}

// source returns the source to store with an expression, or nil.
func (s *statement) source(given *expr.Source) *expr.Source {
	if given.HasFunctions() && s.Writer.Has(feature.Routines) { // it may come from SHOW CREATE
		return given
	}
	if !s.Translated || !s.Writer.Has(feature.Transactions) {
		return nil
	}
	return given
}
