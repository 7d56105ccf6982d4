package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

// maxReaders limits the incremental views and queues on one table, and so the work for one write.
const maxReaders = 64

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

// sources returns the sources of all generations of t.
func (t *Table) sources() (all []Source) {
	for _, g := range t.Derived.Generations() {
		all = append(all, g.Sources...)
	}
	return all
}

// newDependent describes a derived table as a view, so that both follow the same dependency rules.
func (t *Table) newDependent() *StoredView {
	if t.Derived == nil {
		return nil
	}
	v := &StoredView{Namespace: t.Namespace, Name: t.Name, table: t}
	for _, g := range t.Derived.Generations() {
		v.Uses = append(v.Uses, g.Uses...)
	}
	return v
}

// dependents returns all views, materialized views and queues.
func (c *Catalog) dependents() []*StoredView {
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

// checkDerived verifies that everything that t reads exists and does not depend on t.
func (c *Catalog) checkDerived(t *Table) error {
	v := t.newDependent()
	if v == nil {
		return nil
	}
	for _, u := range v.Uses {
		if err := c.checkUse(v, u); err != nil {
			return err
		}
	}
	for _, s := range t.sources() {
		source := c.TableByID(s.Table)
		if source == nil || slices.ContainsFunc(s.Columns, func(id int64) bool { return id >= 0 && source.Schema().ColumnByID(uint32(id)) < 0 }) {
			return concurrentChange("a source of %s was changed at the same time", t.QualifiedName())
		}
		if others := slices.DeleteFunc(c.Readers(s.Table), func(o *Table) bool { return o.ID == t.ID }); len(others) >= maxReaders {
			return invalid("%s already has %d materialized views and queues", source.QualifiedName(), maxReaders)
		}
	}
	return nil
}

// checkSourceTypes rejects the replacement of old by t if a derived table reads a column that changes
// its type. Its own columns keep their types, and a deleted row must retract what it once contributed.
func (c *Catalog) checkSourceTypes(old, t *Table) error {
	for _, column := range old.Schema().Columns {
		if i := t.Schema().ColumnByID(column.ID); i >= 0 && t.Schema().Columns[i].Type.Plain().Equal(column.Type.Plain()) {
			continue
		}
		reads := func(s Source) bool { return s.Table == old.ID && slices.Contains(s.Columns, int64(column.ID)) }
		names := func(u ViewUse) bool {
			return u.Namespace == old.Namespace && u.Name == old.Name && slices.Contains(u.Columns, column.Name)
		}
		uses := func(g *Generation) bool {
			return slices.ContainsFunc(g.Sources, reads) || g.Refresh > 0 && slices.ContainsFunc(g.Uses, names)
		}
		for _, reader := range c.DerivedTables() {
			if slices.ContainsFunc(reader.Derived.Generations(), uses) {
				return problem.New(problem.DependentObjects, "%s %s uses column %q of %s", reader.Noun(), reader.QualifiedName(), column.Name, old.QualifiedName()).
					WithHint("drop the %s first", reader.Noun())
			}
		}
	}
	return nil
}

// WithNext returns t with g as the generation to build, in place of any other. g may be nil.
func (t *Table) WithNext(g *Generation) *Table {
	next, d := *t, *t.Derived
	next.Derived, d.Next = &d, nil
	if g != nil {
		numbered := *g
		d.Last++
		numbered.Number, d.Next = d.Last, &numbered
	}
	return &next
}

// Activated returns t with its next generation as the active one.
func (t *Table) Activated() *Table {
	next, g := t.WithNext(nil), *t.Derived.Next
	if len(g.Added) > 0 {
		s := t.Schema().Next()
		s.Columns = append(s.Columns, g.Added...)
		next.Versions = append(slices.Clone(t.Versions), s)
	}
	g.Added, next.Derived.Active = nil, &g
	return next
}

// Unchanged returns a mutation that rejects its batch if the definition of t has been replaced.
func (c *Catalog) Unchanged(t *Table) (mutation.Mutation, error) {
	m, err := c.dropTableRow(t)
	m.Op, m.Version = mutation.Check, int64(t.defined)
	return m, err
}

// SetLease sets the lease of a queue, for the jobs that are taken from now on.
func (a *Alteration) SetLease(lease limit.Duration) {
	d, q := *a.table.Derived, *a.table.Derived.Queue
	q.Lease, d.Queue, a.table.Derived = lease, &q, &d
}
