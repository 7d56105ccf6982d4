package security

import (
	"cmp"
	"fmt"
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
	if !st.Usage && !revokesAll(st) || identity.IsTemporary(on.Schema) || !s.Writer.Has(feature.Routines) {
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

// revokesAll reports whether st is REVOKE ALL ON SCHEMA.
func revokesAll(st parse.Grant) bool {
	return st.Revoke && st.Access == identity.OnSchemas&^identity.Own
}

// keptWithoutUsage warns if a role can still use a table or view of a schema, which the loss of USAGE
// would prevent in PostgreSQL.
func keptWithoutUsage(c *catalog.Catalog, role, schema string) []string {
	for _, o := range relations(c) {
		columns := o
		columns.Column = rights.ColumnMarker
		if o.Schema == schema && c.Rights().OnObject(callerOf(role), o)|c.Rights().OnObject(callerOf(role), columns) != 0 {
			kind, name := c.Describe(o)
			return []string{fmt.Sprintf("%s still has privileges on %s %s, and needs no USAGE to use them: "+
				"revoke them ON ALL TABLES IN SCHEMA, also from PUBLIC and the role's groups", role, kind, name)}
		}
	}
	return nil
}
