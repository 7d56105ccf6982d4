package ddl

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/validate"
)

// RoleEditor plans the changes of roles and their memberships.
type RoleEditor struct{ editor *Editor }

// Roles returns the part of e that changes roles.
func (e *Editor) Roles() RoleEditor { return RoleEditor{e} }

// CreateRole plans CREATE ROLE.
func (roles RoleEditor) CreateRole(r *rights.Role) *Editor {
	e := roles.editor
	e.check(validate.RoleName(r.Name))
	if all := e.Catalog.Rights(); all.Exists(r.Name) && !all.IsStandard(r.Name) || e.Catalog.UsesStandardRole(r.Name) {
		return e.check(problem.New(problem.DuplicateRole, "role %q already exists", r.Name))
	}
	return e.putEntity(mutation.Insert, catalog.SystemRoles, r)
}

// ChangeRole plans ALTER ROLE: r replaces the role of its name. NOLOGIN ends the user's sessions,
// connections and tickets.
func (roles RoleEditor) ChangeRole(r *rights.Role, now int64) *Editor {
	e := roles.editor
	old, err := e.Catalog.FindRole(r.Name)
	if err != nil {
		return e.check(err)
	}
	e.patch(catalog.SystemRoles, old, r, nil)
	if !r.CanLogin {
		e.Logins().EndSessions(e.Catalog.Rights().TokensOf(r.Name)...)
	}
	if r.CanLogin || !old.CanLogin || r.Name == rights.Anonymous {
		return e
	}
	at := max(now, e.Catalog.Rights().Lockout(r.Name)+1) // the clock may have been set back
	return e.PutCredential(credential.Lockout, r.Name, strconv.FormatInt(at, 10))
}

// DropRole plans DROP ROLE, which also removes the role's memberships, grants, ACLs, tokens and
// password. It is an error if the role owns an object or is named in a policy.
func (roles RoleEditor) DropRole(name string) *Editor {
	e := roles.editor
	_, err := e.Catalog.FindRole(name)
	e.check(err, checkOwnsNothing(e.Catalog, name))
	RevokeAll(e, name)
	e.removeObjects(e.Catalog.Objects().Named(catalog.SettingsObject, "", name)...)
	r := e.Catalog.Rights()
	for _, g := range r.UsageBy(name) {
		if g.RevokesUsage() {
			e.removeGrants(g)
		}
	}
	for _, group := range r.Groups(name) {
		roles.removeMembership(group, name)
	}
	for _, member := range r.Members(name) {
		roles.removeMembership(name, member)
	}
	for _, t := range r.TokensOf(name) {
		e.Logins().DropToken(t.ID)
	}
	for _, a := range r.ACLsOf(name) {
		e.remove(catalog.SystemACLs, a.Key()...)
	}
	e.removeCredentials(name, credential.Password, credential.SCRAM, credential.Lockout)
	kind, key := DroppedRoleKey(name)
	return e.remove(catalog.SystemRoles, datum.TextOf(name)).PutCredential(kind, key, "true")
}

// RevokeAll removes the privileges of a role on the objects of others, and its default privileges.
// Its revocations of USAGE remain.
func RevokeAll(e *Editor, role string) {
	r := e.removeFromObjects(role).Catalog.Rights()
	for _, g := range slices.Concat(r.Grants(role), r.UsageBy(role)) {
		if g.Access&identity.Own == 0 && !g.RevokesUsage() {
			e.removeGrants(g)
		}
	}
	for _, g := range r.DefaultsNaming(role) {
		e.removeGrants(g).ifExists() // one statement may name both the creator and the grantee
	}
}

// AddMember plans GRANT role TO member.
func (roles RoleEditor) AddMember(role, member, by string, now int64) *Editor {
	e := roles.editor
	if err := validate.Membership(e.Catalog, role, member); err != nil || e.Catalog.Rights().IsDirectMember(member, role) {
		return e.check(err)
	}
	return roles.JoinNew(role, member, by, now)
}

// JoinNew is like AddMember for a member that is created in the same batch.
func (roles RoleEditor) JoinNew(role, member, by string, now int64) *Editor {
	e := roles.editor
	e.check(e.Catalog.CheckRole(role))
	return e.put(mutation.Insert, catalog.SystemRoleMembers, datum.TextOf(role), datum.TextOf(member), datum.TextOf(by), datum.IntOf(datum.TimestampTZ, now))
}

// RemoveMember plans REVOKE role FROM member.
func (roles RoleEditor) RemoveMember(role, member string) *Editor {
	e := roles.editor
	e.check(e.Catalog.CheckRole(role), e.Catalog.CheckRole(member))
	if e.Catalog.Rights().IsDirectMember(member, role) {
		roles.removeMembership(role, member)
	}
	return e
}

func (roles RoleEditor) removeMembership(role, member string) {
	roles.editor.remove(catalog.SystemRoleMembers, datum.TextOf(role), datum.TextOf(member)).ifExists() // one statement may drop both roles
}

// checkOwnsNothing returns an error that lists the objects that a role owns and the policies that
// name it, if there are any.
func checkOwnsNothing(c *catalog.Catalog, role string) error {
	var needs []string
	for _, g := range c.Rights().Grants(role) {
		if g.Access&identity.Own != 0 {
			needs = append(needs, "owner of "+c.NameOf(g.On()))
		}
	}
	for _, o := range c.Objects().Naming(role) {
		if o.Owner == role {
			needs = append(needs, "owner of "+o.String())
		}
	}
	for _, p := range c.Rights().PoliciesTo(role) {
		if t := c.TableByID(p.Table); t != nil {
			needs = append(needs, "target of policy "+p.Name+" on table "+t.QualifiedName())
		}
	}
	if len(needs) == 0 {
		return nil
	}
	const most = 5
	if len(needs) > most {
		needs = append(needs[:most], fmt.Sprintf("and %d more", len(needs)-most))
	}
	return problem.New(problem.DependentObjects, "role %q cannot be dropped: it is %s", role, strings.Join(needs, ", ")).
		WithHint("transfer these with REASSIGN OWNED, or remove them with DROP OWNED")
}

// DroppedRoleKey returns the key of the row in system.credentials that records a dropped role, so
// that nobody can sign up with its name. The name is hashed because it may be an e-mail address.
func DroppedRoleKey(role string) (kind credential.Kind, name string) {
	sum := sha256.Sum256([]byte(strings.ToLower(role)))
	return "dropped", hex.EncodeToString(sum[:])
}
