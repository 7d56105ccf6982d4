package call

import (
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call/restart"
)

// CheckNames returns restart.ErrCatalogChanged if another transaction has changed the meaning of the name of
// a table or of one of its columns since the statement was translated. A translation is text, and names
// columns that the client has not named.
func (c *Call) CheckNames(now *catalog.Catalog, tables ...*catalog.Table) error {
	if !c.NamesMayDiffer(now) {
		return nil
	}
	for _, t := range tables {
		old, current := c.Names.Committed().TableNamed(t.Namespace, t.Name), now.Committed().TableNamed(t.Namespace, t.Name)
		if old != nil && old != current && !keepsNames(old, current) {
			return restart.ErrCatalogChanged
		}
	}
	return nil
}

// NamesMayDiffer reports whether other transactions have changed the catalog since the translation.
func (c *Call) NamesMayDiffer(now *catalog.Catalog) bool {
	return c != nil && c.Names != nil && c.Names.Committed() != now.Committed()
}

// keepsNames reports whether current, which may be nil, has the columns of old under their names.
func keepsNames(old, current *catalog.Table) bool {
	if current == nil || current.ID != old.ID {
		return false
	}
	for _, column := range old.Schema().Columns {
		if place, ok := current.Schema().Column(column.Name); !ok || current.Schema().Columns[place].ID != column.ID {
			return false
		}
	}
	return true
}
