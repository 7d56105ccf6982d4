package rights

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
)

// Caller returns the caller who has signed in as name, with what it may do now. It is called again
// with the caller's Name and Login when the rights have changed or time has passed. The error is a
// *problem.Error Unauthorized if the user, or the token, is not there any more or has expired. now
// is in microseconds.
func (r *Rights) Caller(name string, login identity.Login, now int64) (identity.Caller, error) {
	c := identity.Caller{Name: name, Login: login}
	if login.Assumed() {
		return r.renewAssumed(c, now)
	}
	if err := r.checkToken(&login, now); err != nil {
		return c, err
	}
	role, lockout := r.Role(name), r.Lockout(name)
	switch {
	case login.Foreign && (name == Anonymous || role != nil && role.CanLogin):
		return c, problem.New(problem.Unauthorized, "%q is also a user of this server, so a token of others cannot name it", name)
	case login.Foreign && (role != nil || r.IsStandard(name)): // it may be a user who is locked out, and whose rows are still there
		return c, problem.New(problem.Unauthorized, "%q is also a role of this server, so a token of others cannot name it", name)
	case login.Foreign:
	case role == nil:
		return c, problem.New(problem.Unauthorized, "there is no user %q", name)
	case role.ValidUntil != 0 && role.ValidUntil <= now:
		return c, problem.New(problem.Unauthorized, "the user %q is no longer valid", name)
	case !role.CanLogin && name != Anonymous:
		return c, problem.New(problem.Unauthorized, "the role %q cannot log in", name)
	case login.Since != 0 && login.Since != role.Created:
		return c, problem.New(problem.Unauthorized, "the user %q was dropped; who has the name now is another one", name)
	case login.Epoch != 0 && login.Epoch <= lockout:
		return c, problem.New(problem.Unauthorized, "the user %q was locked out and must sign in again", name)
	default:
		c.Login.Since, c.Login.Epoch = role.Created, max(login.Epoch, lockout+1) // a ticket can be ahead of this node
	}
	r.setPrivileges(&c)
	return c, nil
}

// setPrivileges derives the privileges of c from its name and login.
func (r *Rights) setPrivileges(c *identity.Caller) {
	name, login, has := c.Name, &c.Login, r.effectiveOf(c)
	super := has.super
	c.Access, c.AllRows = has.somewhere, super || has.allRows
	c.Admin = super && login.Scope == nil
	if super {
		c.Access = ^identity.Peer
	}
	if name != "" && name != Anonymous || c.Access != 0 {
		c.Access |= identity.Connect
	}
	if s := login.Scope; s != nil {
		if s.Access != 0 {
			c.Access &= s.Access | identity.Connect
		}
		if len(s.Schemas) > 0 { // and nothing that concerns the whole server; who acts for others passes the scope on
			c.Access &= identity.OnSchemas | identity.Connect | identity.Impersonate
		}
	}
}

// Confirm returns an error if the caller of a request in progress has been signed out or demoted.
func (r *Rights) Confirm(caller *identity.Caller, now int64) error {
	if caller.Login.Assumed() {
		return r.confirmAssumed(caller, now)
	}
	if l := &caller.Login; l.Open || l.Since == 0 && !l.Foreign {
		return nil
	}
	if role := r.Role(caller.Name); role != nil && role.ValidUntil != 0 && role.ValidUntil <= now {
		return problem.New(problem.Unauthorized, "the user %q is no longer valid", caller.Name)
	}
	const never = 0 // a token does not expire during a request, such as a long upload
	later, err := r.Caller(caller.Name, caller.Login, never)
	if err == nil && caller.Outranks(later) {
		return identity.ErrDemoted()
	}
	return err
}

// groupOf returns the role that a foreign user has, nil if it was not created. A role with a login is
// somebody else.
func (r *Rights) groupOf(name string) *Role {
	if role := r.Role(name); role != nil && !role.CanLogin {
		return role
	}
	return nil
}

// somewhere returns all rights that a role itself has, on whatever.
func (r *Rights) somewhere(role string) identity.Access {
	all := r.implied(role)
	for _, g := range r.Grants(role) {
		if g.Column != ColumnMarker {
			all |= expand(g.Access)
		}
	}
	return all
}

// expand adds what ownership includes.
func expand(a identity.Access) identity.Access {
	if a&identity.Own != 0 {
		a |= identity.OnSchemas
	}
	return a
}

// On returns the rights that a caller has on a table, or on a whole schema if table is 0.
func (r *Rights) On(c *identity.Caller, schema string, table log.TableID) identity.Access {
	return r.OnObject(c, Object{Schema: schema, Table: table})
}

// OnView returns the rights that a caller has on a view.
func (r *Rights) OnView(c *identity.Caller, schema, view string) identity.Access {
	return r.OnObject(c, Object{Schema: schema, View: view})
}

// OnObject returns the rights that a caller has on something. It has none where it LacksUsage.
func (r *Rights) OnObject(c *identity.Caller, o Object) identity.Access {
	if r.LacksUsage(c, o.Schema) {
		return 0
	}
	return r.held(c, o)
}

// held is like OnObject, but ignores revocations of USAGE.
func (r *Rights) held(c *identity.Caller, o Object) identity.Access {
	if c.Login.ExcludedFrom(o.Schema) {
		return 0
	}
	if c.Admin || identity.IsTemporary(o.Schema) {
		return identity.OnSchemas
	}
	var all identity.Access
	if has := r.effectiveOf(c); has.super {
		all = identity.OnSchemas
	} else {
		if o.Schema != systemSchema {
			all = has.onAll
		}
		for _, g := range has.grants {
			if on := g.On(); on.is(o) || on.isSchema() && on.Schema == o.Schema {
				all |= expand(g.Access)
			}
		}
	}
	if s := c.Login.Scope; s != nil {
		if s.Access != 0 {
			all &= s.Access
		}
		if !s.Covers(o.Schema) {
			all = 0
		}
	}
	return all
}

// RolesOf returns the roles that a caller acts through. Nobody changes the list.
func (r *Rights) RolesOf(c *identity.Caller) []string { return r.effectiveOf(c).roles }

// BypassesPolicies reports whether the roles of a caller let it see all rows.
func (r *Rights) BypassesPolicies(c *identity.Caller) bool {
	has := r.effectiveOf(c)
	return has.super || has.allRows
}

// IsMember reports whether a caller acts through a role.
func (r *Rights) IsMember(c *identity.Caller, role string) bool {
	return slices.Contains(r.RolesOf(c), role)
}

// IsSubject reports whether the policies of a table apply to a caller. They do not to the table's
// owner unless they are forced, nor to those who may see all rows.
func (r *Rights) IsSubject(c *identity.Caller, schema string, table log.TableID, forced bool) bool {
	return !c.AllRows && (forced && !c.Admin && !c.Maintains || r.held(c, Object{Schema: schema, Table: table})&identity.Own == 0)
}

// PoliciesFor returns the policies of a table that are about a caller and one of Select, Insert,
// Update and Delete. limited reports whether the table has policies at all and the caller is subject
// to them: one without any permissive policy then sees and writes no row.
func (r *Rights) PoliciesFor(c *identity.Caller, schema string, table log.TableID, forced bool, a identity.Access) (mine []*Policy, limited bool) {
	all := r.Policies(table)
	if len(all) == 0 || !r.IsSubject(c, schema, table, forced) {
		return nil, false
	}
	through := r.RolesOf(c)
	for _, p := range all {
		applies := func(to string) bool { // SET ROLE does not lift a restriction on all users
			return slices.Contains(through, to) || to == Authenticated && p.Restrictive && c.Login.Assumed()
		}
		if p.For&a != 0 && (len(p.To) == 0 || slices.ContainsFunc(p.To, applies)) {
			mine = append(mine, p)
		}
	}
	return mine, true
}

// Withdraws reports whether r lacks a role, USAGE on a schema, or a granted privilege in a, that a
// caller had before.
func (r *Rights) Withdraws(before *Rights, c *identity.Caller, a identity.Access) bool {
	lost := func(g *Grant) bool {
		return !identity.IsTemporary(g.Schema) && g.Access&a&^r.held(c, g.On()) != 0
	}
	if r == before {
		return false
	}
	closed := func(schema string) bool { return r.LacksUsage(c, schema) && !before.LacksUsage(c, schema) }
	return slices.ContainsFunc(r.effectiveOf(c).closed, closed) || slices.ContainsFunc(before.RolesOf(c), func(role string) bool {
		had := before.Grants(role)
		return !r.IsMember(c, role) || !slices.Equal(had, r.Grants(role)) && slices.ContainsFunc(had, lost)
	})
}
