package pgcatalog

import (
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/session/profile"
)

// roleSettings returns the default settings of a role, if the caller may see them.
func (s *snapshot) roleSettings(role string) []string {
	return when(s.showsRole(role), profile.Of(s.Catalog, role).Settings)
}

func pgDBRoleSetting(s *snapshot, r *rows) {
	for _, o := range s.Catalog.Objects().OfKind(catalog.SettingsObject) {
		p := when(s.showsRole(o.Name), profile.Of(s.Catalog, o.Name))
		for i, list := range [][]string{p.Settings, p.InDatabase} {
			if len(list) > 0 {
				r.add("setdatabase", when(i > 0, databaseOID), "setrole", RoleOID(o.Name), "setconfig", list)
			}
		}
	}
}

// databaseACL returns nil unless a privilege that the caller may see was granted or revoked.
func (s *snapshot) databaseACL() []string {
	var granted []string
	for _, o := range s.Catalog.Objects().OfKind(catalog.SettingsObject) {
		if p := profile.Of(s.Catalog, o.Name).Privileges; p != 0 && o.Name != rights.Everybody && o.Name != rights.Root && s.showsRole(o.Name) {
			granted = append(granted, aclItem(o.Name, p.Letters(), rights.Root))
		}
	}
	all := profile.Of(s.Catalog, rights.Everybody).Privileges
	return when(granted != nil || all != profile.Initial(rights.Everybody), append(defaultACL(onDatabases, all.Letters(), rights.Root), granted...))
}

func askDatabase(s *snapshot, who identity.Caller, wanted identity.Access, a arguments) (any, error) {
	known, err := isDatabase(a)
	asked := when(wanted&identity.Create != 0, profile.Create) | when(wanted&identity.Connect != 0, profile.Connect) |
		when(wanted&temporaryObjects != 0, profile.Temporary)
	full, _ := s.Catalog.Rights().AsOwner(&who, who.Name) // who may lack its Access
	implied := wanted&temporaryObjects != 0 && (who.May(identity.Create) || full.May(identity.Create))
	return when[any](known, who.Admin || implied || profile.Allows(s.Catalog, &who, asked)), err
}
