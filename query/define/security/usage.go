package security

import (
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
)

// namesAll reports whether st is GRANT ALL or REVOKE ALL on schemas.
func namesAll(st parse.Grant) bool {
	return st.Access|identity.History == identity.OnSchemas&^identity.Own
}

// revokesUsage reports whether st closes its schemas. REVOKE ALL in Kalam's dialect does not, because
// programs follow it with grants on tables alone.
func (s *Definer) revokesUsage(st parse.Grant) bool {
	return st.Revoke && (st.Usage || s.Translated && namesAll(st))
}

// setUsage records the effect of st on the USAGE of a role on a schema.
func (s *Definer) setUsage(d *ddl.Editor, role, schema string, st parse.Grant) {
	if !st.Usage && !namesAll(st) || identity.IsTemporary(schema) || !s.Writer.Has(feature.Routines) {
		return
	}
	r := d.Catalog.Rights()
	switch old := r.GrantOf(role, rights.UsageOf(schema)); {
	case s.revokesUsage(st):
		d.SetUsage(role, schema, identity.NoUsage, s.Caller.Name, s.Now)
	case st.Revoke && old != nil && !old.RevokesUsage():
		d.SetUsage(role, schema, 0, s.Caller.Name, s.Now)
	case st.Revoke:
	case st.Usage || slices.ContainsFunc(r.UsageOn(rights.Object{Schema: schema}), (*rights.Grant).RevokesUsage):
		d.SetUsage(role, schema, identity.Usage, s.Caller.Name, s.Now)
	}
}

// checkUsageRevocable refuses a REVOKE USAGE that cannot be recorded yet, and would only seem to close
// the schema.
func (s *Definer) checkUsageRevocable(c *catalog.Catalog, role string, on rights.Object, st parse.Grant) error {
	remains := func(g *rights.Grant) bool { return g.Schema == on.Schema && (g.On() != on || g.Access&^st.Access != 0) }
	if st.Usage && !s.Writer.Has(feature.Routines) && slices.ContainsFunc(c.Rights().Grants(role), remains) {
		return problem.New(problem.Unsupported, "%s has privileges in schema %s, and needs no USAGE to use them", role, on.Schema).
			WithHint("revoke those privileges, or finish the upgrade of all nodes")
	}
	return nil
}

// usageWarnings describes an outcome of revoking USAGE that may be unintended.
func usageWarnings(c *catalog.Catalog, role, schema string) []string {
	r := c.Rights()
	for _, o := range relations(c) {
		columns := o
		columns.Column = rights.ColumnMarker
		if o.Schema == schema && r.OnObject(callerOf(role), o)|r.OnObject(callerOf(role), columns) != 0 {
			return []string{fmt.Sprintf("%s still has privileges on %s, and USAGE on its schema: "+
				"revoke USAGE also from PUBLIC and the role's groups", role, c.NameOf(o))}
		}
	}
	if role != rights.Everybody {
		return nil
	}
	var excluded []string
	for _, other := range r.Roles() {
		inSchema := func(g *rights.Grant) bool { return g.Schema == schema }
		if r.GrantOf(other.Name, rights.UsageOf(schema)) == nil && slices.ContainsFunc(r.Grants(other.Name), inSchema) &&
			r.LacksUsage(callerOf(other.Name), schema) {
			excluded = append(excluded, other.Name)
		}
	}
	if excluded == nil {
		return nil
	}
	return []string{"these roles now need USAGE on the schema to use their privileges in it: " + problem.Shorten(strings.Join(excluded, ", "))}
}
