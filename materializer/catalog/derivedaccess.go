package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
)

// ReadsSources reports whether a caller may read all rows of the tables that apply feeds into t.
func (c *Catalog) ReadsSources(caller identity.Caller, t *Table) bool {
	return caller.Admin || !slices.ContainsFunc(t.sources(), func(s Source) bool {
		source := c.TableByID(s.Table)
		return source != nil && (c.rights.On(&caller, source.Namespace, source.ID)&identity.Select == 0 ||
			c.deniesDeadLetters(caller, source) || !c.ShowsAllRows(caller, source))
	})
}

// isSuspended reports whether the owner of a derived table may no longer read its sources. Apply
// continues to maintain such a table, so only administrators may read it.
func (c *Catalog) isSuspended(t *Table) bool {
	return t.Derived != nil && c.ownerLacksSources(t.ID, map[log.TableID]bool{})
}

func (c *Catalog) ownerLacksSources(id log.TableID, seen map[log.TableID]bool) bool {
	t := c.TableByID(id)
	if t == nil || t.Derived == nil || seen[id] {
		return false
	}
	seen[id] = true
	owner := c.PolicySubject(&StoredView{Owner: c.OwnerOf(t.Object())})
	return !owner.Admin && (!c.ReadsSources(owner, t) ||
		slices.ContainsFunc(t.sources(), func(s Source) bool { return c.ownerLacksSources(s.Table, seen) }))
}

func errSuspended(t *Table) error {
	return problem.New(problem.Forbidden, "permission denied for %s %s", t.Noun(), t.QualifiedName()).
		WithHint("its owner may no longer read all rows of its sources").Because(ErrDenied)
}

// CheckReplaceable returns an error if the query of t must not be replaced, because that would
// reveal the history of a suspended view.
func (c *Catalog) CheckReplaceable(t *Table) *problem.Error {
	if t.Derived.Active == nil || !c.isSuspended(t) {
		return nil
	}
	return problem.New(problem.Forbidden, "the owner of %s may not read all rows of its sources", t.QualifiedName()).
		WithHint("restore that privilege, change the owner, or drop the view")
}

// UnprotectedDependents returns the materialized views and queues without row security that read t
// or its dead letters, directly or indirectly. The search ends at a view whose row security is
// explicitly disabled, because its owner has published its rows.
func (c *Catalog) UnprotectedDependents(t *Table) (found []*Table) {
	all, names := c.dependents(), []string{t.QualifiedName(), TopicNamespace + "." + t.DeadLetterTopic()}
	seen := map[*StoredView]bool{}
	for i := 0; i < len(names); i++ { // names grows during the loop
		for _, v := range all {
			if _, uses := v.uses(names[i]); !uses || seen[v] {
				continue
			}
			seen[v] = true
			if v.table != nil && !c.HasRowSecurity(v.table) {
				found = append(found, v.table)
			}
			if v.table == nil || v.table.RowSecurity != RowSecurityDisabled {
				names = append(names, v.QualifiedName())
			}
		}
	}
	return found
}
