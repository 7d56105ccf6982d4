package define

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
)

// A definition in PostgreSQL's dialect is stored as its translation for the current types of its
// columns. Package pgsql adapts these to a type change in that dialect; this file checks the others.

// translatedView begins the comment in which package pgsql records the source of a view.
const translatedView = " /* PostgreSQL: "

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
		return dependsOnType("the default", column.Name)
	}
	for _, k := range t.Checks {
		if k.Source.Reads(column.Name) {
			return dependsOnType(fmt.Sprintf("constraint %q", k.Name), column.Name)
		}
	}
	keys := slices.Clone(t.Keys)
	for _, ix := range t.Indexes {
		keys = append(keys, t.Declaration(ix))
	}
	for _, k := range keys {
		if slices.ContainsFunc(k.Sources, func(s *expr.Source) bool { return s.Reads(column.Name) }) {
			return dependsOnType(fmt.Sprintf("index %q", k.Name), column.Name)
		}
	}
	return cmp.Or(policy.CheckTranslated(c, t, column.Name), checkTranslatedViews(c, t, column.Name))
}

func dependsOnType(owner, column string) error {
	return problem.New(problem.DependentObjects, "%s was written in PostgreSQL's dialect and depends on the type of column %q", owner, column).
		WithHint("drop it first and create it again after the change; PostgreSQL's dialect adapts defaults and checks by itself")
}

// checkTranslatedViews returns an error if a translated view reads a column, or any view of that column.
func checkTranslatedViews(c *catalog.Catalog, t *catalog.Table, column string) error {
	reached := map[[2]string]bool{}
	reads := func(u catalog.ViewUse) bool {
		return reached[[2]string{u.Namespace, u.Name}] || u.Namespace == t.Namespace && u.Name == t.Name && slices.Contains(u.Columns, column)
	}
	for before := -1; before < len(reached); {
		before = len(reached)
		for _, v := range c.StoredQueries() {
			if !slices.ContainsFunc(v.Uses, reads) {
				continue
			}
			if strings.Contains(v.Query, translatedView) {
				return dependsOnType("view "+v.QualifiedName(), column)
			}
			reached[[2]string{v.Namespace, v.Name}] = true
		}
	}
	return nil
}

// source returns the source to store with an expression, or nil.
func (s *statement) source(given *expr.Source) *expr.Source {
	if !s.Translated || !s.Writer.Has(feature.Transactions) {
		return nil
	}
	return given
}

// condition returns the text to store for a condition of a policy.
func (s *statement) condition(part parse.Part) string {
	if s.Translated && !part.Empty() {
		return policy.Translated + part.Of(s.Text)
	}
	return part.Of(s.Text)
}
