package dump

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/rights"
)

// roles adds the roles and users, each after its groups. Memberships keep their order, which decides
// whose limits apply.
func (s *Script) roles() {
	all, seen := s.Catalog.Rights(), map[string]bool{}
	var visit func(name string)
	visit = func(name string) {
		if seen[name] || rights.IsPredefined(name) {
			return
		}
		seen[name] = true
		for _, group := range all.Groups(name) {
			visit(group)
		}
		s.addf("%s", createRole(all.Role(name), all.Groups(name)))
		s.warnOfACLs(name)
	}
	for _, r := range all.Roles() {
		visit(r.Name)
	}
	for _, name := range []string{rights.Root, rights.Everybody, rights.Authenticated, rights.Monitor, rights.Impersonator} {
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
	sql += sqlquote.Ident(r.Name)
	if r.Superuser {
		sql += " SUPERUSER"
	}
	if r.AllRows {
		sql += " BYPASSRLS"
	}
	if r.ValidUntil != 0 {
		sql += " VALID UNTIL " + sqlquote.String(datum.IntOf(datum.TimestampTZ, r.ValidUntil).String())
	}
	if len(groups) > 0 {
		sql += " IN ROLE " + sqlquote.Idents(groups)
	}
	with := new(options)
	with.number("requests", int64(r.Limits.Requests))
	with.number("connections", int64(r.Limits.Connections))
	with.number("live_queries", int64(r.Limits.LiveQueries))
	with.size("body", r.Limits.Body)
	with.size("query_memory", r.Limits.QueryMemory)
	with.duration("statement", r.Limits.Statement)
	return sql + with.String()
}
