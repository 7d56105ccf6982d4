package proposal

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
)

// CheckTypeUnused returns an error if a column outside the schema except has a domain or composite type.
func (s *Definition) CheckTypeUnused(c *catalog.Catalog, o *catalog.Object, except string) error {
	for _, r := range c.Types().RelationsOfType(o.Namespace, o.Name) {
		if r.Namespace == except {
			continue
		}
		user := "another object"
		if authorize.For(c, s.Caller).SeesName(r.Namespace, r.Name) {
			user = r.String()
		}
		return problem.New(problem.DependentObjects, "%s uses %s", user, o).
			WithHint("drop the columns and views that use it first; CASCADE does not drop them")
	}
	return nil
}

// AliasedColumn returns the type of a column of the query of a new relation, or nil if it needs no alias.
func (s *Definition) AliasedColumn(place int) *datum.Type {
	if t, ok := s.Aliases[place]; ok {
		return &t
	}
	return nil
}
