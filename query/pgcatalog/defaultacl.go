package pgcatalog

import (
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/rights"
)

// defaultPrivileges returns the default privileges that PostgreSQL has and the caller may see.
func (s *snapshot) defaultPrivileges() []*rights.Grant {
	return s.Catalog.Rights().Defaults(func(g *rights.Grant) bool {
		return g.Access&(identity.Select|identity.Write) != 0 && g.Role != g.Creator() &&
			(s.showsRole(g.Role) || s.showsRole(g.Creator())) && (g.Schema == "" || s.knows(g.Schema))
	})
}

func pgDefaultACL(s *snapshot, r *rows) {
	for rest := s.defaultPrivileges(); len(rest) > 0; {
		on, creator, granted := rest[0].On(), rest[0].Creator(), map[string]identity.Access{}
		for ; len(rest) > 0 && rest[0].On() == on; rest = rest[1:] {
			granted[rest[0].Role] = rest[0].Access
		}
		sequences := on.Table == rights.FutureSequences
		items, schema := acl(granted, either(sequences, onSequences, onTables), creator), uint32(0)
		if on.Schema != "" { // such an entry adds to the general one, so it omits the owner
			items, schema = items[1:], s.schemaOID(on.Schema)
		}
		r.add("oid", hashedOID("default privileges", creator, on.Schema, sequences), "defaclrole", roleOID(creator),
			"defaclnamespace", schema, "defaclobjtype", either(sequences, "S", "r"), "defaclacl", items)
	}
}
