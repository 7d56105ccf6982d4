package catalog

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/rights"
)

// RequireOwner returns nil if the caller may alter, drop and grant privileges on a table, view or
// schema. This applies to administrators, the object's owner, the owner of its schema, and the
// members of these roles.
func (c *Catalog) RequireOwner(caller identity.Caller, o rights.Object) error {
	if q := c.Sequence(o.Schema, o.View); q != nil && c.allowsSequence(&caller, identity.Own, q) {
		return nil
	}
	if administers(&caller, o.Schema) || o.Schema != SystemNamespace && c.rights.OnObject(&caller, o)&identity.Own != 0 {
		return nil
	}
	return problem.New(problem.Forbidden, "must be owner of %s", c.nameOf(o)).
		WithHint("%s is not: its owner or an administrator does this, or gives it away by ALTER ... OWNER TO", caller.Describe())
}

// OwnerOf returns the name of the role that owns an object.
func (c *Catalog) OwnerOf(o rights.Object) string {
	if q := c.Sequence(o.Schema, o.View); q != nil && q.Table != 0 {
		o = rights.Object{Schema: o.Schema, Table: q.Table}
	}
	for _, g := range c.rights.GrantsOn(o) {
		if g.Access&identity.Own != 0 {
			return g.Role
		}
	}
	return rights.Root
}

// RequireOnView returns nil if the caller has one of the privileges in a on a view. As in
// PostgreSQL, a view has its own privileges, and its readers need none on the underlying objects.
// These are read with the privileges of ViewOwner.
func (c *Catalog) RequireOnView(caller identity.Caller, a identity.Access, v *StoredView) error {
	if administers(&caller, v.Namespace) {
		return nil
	}
	switch has := c.rights.OnView(&caller, v.Namespace, v.Name); {
	case has&a != 0:
		return nil
	case has == 0:
		return deniedOrMissing(caller, a, v.Namespace, v.Name)
	}
	return problem.New(problem.Forbidden, "permission denied for view %s", v.QualifiedName()).
		WithHint("%s needs %s: GRANT %s ON %s TO ...", caller.Describe(), a, a, v.QualifiedName())
}

// ViewOwner returns the caller whose privileges determine which tables and views a view may read.
func (c *Catalog) ViewOwner(v *StoredView) identity.Caller {
	r := c.rights.Role(v.Owner)
	owner := identity.Caller{Name: v.Owner, Admin: r != nil && r.Superuser}
	if identity.IsTemporary(v.Namespace) {
		owner.Login.Temporary = v.Namespace
	}
	return owner
}

// PolicySubject is like ViewOwner for row policies. A view shows the rows that pass the policies of
// both this caller and the reader.
func (c *Catalog) PolicySubject(v *StoredView) identity.Caller {
	owner := c.ViewOwner(v)
	owner.AllRows = c.rights.BypassesPolicies(&owner)
	return owner
}
