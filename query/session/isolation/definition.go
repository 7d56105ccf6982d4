package isolation

import (
	"reflect"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// CheckDefinition fails if t, a table of c, cannot read the rows of an earlier catalog, because another
// transaction has created or altered it.
func CheckDefinition(earlier, c *catalog.Catalog, t *catalog.Table) error {
	if t.IsNew() {
		return nil
	}
	c = c.Committed()
	now, then := c.TableByID(t.ID), earlier.TableByID(t.ID)
	if now == nil || then == nil || !onlyAddsColumns(now, then) && !now.OnlyGrownSince(then.Schema().Version) {
		return errRedefined
	}
	if len(now.Versions) > len(then.Versions) {
		now = now.Copy()
		now.Versions = then.Versions
	}
	if !now.PresentsRowsAs(then) || !slices.Equal(earlier.Rights().Policies(t.ID), c.Rights().Policies(t.ID)) {
		return errRedefined
	}
	return nil
}

// onlyAddsColumns reports whether each schema since an earlier definition has the columns of that one in the
// same places, and only such others as have a value in the earlier rows.
func onlyAddsColumns(now, then *catalog.Table) bool {
	old := then.Schema().Columns
	return len(now.Versions) >= len(then.Versions) && !slices.ContainsFunc(now.Versions[len(then.Versions):], func(s *row.Schema) bool {
		return len(s.Columns) <= len(old) || !reflect.DeepEqual(s.Columns[:len(old)], old) || slices.ContainsFunc(s.Columns[len(old):], needsRewrite)
	})
}

// needsRewrite reports whether the rows that are older than a column lack its value.
func needsRewrite(c row.Column) bool {
	return c.Generated != nil || c.IsConverted() || c.Default == nil && c.NotNull || c.Default != nil && c.Default.Func != ""
}
