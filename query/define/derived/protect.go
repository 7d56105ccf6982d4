package derived

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/read"
)

// protect enables row security if the query reads rows that not every reader of its sources sees.
func (d *derivation) protect(plan *read.Plan) error {
	t := d.table
	if d.RowSecurity {
		t.RowSecurity = catalog.RowSecurityEnabled
	}
	perUser := t.Kind == catalog.User && d.planned.PerUser
	restricts := func(source *catalog.Table) bool {
		return isProtected(d.catalog, source) || source.Kind == catalog.User && !perUser
	}
	if t.RowSecurity != "" || !slices.ContainsFunc(plan.Tables, restricts) {
		return nil
	}
	if d.old == nil {
		t.RowSecurity = catalog.RowSecurityEnabled
		d.warnings = append(d.warnings, protectedWarning(t))
	} else if !d.catalog.HasRowSecurity(d.old) {
		return problem.New(problem.InvalidDefinition, "the new query would show protected rows to the readers and dependents of %s", t.QualifiedName()).
			WithHint("decide first with ALTER TABLE ... ENABLE ROW LEVEL SECURITY, or DISABLE")
	}
	return nil
}

// isProtected reports whether t has row security, or has the dead letters of a table that hides rows.
func isProtected(c *catalog.Catalog, t *catalog.Table) bool {
	return c.HasRowSecurity(t) || t.Topic != nil && !authorize.For(c, identity.Caller{}).ShowsAllRows(t)
}

// ProtectRestored enables row security on a restored view or queue if a source was protected while it was
// dropped. Each table must be protected after those that it reads.
func ProtectRestored(s *proposal.Definition, d *ddl.Editor, t *catalog.Table) (warnings []string) {
	c := d.Catalog
	sources := Reach(c, &catalog.Generation{Uses: t.AsView().Uses}).Tables
	if t.RowSecurity != "" || !slices.ContainsFunc(sources, func(source *catalog.Table) bool { return isProtected(c, source) }) {
		return nil
	}
	a := ddl.Alter(t)
	a.SetRowSecurity(catalog.RowSecurityEnabled)
	d.ReplaceTable(a.Table(), s.Now)
	if !authorize.For(c, s.Caller).Sees(t) {
		return nil
	}
	return []string{protectedWarning(t)}
}

// ProtectDependents enables row security on the materialized views and queues that show rows of t,
// as if they had been created after t was protected.
func ProtectDependents(s *proposal.Definition, d *ddl.Editor, t *catalog.Table) (warnings []string) {
	for _, dependent := range authorize.UnprotectedDependents(d.Catalog, t) {
		warning := "the policies of " + t.QualifiedName() + " do not apply to " + dependent.QualifiedName() + ", whose row security is disabled"
		if dependent.RowSecurity != catalog.RowSecurityDisabled {
			a := ddl.Alter(dependent)
			a.SetRowSecurity(catalog.RowSecurityEnabled)
			d.ReplaceTable(a.Table(), s.Now)
			warning = protectedWarning(dependent)
		}
		if authorize.For(d.Catalog, s.Caller).Sees(dependent) {
			warnings = append(warnings, warning)
		}
	}
	return warnings
}

func protectedWarning(t *catalog.Table) string {
	return "row security is enabled on " + t.QualifiedName() +
		" because its query reads protected rows; other users need a policy, or ALTER TABLE ... DISABLE ROW LEVEL SECURITY"
}
