package catalog

import (
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// AddACL returns the mutations that create an ACL, or replace an identical one.
func (c *Catalog) AddACL(a *rights.ACL) ([]mutation.Mutation, error) {
	if err := c.CheckRole(a.Role); err != nil {
		return nil, err
	}
	row, err := a.Row()
	if err != nil {
		return nil, err
	}
	m, err := c.TableByID(SystemACLs).RowMutation(mutation.Upsert, row)
	return []mutation.Mutation{m}, err
}

// RemoveACL returns the mutations that remove an ACL if it exists.
func (c *Catalog) RemoveACL(a *rights.ACL) ([]mutation.Mutation, error) {
	d := removals{catalog: c}
	d.remove(SystemACLs, a.Key()...)
	d.skip()
	return d.all, d.err
}
