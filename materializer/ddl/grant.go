package ddl

import (
	"cmp"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// Grant adds privileges on an object to those that a role already has. by is the grantor.
func (e *Editor) Grant(role string, on rights.Object, a identity.Access, by string, now int64) *Editor {
	e.check(e.Catalog.CheckRole(role))
	old := e.Catalog.Rights().GrantOf(role, on)
	if old == nil {
		return e.putEntity(mutation.Insert, catalog.SystemGrants, rights.NewGrant(role, on, a, by, now))
	}
	if old.Access&identity.Own != 0 {
		return e // owners have all privileges
	}
	return changeGrant(e, old, old.Access|a, by)
}

// Revoke revokes a role's privileges on exactly this object. The role keeps any privileges that it has
// through other roles, on the whole schema, or on individual columns.
func (e *Editor) Revoke(role string, on rights.Object, a identity.Access, by string) *Editor {
	e.check(e.Catalog.CheckRole(role))
	old := e.Catalog.Rights().GrantOf(role, on)
	if old == nil {
		return e
	}
	if old.Access&identity.Own != 0 {
		return e.check(problem.New(problem.Unsupported, "%s is the owner of %s and has all privileges", role, e.Catalog.NameOf(on)).WithHint("write ALTER ... OWNER TO"))
	}
	return changeGrant(e, old, old.Access&^a, by)
}

// SetUsage records identity.Usage or identity.NoUsage for a role on a schema, which requires
// feature.Routines. If a is 0, it removes the record.
func (e *Editor) SetUsage(role, schema string, a identity.Access, by string, now int64) *Editor {
	on := rights.UsageOf(schema)
	switch old := e.Catalog.Rights().GrantOf(role, on); {
	case a == 0 && old != nil:
		e.removeGrants(old).ifExists()
	case a != 0 && (old == nil || old.Access != a):
		e.PutGrant(rights.NewGrant(role, on, a, by, now))
	}
	return e
}

// changeGrant replaces the privileges of a grant, or removes the grant if none remain. The batch is
// rejected if the grant has changed concurrently.
func changeGrant(e *Editor, old *rights.Grant, a identity.Access, by string) *Editor {
	unchanged := columnEquals("privileges", datum.TextOf(old.Access.String()))
	switch {
	case a == old.Access:
	case a == 0:
		e.removeGrants(old).last().Where = unchanged
	default:
		next := *old
		next.Access, next.By = a, by
		e.patch(catalog.SystemGrants, old, &next, unchanged)
	}
	return e
}

// SetOwner makes a role the sole owner of an object. Ownership by root is not stored: an object
// without an owner among its grants belongs to root.
func (e *Editor) SetOwner(on rights.Object, owner, by string, now int64) *Editor {
	for _, g := range e.Catalog.Rights().GrantsOn(on) {
		if g.Role != owner {
			changeGrant(e, g, g.Access&^identity.Own, by)
		}
	}
	if owner == rights.Root {
		return e
	}
	if old := e.Catalog.Rights().GrantOf(owner, on); old != nil {
		return changeGrant(e, old, identity.Own, by)
	}
	return e.putEntity(mutation.Insert, catalog.SystemGrants, rights.NewGrant(owner, on, identity.Own, by, now))
}

// copyGrants repeats grants on another object. Each keeps its column, unless the object is a column.
func (e *Editor) copyGrants(grants []*rights.Grant, to rights.Object) *Editor {
	for _, g := range grants {
		on := to
		on.Column = cmp.Or(to.Column, g.Column)
		e.putEntity(mutation.Insert, catalog.SystemGrants, rights.NewGrant(g.Role, on, g.Access, g.By, g.Created))
	}
	return e
}

func (e *Editor) removeGrants(all ...*rights.Grant) *Editor {
	for _, g := range all {
		e.remove(catalog.SystemGrants, datum.TextOf(g.Role), datum.TextOf(g.Schema), datum.IntOf(datum.BigInt, int64(g.Table)), datum.TextOf(g.On().Part()))
	}
	return e
}

// removeRightsOn removes the grants on an object, the default privileges and USAGE of a schema, and the
// policies of a table.
func (e *Editor) removeRightsOn(o rights.Object) *Editor {
	r := e.Catalog.Rights()
	return e.removeGrants(r.GrantsOn(o)...).removeGrants(r.DefaultsIn(o)...).removeGrants(r.UsageOn(o)...).RemovePolicies(o.Table)
}

// RemovePolicies removes all policies of a table.
func (e *Editor) RemovePolicies(table log.TableID) *Editor {
	for _, p := range e.Catalog.Rights().Policies(table) {
		e.remove(catalog.SystemPolicies, datum.IntOf(datum.BigInt, int64(table)), datum.TextOf(p.Name))
	}
	return e
}

// AddACL creates an ACL, or replaces an identical one.
func (e *Editor) AddACL(a *rights.ACL) *Editor {
	return e.check(e.Catalog.CheckRole(a.Role)).putEntity(mutation.Upsert, catalog.SystemACLs, a)
}

// RemoveACL removes an ACL if it exists.
func (e *Editor) RemoveACL(a *rights.ACL) *Editor {
	return e.remove(catalog.SystemACLs, a.Key()...).ifExists()
}
