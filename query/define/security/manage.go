package security

import (
	"fmt"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// mayManage decides whether the caller may create, change, drop or grant the named roles. what is
// that of RequireAdmin.
func (s *Definer) mayManage(c *catalog.Catalog, what string, names ...string) error {
	if !c.Rights().CreatesRoles(&s.Caller) {
		return s.RequireAdmin(what)
	}
	if i := slices.IndexFunc(names, c.Rights().Protected); i >= 0 {
		return s.RequireAdmin(fmt.Sprintf("manage the role %q", names[i]))
	}
	return nil
}

// maySetOptions is mayManage for a role that gets options.
func (s *Definer) maySetOptions(c *catalog.Catalog, what, name string, o parse.RoleOptions) error {
	err := s.mayManage(c, what, append([]string{name}, o.In...)...)
	if err == nil && (o.Superuser != nil && *o.Superuser || o.AllRows != nil && *o.AllRows) {
		return s.RequireAdmin("grant SUPERUSER and BYPASSRLS")
	}
	return err
}
