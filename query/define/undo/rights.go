package undo

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/access"
)

// rolesIn returns the value of d.Roles.
func rolesIn(r *rights.Rights, d *catalog.Drop) map[string]int64 {
	var names []string
	for _, g := range d.Grants {
		names = append(names, g.Role)
	}
	for _, p := range d.Policies {
		names = append(names, p.To...)
	}
	if all := d.Dependents; all != nil {
		for _, p := range all.Policies {
			names = append(names, p.To...)
		}
		for _, o := range all.Objects {
			names = append(names, o.Roles()...)
		}
		for _, v := range all.Views {
			if v.View != nil {
				names = append(names, v.View.Owner)
			}
		}
	}
	created := map[string]int64{}
	for _, name := range names {
		if role := r.Role(name); role != nil && !rights.IsPredefined(name) {
			created[name] = role.Created
		}
	}
	return created
}

// survives reports whether a name still means the role that it meant when t was dropped.
func survives(c *catalog.Catalog, t *catalog.Table, name string) bool {
	role := c.Rights().Role(name)
	created, known := t.Dropped.Roles[name]
	return rights.IsPredefined(name) || known == (role != nil) && (!known || role.Created == created)
}

// restrictedRoles returns the value of catalog.Drop.Restricted.
func restrictedRoles(r *rights.Rights, t *catalog.Table) []byte {
	var lines []string
	for _, g := range r.GrantsOn(t.Object()) {
		if g.Column != rights.ColumnMarker {
			continue
		}
		for _, role := range r.Roles() {
			if r.IsWithin(role.Name, g.Role) && !rights.IsPredefined(g.Role) {
				lines = append(lines, g.Role+":"+role.Name)
			}
		}
	}
	if lines == nil {
		return nil
	}
	slices.Sort(lines)
	sum := sha256.Sum256([]byte(strings.Join(lines, "\n")))
	return sum[:]
}

// Owns reports whether a caller may see, restore and clear a dropped table. The owner of its schema
// must have been that at the drop, and still be it. A view or queue only follows the tables that it reads.
func Owns(c *catalog.Catalog, caller *identity.Caller, t *catalog.Table) bool {
	return !t.IsReplaced() && t.Derived == nil && ownedBy(c, caller, t)
}

func isOwnership(g *rights.Grant, t *catalog.Table) bool {
	return g.Access&identity.Own != 0 && g.On() == t.Object()
}

func ownedBy(c *catalog.Catalog, caller *identity.Caller, t *catalog.Table) bool {
	if scope := caller.Login.Scope; !scope.Covers(t.Namespace) || scope != nil && scope.Access != 0 && scope.Access&identity.Own == 0 {
		return false
	}
	schema := rights.Object{Schema: t.Namespace}
	return caller.Admin || slices.ContainsFunc(t.Dropped.Grants, func(g *rights.Grant) bool {
		return g.Access&identity.Own != 0 && survives(c, t, g.Role) && c.Rights().IsMember(caller, g.Role) &&
			(g.On() == t.Object() || g.On() == schema && (t.Dropped.WithSchema || c.OwnerOf(schema) == g.Role))
	})
}

// schema checks that t may enter its schema, or creates that again.
func (r *restore) schema(t target) error {
	schema := rights.Object{Schema: t.namespace}
	switch {
	case t.namespace != t.Namespace:
		return cmp.Or(r.MayCreateIn(r.before, t.namespace), r.before.CheckNamespace(t.namespace))
	case r.before.HasNamespace(t.namespace):
		return cmp.Or(r.MayCreateIn(r.before, t.namespace), r.checkNewSchema(t))
	case !r.edit.Catalog.HasNamespace(t.namespace):
		r.edit.CreateNamespace(t.namespace, r.Now)
		if t.Dropped.SchemaGroup != 0 {
			r.edit.PlaceNamespace(t.namespace, t.Dropped.SchemaGroup, r.Now)
		}
		if t.Dropped.WithSchema { // otherwise its grants may have been revoked since
			r.regrant(t, schema, schema)
		}
		r.regrant(t, rights.UsageOf(t.namespace), rights.UsageOf(t.namespace))
		return r.RequireAdmin("restore schemas")
	}
	return r.checkSchemaGrants(t)
}

// checkNewSchema calls checkSchemaGrants if another schema has taken the name of that of t.
func (r *restore) checkNewSchema(t target) error {
	if t.Namespace == catalog.DefaultNamespace {
		return nil
	}
	created, err := r.creationOf(t.Namespace)
	if err != nil || !t.Dropped.WithSchema && created < t.Dropped.At {
		return err
	}
	return r.checkSchemaGrants(t)
}

// creationOf returns the time in microseconds at which an existing schema was created.
func (r *restore) creationOf(namespace string) (int64, error) {
	key, err := row.EncodeKey(nil, []datum.Value{datum.TextOf(namespace)})
	if err != nil {
		return 0, err
	}
	stored, err := r.view.Row(r.before.TableByID(catalog.SystemNamespaces), 0, key)
	if err != nil {
		return 0, err
	}
	return stored.Row.Column(1).Int(), nil
}

// isInForeignSchema reports whether a dependent of t would return to another schema of the same name, whose
// privileges would apply to it. checkSchemaGrants covers the schemas to which tables return.
func (r *restore) isInForeignSchema(t target, namespace string) bool {
	isChecked := func(t target) bool { return t.Derived == nil && t.Namespace == namespace && t.namespace == namespace }
	if namespace == catalog.DefaultNamespace || !r.before.HasNamespace(namespace) || slices.ContainsFunc(r.targets, isChecked) {
		return false
	}
	created, err := r.creationOf(namespace)
	if err == nil && created < t.Dropped.At {
		return false
	}
	return slices.ContainsFunc(r.before.Rights().GrantsOn(rights.Object{Schema: namespace}), func(g *rights.Grant) bool {
		return givesAccess(r.before, g)
	})
}

// givesAccess reports whether a grant on a schema lets a role other than a superuser use what the schema has.
func givesAccess(c *catalog.Catalog, g *rights.Grant) bool {
	role := c.Rights().Role(g.Role)
	return g.Access != identity.Create && (role == nil || !role.Superuser)
}

// checkSchemaGrants fails if the schema would give a role more access to t than its former one did.
func (r *restore) checkSchemaGrants(t target) error {
	c, schema := r.edit.Catalog, rights.Object{Schema: t.Namespace}
	for _, g := range c.Rights().GrantsOn(schema) {
		covers := func(old *rights.Grant) bool {
			return old.On() == schema && old.Role == g.Role && (old.Access&identity.Own != 0 || g.Access&^old.Access&^identity.Create == 0)
		}
		if !givesAccess(c, g) {
			continue
		}
		if !survives(c, t.Table, g.Role) || !slices.ContainsFunc(t.Dropped.Grants, covers) {
			return problem.New(problem.DependentObjects, "schema %q was created again, and its privileges would give more access to %s", t.Namespace, t.QualifiedName()).
				WithHint("revoke them first, or restore the table elsewhere with UNDROP TABLE ... AS schema.name")
		}
	}
	return nil
}

// checkNewUsers fails if t has rows under the name of a user who was created after the drop.
func (r *restore) checkNewUsers(t target) error {
	if t.Kind != catalog.User {
		return nil
	}
	for _, role := range r.before.Rights().Roles() {
		if role.Created < t.Dropped.At {
			continue
		}
		for _, err := range access.To(predicate.Of(t.Table, nil, role.Name), nil).Rows(r.view, false) {
			return cmp.Or[error](err, problem.New(problem.DependentObjects, "a new user would get the rows of a former one in %s", t.QualifiedName()).
				WithHint("drop the users that were created again since, restore the table, and then create them"))
		}
	}
	return nil
}

// regrant restores the grants on an object of t, and on its columns.
func (r *restore) regrant(t target, from, to rights.Object) {
	for _, g := range t.Dropped.Grants {
		from.Column, to.Column = g.Column, g.Column
		switch {
		case g.On() != from:
		case survives(r.before, t.Table, g.Role):
			r.edit.PutGrant(rights.NewGrant(g.Role, to, g.Access, g.By, g.Created))
		default:
			r.warnf("the privileges of %q are not restored, because that role was dropped", g.Role)
		}
	}
}

func (r *restore) grants(t target) error {
	for _, name := range slices.Sorted(maps.Keys(t.Dropped.Roles)) {
		if survives(r.before, t.Table, name) {
			r.edit.Roles().ExpectRole(r.before.Rights().Role(name))
		}
	}
	now := r.current(t)
	r.regrant(t, t.Object(), now.Object())
	if err := r.edit.Apply(); err != nil || bytes.Equal(t.Dropped.Restricted, restrictedRoles(r.edit.Catalog.Rights(), now)) {
		return err
	}
	// A user who has left a role with column privileges would get all columns through these privileges.
	marker := now.Object()
	marker.Column = rights.ColumnMarker
	r.edit.PutGrant(rights.NewGrant(rights.Everybody, marker, rights.ColumnPrivileges, r.Caller.Name, r.Now))
	r.warnf("the roles with column privileges on %s have changed, so SUBSCRIBE, CONSUME and PRODUCE now cover only granted columns", now.QualifiedName())
	return nil
}

// policies restores the policies of t for the roles that still exist.
func (r *restore) policies(t target) error {
	for _, old := range t.Dropped.Policies {
		r.edit.PutPolicy(r.withSurvivors(t, t.Table, old))
	}
	return nil
}

// withSurvivors returns a policy on a table, from the record of t, for the roles that still exist.
func (r *restore) withSurvivors(t target, on *catalog.Table, old *rights.Policy) *rights.Policy {
	p := forSurvivors(r.before, t.Table, old)
	if p.Restrictive && len(p.To) < len(old.To) {
		r.narrowed = append(r.narrowed, on.ID)
		r.warnf("policy %q of %s now restricts everybody, because one of its roles was dropped", p.Name, on.QualifiedName())
	} else if len(p.To) > 0 && !slices.Contains(old.To, p.To[0]) {
		r.warnf("policy %q of %s now applies only to root, because its roles were dropped", p.Name, on.QualifiedName())
	}
	return p
}

// forSurvivors is withSurvivors without warnings.
func forSurvivors(c *catalog.Catalog, t *catalog.Table, old *rights.Policy) *rights.Policy {
	p := *old
	p.To = slices.DeleteFunc(slices.Clone(p.To), func(role string) bool { return !survives(c, t, role) })
	if p.Restrictive && len(p.To) < len(old.To) { // the former members of the role are unknown
		p.To = nil
	} else if len(p.To) == 0 && len(old.To) > 0 { // an empty list would mean everybody
		p.To = []string{rights.Root}
	}
	return &p
}

// closeOutdated removes all policies of the tables in which one has changed its meaning. Closing a table
// changes the meaning of the policies that read it.
func (r *restore) closeOutdated() error {
	c, closed := r.edit.Catalog, map[log.TableID]bool{}
	r.closed = closed
	for count := -1; count < len(closed); {
		count = len(closed)
		for _, t := range r.targets {
			inputs, policies := t.Dropped.PolicyInputs, c.Rights().Policies(t.ID)
			if closed[t.ID] || sameInputs(inputs, append(policy.Inputs(c, r.current(t)), inlinedByPolicies(c, policies...)...)) &&
				!slices.ContainsFunc(inputs, func(in catalog.PolicyInput) bool {
					return closed[in.Table] || in.Table != t.ID && slices.Contains(r.narrowed, in.Table)
				}) &&
				!slices.ContainsFunc(policies, func(p *rights.Policy) bool { return policy.CheckRecursion(c, p) != nil }) {
				continue
			}
			closed[t.ID] = true
			r.edit.RemovePolicies(t.ID)
			r.warnf("the policies of %s are not restored, because what they read has changed; row security hides all its rows", t.QualifiedName())
			for _, p := range t.Dropped.Policies {
				r.warnf("policy %q of %s was %s", p.Name, t.QualifiedName(), ddl.PolicyClauses(p))
			}
		}
	}
	return r.edit.Apply()
}
