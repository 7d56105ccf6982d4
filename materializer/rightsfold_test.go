package materializer

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// raw returns the mutation that stores a row about rights without the checks of a statement.
func (l *ledger) raw(table *catalog.Table, r interface{ Row() ([]datum.Value, error) }) mutation.Mutation {
	l.t.Helper()
	row, err := r.Row()
	if err != nil {
		l.t.Fatal(err)
	}
	return l.row(table, mutation.Upsert, row...)
}

// TestRightsReferToWhatIsThere writes rows that no statement would make, and drops what has been
// granted meanwhile.
func TestRightsReferToWhatIsThere(t *testing.T) {
	fs := vfs.NewMem()
	l := openLedger(t, fs)
	users := l.createTable(usersTable(2))
	c := l.m.Catalog()
	roles, members, grants := c.TableByID(catalog.SystemRoles), c.TableByID(catalog.SystemRoleMembers), c.TableByID(catalog.SystemGrants)
	tokens, policies, acls := c.TableByID(catalog.SystemTokens), c.TableByID(catalog.SystemPolicies), c.TableByID(catalog.SystemACLs)
	member := func(role, of string) mutation.Mutation {
		return l.row(members, mutation.Upsert, str(of), str(role), str("root"), datum.Value{})
	}
	for _, name := range []string{"a", "b", "c"} {
		l.mustWrite(l.mutations(ddl.Edit(c).Roles().CreateRole(&rights.Role{Name: name, CanLogin: true}).Result())...)
	}
	l.mustWrite(member("a", "b"), member("b", "c"))

	l.refused(problem.Forbidden, l.raw(roles, &rights.Role{Name: "public", Superuser: true}))
	l.refused(problem.InvalidDefinition, l.raw(roles, &rights.Role{Name: "x:y"}))
	l.refused(problem.InvalidDefinition, member("c", "a"))
	l.refused(problem.InvalidDefinition, member("a", "a"))
	l.refused(problem.UnknownRole, member("a", "none"))
	l.refused(problem.UnknownRole, member("none", "a"))
	l.refused(problem.Forbidden, member("a", "root"))
	l.refused(problem.UnknownRole, l.raw(grants, &rights.Grant{Role: "none", Schema: "app", Access: identity.Select}))
	l.refused(problem.VersionConflict, l.raw(grants, &rights.Grant{Role: "a", Schema: "none", Access: identity.Select}))
	l.refused(problem.VersionConflict, l.raw(grants, &rights.Grant{Role: "a", Schema: "system", Access: identity.Select}))
	l.refused(problem.VersionConflict, l.raw(grants, &rights.Grant{Role: "a", Schema: "app", Table: 4711, Access: identity.Select}))
	l.refused(problem.VersionConflict, l.raw(grants, &rights.Grant{Role: "a", Schema: "default", Table: users.ID, Access: identity.Select}))
	l.refused(problem.VersionConflict, l.raw(grants, &rights.Grant{Role: "a", Schema: "app", View: "none", Access: identity.Select}))
	l.refused(problem.VersionConflict, l.raw(policies, &rights.Policy{Table: 4711, Name: "p", For: identity.Select}))
	l.refused(problem.UnknownRole, l.raw(tokens, &rights.Token{ID: "t", Owner: "none"}))
	acl := func(role, pattern string) *rights.ACL {
		return &rights.ACL{ACLResource: rights.ACLResource{Type: "GROUP", Name: "team-", Pattern: pattern}, Role: role, Operation: "READ"}
	}
	l.refused(problem.UnknownRole, l.raw(acls, acl("none", rights.Literal)))
	l.mustWrite(l.mutations(ddl.Edit(l.m.Catalog()).AddACL(acl("a", rights.Prefixed)).Result())...)
	l.mustWrite(l.mutations(ddl.Edit(l.m.Catalog()).AddACL(acl("a", rights.Literal)).Result())...)
	l.mustWrite(l.mutations(ddl.Edit(l.m.Catalog()).RemoveACL(acl("a", rights.Literal)).Result())...)

	// Each of these was planned before the other one was granted something.
	old := l.m.Catalog()
	l.mustWrite(l.mutations(ddl.Edit(old).Grant("a", users.Object(), identity.Select, "root", 1).Result())...)
	l.refused(problem.VersionConflict, l.mutations(ddl.Edit(old).DropTable(users, false).Result())...)
	l.refused(problem.VersionConflict, l.mutations(ddl.Edit(old).DropNamespace("app", true).Result())...)
	l.refused(problem.VersionConflict, l.mutations(ddl.Edit(old).Roles().DropRole("a").Result())...)
	l.refused(problem.VersionConflict, l.mutations(ddl.Edit(old).Grant("a", users.Object(), identity.Insert, "root", 1).Result())...)
	old = l.m.Catalog()
	l.mustWrite(l.mutations(ddl.Edit(old).Grant("a", users.Object(), identity.Insert, "root", 1).Result())...)
	l.refused(problem.VersionConflict, l.mutations(ddl.Edit(old).Revoke("a", users.Object(), identity.Select, "root").Result())...)

	summary := func() string {
		r := l.m.Catalog().Rights()
		return fmt.Sprint(len(r.Roles()), r.Groups("a"), r.Groups("b"), r.GrantOf("a", users.Object()).Access, len(r.ACLsFor("GROUP", "team-1")), len(r.ACLsFor("GROUP", "team")))
	}
	before := summary()
	if want := "3 [b] [c] SELECT, INSERT 1 0"; before != want {
		t.Errorf("the rights are %s, not %s", before, want)
	}
	if err := errors.Join(l.m.Sync(), l.m.Close()); err != nil {
		t.Fatal(err)
	}
	l = openLedger(t, fs)
	if after := summary(); after != before {
		t.Errorf("after a restart the rights are %s, not %s", after, before)
	}
	l.mustWrite(l.mutations(ddl.Edit(l.m.Catalog()).Roles().DropRole("a").Result())...)
	l.mustWrite(l.mutations(ddl.Edit(l.m.Catalog()).DropNamespace("app", true).Result())...)
	for _, table := range []*catalog.Table{members, grants, acls} {
		if got := l.rows(table); len(got) > 1 || table == acls && len(got) > 0 {
			t.Errorf("%s still has %v", table.QualifiedName(), got)
		}
	}
}
