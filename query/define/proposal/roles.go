package proposal

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
)

// requireStandardRoles refuses a change of c that names a role which some nodes do not have.
func (s *Definition) requireStandardRoles(ctx context.Context, c *catalog.Catalog, all []mutation.Mutation) error {
	if s.Writer.Has(feature.Conversions) {
		return nil
	}
	d := ddl.Edit(c).Add(all, nil)
	if d.Apply() != nil || !slices.ContainsFunc(d.Catalog.Rights().StandardRoles(), d.Catalog.UsesStandardRole) {
		return nil //nolint:nilerr // all nodes reject an invalid change
	}
	return s.Writer.Require(ctx, feature.Conversions, "a predefined role of PostgreSQL")
}
