package security

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
)

// setUsage records the roles with USAGE on a schema, which only affects routines.
func (s *Definer) setUsage(d *ddl.Editor, on rights.Object, st parse.Grant) {
	revokesAll := st.Revoke && st.Access == identity.OnSchemas&^identity.Own
	if !st.Usage && !revokesAll || identity.IsTemporary(on.Schema) || !s.Writer.Has(feature.Routines) {
		return
	}
	o := *cmp.Or(d.Catalog.Objects().Find(catalog.SchemaObject, on.Schema, ""), &catalog.Object{Kind: catalog.SchemaObject, Namespace: on.Schema})
	named := s.Roles(st.Roles)
	roles := slices.DeleteFunc(distinct(slices.Concat(o.Grantees, named)), func(role string) bool {
		return st.Revoke && slices.Contains(named, role)
	})
	if !slices.Equal(roles, o.Grantees) {
		o.Grantees = roles
		d.PutObject(o, struct{}{}, s.Now)
	}
}
