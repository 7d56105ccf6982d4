package derived

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/read"
)

// The plan of an incremental view or a queue contains the queries of the plain views that it reads.
// Their tables are its sources, with the same rules for privileges and row security as any others.

// errNotOwner returns the error for a source that the caller may not maintain a query on. It names no
// table that only a plain view reads.
func errNotOwner(plan *read.Plan, t *catalog.Table) *problem.Error {
	if !slices.ContainsFunc(plan.Uses, func(u catalog.ViewUse) bool { return u.Namespace == t.Namespace && u.Name == t.Name }) && len(plan.Views) > 0 {
		return problem.New(problem.Forbidden, "must be owner of the tables of a plain view and see all their rows to maintain a query on it")
	}
	return problem.New(problem.Forbidden, "must be owner of %s and see all its rows to maintain a query on it", t.QualifiedName())
}

// checkViewOwners rejects a plain view that policies restrict, because apply would ignore them.
func (d *derivation) checkViewOwners(plan *read.Plan) error {
	for _, v := range plan.Views {
		owner := authorize.For(d.catalog, authorize.PolicySubject(d.catalog, v))
		for _, u := range v.Uses {
			if t := d.catalog.TableNamed(u.Namespace, u.Name); t != nil && owner.HasPoliciesFor(t) {
				return d.withRefreshHint(problem.New(problem.Forbidden, "the query reads %s through a plain view whose owner does not see all its rows", t.QualifiedName()))
			}
		}
	}
	return nil
}

// CheckNotInlined rejects another definition of a plain view that is a part of a running plan.
func CheckNotInlined(c *catalog.Catalog, old, next *catalog.StoredView) error {
	if old.Query == next.Query && old.Home == next.Home && slices.Equal(old.ColumnNames(), next.ColumnNames()) {
		return nil
	}
	seen := map[*catalog.StoredView]bool{}
	var reaches func(catalog.ViewUse) bool
	reaches = func(u catalog.ViewUse) bool {
		v := c.StoredView(u.Namespace, u.Name)
		if v == nil || seen[v] {
			return false
		}
		seen[v] = true
		return v == old || slices.ContainsFunc(v.Uses, reaches)
	}
	for _, t := range c.DerivedTables() {
		for _, g := range t.Derived.Generations() {
			if g.Refresh == 0 && slices.ContainsFunc(g.Uses, reaches) {
				return problem.New(problem.DependentObjects, "%s %s maintains the query of %s", t.Noun(), t.QualifiedName(), old.QualifiedName()).
					WithHint("give the new view another name, and switch the %s to it with CREATE OR REPLACE", t.Noun())
			}
		}
	}
	return nil
}
