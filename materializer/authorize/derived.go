package authorize

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// ReadsSources reports whether a caller may read all rows of the tables that apply feeds into t.
func (k *Checker) ReadsSources(t *catalog.Table) bool {
	return k.caller.Admin || !slices.ContainsFunc(t.Sources(), func(s catalog.Source) bool {
		source := k.catalog.TableByID(s.Table)
		return source != nil && (k.on(source.Namespace, source.ID)&identity.Select == 0 ||
			k.deniesDeadLetters(source) || !k.ShowsAllRows(source))
	})
}

// isSuspended reports whether the owner of a derived table may no longer read its sources. Apply
// continues to maintain such a table, so only administrators may read it.
func isSuspended(c *catalog.Catalog, t *catalog.Table) bool {
	return t.Derived != nil && ownerLacksSources(c, t.ID, map[log.TableID]bool{})
}

func ownerLacksSources(c *catalog.Catalog, id log.TableID, seen map[log.TableID]bool) bool {
	t := c.TableByID(id)
	if t == nil || t.Derived == nil || seen[id] {
		return false
	}
	seen[id] = true
	owner := PolicySubject(c, &catalog.StoredView{Owner: c.OwnerOf(t.Object())})
	return !owner.Admin && (!For(c, owner).ReadsSources(t) ||
		slices.ContainsFunc(t.Sources(), func(s catalog.Source) bool { return ownerLacksSources(c, s.Table, seen) }))
}

func errSuspended(t *catalog.Table) error {
	return problem.New(problem.Forbidden, "permission denied for %s %s", t.Noun(), t.QualifiedName()).
		WithHint("its owner may no longer read all rows of its sources").Because(ErrDenied)
}

// CheckReplaceable returns an error if the query of t must not be replaced, because that would
// reveal the history of a suspended view.
func CheckReplaceable(c *catalog.Catalog, t *catalog.Table) *problem.Error {
	if t.Derived.Active == nil || !isSuspended(c, t) {
		return nil
	}
	return problem.New(problem.Forbidden, "the owner of %s may not read all rows of its sources", t.QualifiedName()).
		WithHint("restore that privilege, change the owner, or drop the view")
}

// UnprotectedDependents returns the materialized views and queues without row security that read t
// or its dead letters, directly or indirectly. The search ends at a view whose row security is
// explicitly disabled, because its owner has published its rows.
func UnprotectedDependents(c *catalog.Catalog, t *catalog.Table) (found []*catalog.Table) {
	all, names := c.Dependents(), []string{t.QualifiedName()}
	for _, topic := range c.Topics().DeadLetterTopicsOf(t) {
		names = append(names, topic.QualifiedName())
	}
	seen := map[*catalog.StoredView]bool{}
	for i := 0; i < len(names); i++ { // names grows during the loop
		for _, v := range all {
			if _, uses := v.UseOf(names[i]); !uses || seen[v] {
				continue
			}
			seen[v] = true
			if v.Table != nil && !c.HasRowSecurity(v.Table) {
				found = append(found, v.Table)
			}
			if v.Table == nil || v.Table.RowSecurity != catalog.RowSecurityDisabled {
				names = append(names, v.QualifiedName())
			}
		}
	}
	return found
}
