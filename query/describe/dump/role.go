package dump

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// roles adds the roles and users, each after its groups. Memberships keep their order, which decides
// whose limits apply.
func (s *Script) roles() {
	all, seen := s.Catalog.Rights(), map[string]bool{}
	var visit func(name string)
	visit = func(name string) {
		if seen[name] || rights.IsPredefined(name) || all.IsStandard(name) {
			return
		}
		seen[name] = true
		for _, group := range all.Groups(name) {
			visit(group)
		}
		s.addf("%s", createRole(all.Role(name), all.Groups(name)))
		if all.Role(name).Gateway {
			s.addf("GRANT %s TO %s", rights.Authenticated, sqlquote.Ident(name))
		}
		s.warnOfACLs(name)
	}
	for _, r := range all.Roles() {
		visit(r.Name)
	}
	for _, name := range append([]string{rights.Root, rights.Everybody, rights.Authenticated, rights.Monitor, rights.Impersonator}, all.StandardRoles()...) {
		for _, group := range all.Groups(name) {
			s.addf("GRANT %s TO %s", sqlquote.Ident(group), sqlquote.Ident(name))
		}
		s.warnOfACLs(name)
	}
}

func (s *Script) warnOfACLs(role string) {
	if len(s.Catalog.Rights().ACLsOf(role)) > 0 {
		s.warnf("the Kafka ACLs of %q on groups and transactional IDs are omitted; system.acls lists them", role)
	}
}

func createRole(r *rights.Role, groups []string) string {
	sql := "CREATE ROLE "
	if r.CanLogin {
		sql = "CREATE USER "
	}
	sql += sqlquote.Ident(r.Name) + when(r.Superuser, " SUPERUSER") + when(r.AllRows, " BYPASSRLS") + when(r.NoInherit, " NOINHERIT") +
		when(r.CreateRole, " CREATEROLE") + when(r.CreateDB, " CREATEDB")
	if r.ValidUntil != 0 {
		sql += " VALID UNTIL " + sqlquote.String(datum.IntOf(datum.TimestampTZ, r.ValidUntil).String())
	}
	sql += when(len(groups) > 0, " IN ROLE "+sqlquote.Idents(groups))
	with := new(options)
	with.number("requests", int64(r.Limits.Requests))
	with.number("connections", int64(r.Limits.Connections))
	with.number("live_queries", int64(r.Limits.LiveQueries))
	with.size("body", r.Limits.Body)
	with.size("query_memory", r.Limits.QueryMemory)
	with.duration("statement", r.Limits.Statement)
	with.rates(r.Limits.ByteRates)
	return sql + with.String()
}

func (o *options) rates(r rights.ByteRates) {
	o.size(rights.ProducerByteRate, r.Producer)
	o.size(rights.ConsumerByteRate, r.Consumer)
}

// privileges adds owners and grants. Columns come before their tables and schemas, because a column
// privilege cannot be revoked from a role that has it on one of those.
func (s *Script) privileges() {
	for _, t := range s.tables() {
		s.columnGrants(t)
		s.grants(t.Object(), "TABLE "+nameOf(t), nameOf(t))
	}
	for _, v := range s.Catalog.StoredViews() {
		name := qualified(v.Namespace, v.Name)
		s.grants(v.Object(), "VIEW "+name, name)
	}
	for _, q := range s.Catalog.Sequences() {
		name := "SEQUENCE " + sequenceName(q)
		s.grants(q.Object(), name, name)
	}
	for _, schema := range s.schemas() {
		name := "SCHEMA " + sqlquote.Ident(schema)
		s.grants(rights.Object{Schema: schema}, name, name)
		for _, g := range s.Catalog.Rights().UsageOn(rights.Object{Schema: schema}) {
			if g.RevokesUsage() {
				s.addf("REVOKE USAGE ON %s FROM %s", name, sqlquote.Ident(g.Role))
			} else {
				s.addf("GRANT USAGE ON %s TO %s", name, sqlquote.Ident(g.Role))
			}
		}
	}
	for _, g := range s.Catalog.Rights().Defaults(func(*rights.Grant) bool { return true }) {
		scope := sqlquote.Ident(g.Creator()) + when(g.Schema != "", " IN SCHEMA "+sqlquote.Ident(g.Schema))
		if g.Withholds() {
			s.addf("ALTER DEFAULT PRIVILEGES FOR ROLE %s REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC", scope)
			continue
		}
		s.addf("ALTER DEFAULT PRIVILEGES FOR ROLE %s GRANT %s ON %s TO %s", scope, authorize.Privileges(s.Catalog, g), g.FutureKind(), sqlquote.Ident(g.Role))
	}
}

// grantsOn returns the grants on one column of an object, or on the object itself if column is 0,
// ordered by role.
func (s *Script) grantsOn(on rights.Object, column uint32) []*rights.Grant {
	all := slices.SortedFunc(slices.Values(s.Catalog.Rights().GrantsOn(on)), func(a, b *rights.Grant) int { return strings.Compare(a.Role, b.Role) })
	return slices.DeleteFunc(all, func(g *rights.Grant) bool { return g.Column != column })
}

// grants adds the owner and the grants of an object, which ALTER and GRANT name differently.
func (s *Script) grants(on rights.Object, inAlter, inGrant string) {
	for _, g := range s.grantsOn(on, 0) {
		if g.Access&identity.Own != 0 {
			s.addf("ALTER %s OWNER TO %s", inAlter, sqlquote.Ident(g.Role))
		} else {
			s.addf("GRANT %s ON %s TO %s", authorize.Privileges(s.Catalog, g), inGrant, sqlquote.Ident(g.Role))
		}
	}
}

// columnGrants adds the column privileges of t. A role that has lost its last column remains
// restricted (see rights.ColumnMarker), which takes a GRANT and a REVOKE to reproduce.
func (s *Script) columnGrants(t *catalog.Table) {
	for _, marker := range s.grantsOn(t.Object(), rights.ColumnMarker) {
		for _, a := range []identity.Access{identity.Select, identity.Insert, identity.Update} {
			role := sqlquote.Ident(marker.Role)
			if columns := s.grantedColumns(t, marker.Role, a); columns != nil {
				s.addf("GRANT %s (%s) ON %s TO %s", a, sqlquote.Idents(columns), nameOf(t), role)
			} else if marker.Access&a != 0 {
				column := sqlquote.Ident(t.Schema().Columns[0].Name)
				s.addf("GRANT %s (%s) ON %s TO %s", a, column, nameOf(t), role)
				s.addf("REVOKE %s (%s) ON %s FROM %s", a, column, nameOf(t), role)
			}
		}
	}
}

func (s *Script) grantedColumns(t *catalog.Table, role string, a identity.Access) (names []string) {
	on := t.Object()
	for _, c := range t.Schema().Columns {
		on.Column = c.ID
		if g := s.Catalog.Rights().GrantOf(role, on); g != nil && g.Access&a != 0 {
			names = append(names, c.Name)
		}
	}
	return names
}
