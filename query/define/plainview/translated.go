package plainview

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
)

// translatedView begins the comment in which package pgsql records the source of a view.
const translatedView = " /* PostgreSQL: "

// CheckTranslated returns an error if a translated view reads a column, or any view of that column.
func CheckTranslated(c *catalog.Catalog, t *catalog.Table, column string) error {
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
				return errTranslated(v, column)
			}
			reached[[2]string{v.Namespace, v.Name}] = true
		}
	}
	return nil
}

const (
	translatedReason = "was written in PostgreSQL's dialect and depends on the type of column %q"
	translatedHint   = "drop it first and create it again after the change; PostgreSQL's dialect adapts defaults and checks by itself"
)

// DependsOnType returns the refusal of a type change under a translated part of a table.
func DependsOnType(owner, column string) error {
	return problem.New(problem.DependentObjects, "%s "+translatedReason, owner, column).WithHint(translatedHint)
}

func errTranslated(v *catalog.StoredView, column string) error {
	return v.Prevents(translatedReason, column).WithHint(translatedHint)
}
