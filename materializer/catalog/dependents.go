package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// DerivedTables returns all materialized views and queues, ordered by ID.
func (c *Catalog) DerivedTables() []*Table { return c.tables.derived.Values() }

// Readers returns the derived tables that have a table as a Source, ordered by ID.
func (c *Catalog) Readers(source log.TableID) (all []*Table) {
	c.tables.readers.Ascend(readerKey(source, 0), func(key uint64, t *Table) bool {
		if log.TableID(key>>32) != source {
			return false
		}
		all = append(all, t)
		return true
	})
	return all
}

func readerKey(source, reader log.TableID) uint64 { return uint64(source)<<32 | uint64(reader) }

// Sources returns the sources of all generations of t.
func (t *Table) Sources() (all []Source) {
	for _, g := range t.Derived.Generations() {
		all = append(all, g.Sources...)
	}
	return all
}

// sourceIDs returns the tables whose changes t receives.
func (t *Table) sourceIDs() (all []log.TableID) {
	sources := t.Sources()
	if t.Derived != nil && t.Derived.Frozen != nil {
		sources = append(sources, t.Derived.Frozen.Sources...)
	}
	for _, s := range sources {
		all = append(append(all, s.Table), s.Former...)
	}
	return all
}

// AsView describes a derived table as a view, so that both follow the same dependency rules.
func (t *Table) AsView() *StoredView {
	if t.Derived == nil {
		return nil
	}
	v := &StoredView{Namespace: t.Namespace, Name: t.Name, Table: t}
	for _, g := range t.Derived.Generations() {
		v.Uses = slices.Concat(v.Uses, g.Uses, g.Outdated)
	}
	return v
}

// Dependents returns all views, materialized views and queues.
func (c *Catalog) Dependents() []*StoredView {
	all := c.StoredViews()
	for _, t := range c.DerivedTables() {
		all = append(all, t.plan().dependent)
	}
	return all
}

// RefreshedQuery describes the query of a generation with Refresh as a view. Both are stored as text,
// and must keep their meaning when their sources are altered.
func (c *Catalog) RefreshedQuery(t *Table, g *Generation) *StoredView {
	return &StoredView{Namespace: t.Namespace, Name: t.Name, Query: g.Query, Home: g.Home, Uses: g.Uses, Owner: c.OwnerOf(t.Object())}
}

// StoredQueries returns all views and all results of RefreshedQuery.
func (c *Catalog) StoredQueries() []*StoredView {
	all := c.StoredViews()
	for _, t := range c.DerivedTables() {
		for _, g := range t.Derived.Generations() {
			if g.Refresh > 0 {
				all = append(all, c.RefreshedQuery(t, g))
			}
		}
	}
	return all
}

// DerivedFrom returns the materialized views and queues that read t directly or indirectly, each
// after those that it reads.
func (c *Catalog) DerivedFrom(t *Table) (all []*Table) {
	for _, v := range slices.Backward(c.DependentViews(t.QualifiedName(), nil)) {
		if v.Table != nil {
			all = append(all, v.Table)
		}
	}
	return all
}

// DependentViews appends to seen the views that depend on name directly or indirectly, each before
// its own dependencies.
func (c *Catalog) DependentViews(name string, seen []*StoredView) []*StoredView {
	for _, v := range c.Dependents() {
		if _, uses := v.UseOf(name); uses && !slices.Contains(seen, v) {
			seen = c.DependentViews(v.QualifiedName(), seen)
			seen = append(seen, v)
		}
	}
	return seen
}

// Dependent returns the element of Catalog.Dependents that stands for t, or nil if t is not derived.
func (t *Table) Dependent() *StoredView { return t.plan().dependent }

// PendingBuilds returns the views and queues whose next generation starts when the transaction of c commits.
func (c *Catalog) PendingBuilds() (all []*Table) {
	if !c.IsPrivate() {
		return nil
	}
	for _, t := range c.DerivedTables() {
		if t.Derived.Next != nil && c.AwaitsBuild(t) {
			all = append(all, t)
		}
	}
	return all
}

// AwaitsBuild reports whether the transaction of c has defined a generation of the derived table t.
func (c *Catalog) AwaitsBuild(t *Table) bool {
	old := c.Committed().TableByID(t.ID)
	return t.Derived.Generation(t.Derived.Last) != nil && (old == nil || old.Derived.Last != t.Derived.Last)
}

// HiddenDependent replaces the name of a view or queue in a message for a user who may not know it.
const HiddenDependent = "a view or queue that you cannot see"

// Prevents returns the refusal of a change that v depends on. The message continues after the name of v,
// which is also the Subject, so that the query engine can hide it.
func (v *StoredView) Prevents(format string, args ...any) *problem.Error {
	return problem.New(problem.DependentObjects, format, args...).WithPrefix(v.Noun() + " " + v.QualifiedName() + " ").About(v.QualifiedName())
}
