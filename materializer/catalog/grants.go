package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// Object returns the object that grants on the table refer to.
func (t *Table) Object() rights.Object { return rights.Object{Schema: t.Namespace, Table: t.ID} }

// Object returns the object that grants on the view refer to.
func (v *StoredView) Object() rights.Object { return rights.Object{Schema: v.Namespace, View: v.Name} }

// Grant returns the mutations of GRANT, which add privileges on an object to those that a role
// already has. by is the grantor.
func (c *Catalog) Grant(role string, on rights.Object, a identity.Access, by string, now int64) ([]mutation.Mutation, error) {
	if err := c.CheckRole(role); err != nil {
		return nil, err
	}
	old := c.rights.GrantOf(role, on)
	if old == nil {
		return c.insertGrant(rights.NewGrant(role, on, a, by, now))
	}
	if old.Access&identity.Own != 0 {
		return nil, nil // owners have all privileges
	}
	return c.changeGrant(old, old.Access|a, by)
}

// Revoke returns the mutations that revoke a role's privileges on exactly this object. The role
// keeps any privileges that it has through other roles, on the whole schema, or on individual
// columns.
func (c *Catalog) Revoke(role string, on rights.Object, a identity.Access, by string) ([]mutation.Mutation, error) {
	if err := c.CheckRole(role); err != nil {
		return nil, err
	}
	old := c.rights.GrantOf(role, on)
	if old == nil {
		return nil, nil
	}
	if old.Access&identity.Own != 0 {
		return nil, problem.New(problem.Unsupported, "%s is the owner of %s and has all privileges", role, c.nameOf(on)).WithHint("write ALTER ... OWNER TO")
	}
	return c.changeGrant(old, old.Access&^a, by)
}

// revokeDroppedColumns returns the mutations that remove the grants on columns that t, the next
// definition of a table, does not have.
func (c *Catalog) revokeDroppedColumns(t *Table) ([]mutation.Mutation, error) {
	d := removals{catalog: c}
	d.grants(slices.DeleteFunc(c.rights.GrantsOn(t.Object()), func(g *rights.Grant) bool {
		return g.Column == 0 || g.Column == rights.ColumnMarker || t.Schema().ColumnByID(g.Column) >= 0
	}))
	return d.all, d.err
}

func (c *Catalog) insertGrant(g *rights.Grant) ([]mutation.Mutation, error) {
	row, err := g.Row()
	if err != nil {
		return nil, err
	}
	m, err := c.TableByID(SystemGrants).RowMutation(mutation.Insert, row)
	return []mutation.Mutation{m}, err
}

// changeGrant returns the mutations that replace the privileges of a grant, or remove the grant if
// none remain. They are rejected if the grant has changed concurrently.
func (c *Catalog) changeGrant(old *rights.Grant, a identity.Access, by string) ([]mutation.Mutation, error) {
	if a == old.Access {
		return nil, nil
	}
	d := removals{catalog: c}
	if d.grants([]*rights.Grant{old}); a != 0 {
		next := *old
		next.Access, next.By = a, by
		before, err := old.Row()
		if err != nil {
			return nil, err
		}
		after, err := next.Row()
		if err != nil {
			return nil, err
		}
		d.all, d.err = c.TableByID(SystemGrants).patch(before, after)
	}
	for i := range d.all {
		d.all[i].Where = expr.Binary{Op: "=", L: expr.Column{Name: "privileges"}, R: expr.Literal{Value: expr.TextOf(old.Access.String())}}
	}
	return d.all, d.err
}

// SetOwner returns the mutations that make a role the sole owner of an object. Ownership by root is
// not stored: an object without an owner among its grants belongs to root.
func (c *Catalog) SetOwner(on rights.Object, owner, by string, now int64) ([]mutation.Mutation, error) {
	var all []mutation.Mutation
	for _, g := range c.rights.GrantsOn(on) {
		if g.Access&identity.Own == 0 || g.Role == owner {
			continue
		}
		ms, err := c.changeGrant(g, g.Access&^identity.Own, by)
		if err != nil {
			return nil, err
		}
		all = append(all, ms...)
	}
	if owner == rights.Root {
		return all, nil
	}
	ms, err := c.own(on, owner, by, now)
	return append(all, ms...), err
}

func (c *Catalog) own(on rights.Object, owner, by string, now int64) ([]mutation.Mutation, error) {
	if old := c.rights.GrantOf(owner, on); old != nil {
		return c.changeGrant(old, identity.Own, by)
	}
	return c.insertGrant(rights.NewGrant(owner, on, identity.Own, by, now))
}

// AddMember returns the mutations of GRANT role TO member.
func (c *Catalog) AddMember(role, member, by string, now int64) ([]mutation.Mutation, error) {
	if err := c.checkMember(role, member); err != nil {
		return nil, err
	}
	if c.rights.IsDirectMember(member, role) {
		return nil, nil
	}
	return c.JoinNew(role, member, by, now)
}

// JoinNew is like AddMember for a member that is created in the same batch.
func (c *Catalog) JoinNew(role, member, by string, now int64) ([]mutation.Mutation, error) {
	if err := c.CheckRole(role); err != nil {
		return nil, err
	}
	m, err := c.TableByID(SystemRoleMembers).RowMutation(mutation.Insert, []expr.Value{
		expr.TextOf(role), expr.TextOf(member), expr.TextOf(by), expr.IntOf(expr.TimestampTZ, now),
	})
	return []mutation.Mutation{m}, err
}

// checkMember verifies that member may become a member of role.
func (c *Catalog) checkMember(role, member string) error {
	for _, name := range []string{role, member} {
		if err := c.CheckRole(name); err != nil {
			return err
		}
	}
	switch {
	case role == rights.Root || role == rights.Everybody || role == rights.Authenticated:
		return problem.New(problem.Forbidden, "role %q has no members that are granted", role).WithHint("ALTER ROLE ... SUPERUSER makes an administrator")
	case c.rights.IsWithin(role, member):
		return problem.New(problem.InvalidDefinition, "role %q is a member of role %q", role, member).WithHint("roles cannot be members of each other")
	}
	return nil
}

// RemoveMember returns the mutations of REVOKE role FROM member.
func (c *Catalog) RemoveMember(role, member string) ([]mutation.Mutation, error) {
	for _, name := range []string{role, member} {
		if err := c.CheckRole(name); err != nil {
			return nil, err
		}
	}
	if !c.rights.IsDirectMember(member, role) {
		return nil, nil
	}
	d := removals{catalog: c}
	d.member(role, member)
	return d.all, d.err
}
