package catalog

import (
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// WithRights returns a catalog that has the definitions of c and other rights. Its version is 0,
// because it is not a state that the log has produced.
func (c *Catalog) WithRights(r *rights.Rights) *Catalog {
	n := *c
	n.version, n.rights = 0, r
	return &n
}

// UndoRights returns c as it was before a change to a role, a membership, a grant or a policy.
func (c *Catalog) UndoRights(change row.Change) (*Catalog, error) {
	n := c.WithRights(c.rights)
	return n, n.applyRights(change.Partition.Table, change.Key, change.Old)
}
