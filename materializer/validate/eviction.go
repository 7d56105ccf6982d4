package validate

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
)

// checkEviction rejects what needs all rows of t in the state, if t may evict some.
func checkEviction(t *catalog.Table) error {
	switch {
	case !t.Evicts && t.Options.LocalRetention == 0:
		return nil
	case t.Kind != catalog.Events || t.Derived != nil:
		return invalid("local_retention is for event tables")
	case !t.Evicts || t.Options.LocalRetention < 0:
		return invalid("local_retention must not be negative")
	case len(t.Indexes) > 0 || len(t.Keys) > 0:
		return problem.New(problem.Unsupported, "%s cannot have both local_retention and an index or a unique constraint", t.QualifiedName()).
			WithHint("they need all events on each node; this also holds after local_retention is reset")
	}
	return nil
}
