package catalogstore

import (
	"slices"

	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// markPersonal reports whether the change of a row, which has made next of c, concerns only one user. It then
// records that in the rights of next.
func markPersonal(c, next *catalog.Catalog, table log.TableID, key []datum.Value) bool {
	before, after := c.Rights(), next.Rights()
	var user string
	switch {
	case table == catalog.SystemTokens:
		if t := before.Token(key[0].Str()); t != nil {
			user = t.Owner
		}
		return after.MarkPersonal(before, user)
	case table == catalog.SystemRoles:
		user = key[0].Str()
	case table == catalog.SystemRoleMembers, table == catalog.SystemCredentials && credential.Kind(key[0].Str()) == credential.Lockout:
		user = key[1].Str()
	default:
		return table == catalog.SystemCredentials && credential.Kind(key[0].Str()) != catalog.StorageKind && before == after
	}
	return !lendsPrivileges(c, user) && after.MarkPersonal(before, user)
}

// lendsPrivileges reports whether others may run a view or a routine with the privileges of a user.
func lendsPrivileges(c *catalog.Catalog, user string) bool {
	return len(c.Objects().Naming(user)) > 0 || slices.ContainsFunc(c.StoredViews(), func(v *catalog.StoredView) bool { return v.Owner == user })
}
