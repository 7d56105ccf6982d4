package manifest

import (
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/materializer/catalog"
)

// JobTable returns the table of a row of system.jobs, or nil if it was dropped. The row's location
// identifies it even after a rename. A job without one, such as that of an older release, belongs to
// the table that has its name, unless that table is newer than the job.
func JobTable(c *catalog.Catalog, column func(int) expr.Value) *catalog.Table {
	const namespace, name, location, created = 2, 3, 7, 9
	if folder := column(location); !folder.IsNull() {
		id, _ := ParsePath(folder.Str() + "/0") // a TableFolder has no flush number
		return c.TableByID(id)
	}
	t, err := c.Table(column(namespace).Str(), column(name).Str())
	if at := column(created); err != nil || !at.IsNull() && at.Int() < t.Created {
		return nil
	}
	return t
}

// MayManageJob reports whether a caller could have started the job in a row of system.jobs.
func MayManageJob(c *catalog.Catalog, caller identity.Caller, column func(int) expr.Value) bool {
	const kind = 1
	needs := identity.Flush
	if column(kind).Str() == "purge" {
		needs = identity.Own
	}
	t := JobTable(c, column)
	return t != nil && c.Require(caller, needs, t) == nil
}
