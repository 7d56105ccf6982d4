package policy

import (
	"strings"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// CheckType returns an error if a policy forbids that a column of t gets a type with another meaning.
// affects decides that for a condition without subqueries.
func CheckType(c *catalog.Catalog, t *catalog.Table, column string, affects func(condition string) bool) error {
	forbids := func(condition string) bool {
		return condition != "" && (len(parse.Keywords(condition, "select")) > 0 || affects(condition))
	}
	for _, u := range uses(c, t.ID) {
		if !u.free && strings.EqualFold(u.column, column) && (u.policy.Table != t.ID || forbids(u.policy.Using) || forbids(u.policy.Check)) {
			return depends(c, u.policy, "it uses column %q of %s", column, t.QualifiedName())
		}
	}
	return nil
}
