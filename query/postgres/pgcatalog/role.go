package pgcatalog

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// databaseOwner stands for root as the owner of public. pg_dump would otherwise alter that schema.
const databaseOwner = "pg_database_owner"

var roleOIDs = map[string]uint32{rights.Everybody: 0, rights.Root: rootOID, databaseOwner: 6171}

// RoleOID returns the OID of a user or role.
func RoleOID(name string) uint32 {
	if oid, ok := roleOIDs[name]; ok {
		return oid
	}
	return hashedOID("role", name)
}

// ReadsAll reports whether the caller may read all definitions and privileges, as a complete dump requires.
func (v *View) ReadsAll() bool {
	return v.Caller.Login.Scope == nil && v.Catalog.Rights().HasStandard(&v.Caller, rights.ReadAllData)
}

// showsRole reports whether the caller may see the attributes and privileges of a role.
func (s *snapshot) showsRole(name string) bool {
	return name == s.Caller.Name || authorize.Watches(s.Caller) || s.ReadsAll() || s.Catalog.Rights().IsMember(&s.Caller, name) ||
		s.assumable()[name] || s.Catalog.Rights().CreatesRoles(&s.Caller) || s.Catalog.Rights().IsStandard(name)
}

// assumable returns the user of the session and all its groups.
func (s *snapshot) assumable() map[string]bool {
	if s.sessionRoles == nil {
		s.sessionRoles = map[string]bool{}
		for pending := []string{s.Caller.SessionUser()}; len(pending) > 0; pending = pending[1:] {
			if !s.sessionRoles[pending[0]] {
				s.sessionRoles[pending[0]] = true
				pending = append(pending, s.Catalog.Rights().Groups(pending[0])...)
			}
		}
	}
	return s.sessionRoles
}

// knownRoles returns the roles that showsRole accepts, and those that visible objects name.
func (s *snapshot) knownRoles() map[uint32]string {
	if known := s.roles.Load(); known != nil {
		return *known
	}
	names := append(each(s.namespaces, s.schemaOwner), rights.Root, s.Caller.Name)
	names = append(names, s.Catalog.Rights().StandardRoles()...)
	for _, role := range s.Catalog.Rights().Roles() {
		if s.showsRole(role.Name) {
			names = append(append(names, role.Name), s.Catalog.Rights().Groups(role.Name)...)
		}
	}
	for _, c := range s.classes {
		names = slices.AppendSeq(append(names, c.owner), maps.Keys(s.granted(c)))
		for _, p := range s.Catalog.Rights().Policies(c.object.Table) {
			names = append(names, p.To...)
		}
	}
	for _, o := range s.visibleObjects(catalog.RoutineObject) {
		names = append(names, s.executors(o)...)
	}
	for _, o := range s.visibleObjects(catalog.EnumObject) {
		names = append(names, o.Owner)
	}
	for _, g := range s.defaultPrivileges() {
		names = append(names, g.Role, g.Creator())
	}
	roles := map[uint32]string{}
	for _, name := range names {
		roles[RoleOID(name)] = name
	}
	delete(roles, RoleOID(rights.Everybody))
	s.roles.Store(&roles)
	return roles
}

// roleList returns the known roles, without the attributes that the caller may not see.
func (s *snapshot) roleList() []*rights.Role {
	return each(slices.Sorted(maps.Values(s.knownRoles())), func(name string) *rights.Role {
		shown := when(name == rights.Root || s.showsRole(name), s.Catalog.Rights().Role(name))
		return cmp.Or(shown, &rights.Role{Name: name, CanLogin: name == s.Caller.Name})
	})
}

const maskedPassword = "********"

func pgRoles(s *snapshot, r *rows) {
	for _, o := range s.roleList() {
		r.add("oid", RoleOID(o.Name), "rolname", o.Name, "rolsuper", o.Superuser, "rolinherit", !o.NoInherit, "rolcreaterole", o.Superuser || o.CreateRole,
			"rolcreatedb", o.CreateDB, "rolcanlogin", o.CanLogin, "rolreplication", false, "rolconnlimit", cmp.Or(min(o.Limits.Connections, math.MaxInt32), -1), "rolbypassrls", o.AllRows,
			"rolpassword", when(r.key == "pg_roles", maskedPassword), "rolvaliduntil", when[any](o.ValidUntil != 0, o.ValidUntil))
		if r.key == "pg_roles" {
			r.set("rolconfig", s.roleSettings(o.Name))
		}
	}
}

func pgUser(s *snapshot, r *rows) {
	for _, o := range s.roleList() {
		if o.CanLogin {
			r.add("usename", o.Name, "usesysid", RoleOID(o.Name), "usecreatedb", o.CreateDB, "usesuper", o.Superuser, "userepl", false,
				"usebypassrls", o.AllRows, "useconfig", s.roleSettings(o.Name), "passwd", maskedPassword, "valuntil", when[any](o.ValidUntil != 0, o.ValidUntil))
		}
	}
}

func (s *snapshot) members(role string) []uint32 {
	return each(slices.DeleteFunc(slices.Clone(s.Catalog.Rights().Members(role)), func(m string) bool { return !s.showsRole(m) }), RoleOID)
}

func pgGroup(s *snapshot, r *rows) {
	for _, o := range s.roleList() {
		if !o.CanLogin && s.showsRole(o.Name) {
			r.add("groname", o.Name, "grosysid", RoleOID(o.Name), "grolist", datum.ListOf(nil))
			r.set("grolist", s.members(o.Name))
		}
	}
}

func pgAuthMembers(s *snapshot, r *rows) {
	for _, o := range s.roleList() {
		for _, member := range s.members(o.Name) {
			r.add("roleid", RoleOID(o.Name), "member", member, "grantor", rootOID)
		}
	}
}

func enabledRoles(s *snapshot, r *rows) {
	for _, o := range s.roleList() {
		if s.hasRole(s.Caller, o.Name) {
			r.add("role_name", o.Name)
		}
	}
}

func (s *snapshot) hasRole(caller identity.Caller, role string) bool {
	return caller.Admin || caller.Name == role || s.Catalog.Rights().IsMember(&caller, role)
}

func policyRoles(p *rights.Policy) []string {
	return either(len(p.To) == 0, []string{rights.Everybody}, p.To)
}

func pgPolicy(s *snapshot, r *rows) {
	for _, c := range r.tables() {
		for _, p := range s.Catalog.Rights().Policies(c.table.ID) {
			tree := func(check bool) lazy {
				return s.nodeTree(func(s *snapshot, pretty bool) string { return s.policyCondition(c, p, check, pretty) }, "policy", c.oid, p.Name, check)
			}
			r.add("oid", hashedOID("policy", c.oid, p.Name), "polname", p.Name, "polrelid", c.oid, "polpermissive", !p.Restrictive,
				"polcmd", either(p.For == identity.Select|identity.Write, "*", letters(p.For, "arwd")), "polroles", each(policyRoles(p), RoleOID),
				"polqual", when(p.Using != "", tree(false)), "polwithcheck", when(p.Check != "", tree(true)))
		}
	}
}

func pgPolicies(s *snapshot, r *rows) {
	for _, c := range r.tables() {
		for _, p := range s.Catalog.Rights().Policies(c.table.ID) {
			r.add("schemaname", s.Schema(c.namespace), "tablename", c.name, "policyname", p.Name, "roles", slices.Sorted(slices.Values(policyRoles(p))),
				"permissive", either(p.Restrictive, "RESTRICTIVE", "PERMISSIVE"), "cmd", either(p.For == identity.Select|identity.Write, "ALL", p.For.String()),
				"qual", s.policyCondition(c, p, false, false), "with_check", s.policyCondition(c, p, true, false))
		}
	}
}
