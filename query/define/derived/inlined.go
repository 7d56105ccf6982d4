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
