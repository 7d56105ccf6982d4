package call

import "kalamlog.dev/kalam/materializer/catalog"

// Definitions is a source of catalogs.
type Definitions interface{ Catalog() *catalog.Catalog }

// Catalog returns the newest catalog of committed, with the changes of the call's transaction.
func (c *Call) Catalog(committed Definitions) *catalog.Catalog {
	if c != nil && c.Definitions != nil {
		return c.Definitions.Catalog()
	}
	return committed.Catalog()
}
