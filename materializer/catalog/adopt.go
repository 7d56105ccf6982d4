package catalog

import (
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// NewerCopy is a change of a table that its Raft group has applied and the catalog has not.
type NewerCopy struct {
	ID    log.TableID
	Table *Table // nil if it was dropped
}

// NewerCopies returns the changes in copies that c, the catalog of the first group, lacks.
func (c *Catalog) NewerCopies(copies *Catalog) (all []NewerCopy) {
	for _, t := range copies.AllTables() {
		if old := c.TableByID(t.ID); !c.wasAssigned(t.ID) || old != nil && old.defined < t.defined {
			all = append(all, NewerCopy{t.ID, t})
		}
	}
	for _, id := range copies.dropped.Keys() {
		if !c.wasAssigned(id) || c.TableByID(id) != nil {
			all = append(all, NewerCopy{ID: id})
		}
	}
	return all
}

// Adoption rebuilds table definitions from their copies, for a catalog that can never catch up.
type Adoption struct {
	Mutations []mutation.Mutation
	Changes   []string // for the operator

	catalog *Catalog // with Mutations applied
	now     int64
}

// Adopt plans the Adoption of copies, which are ordered by ID. now is in microseconds.
func (c *Catalog) Adopt(copies []NewerCopy, now int64) (*Adoption, error) {
	a := &Adoption{catalog: c, now: now}
	gone := func(n NewerCopy) bool { return n.Table == nil || n.Table.FilledBy != 0 }
	for _, n := range copies { // first, because other tables may have taken their names
		if old := a.catalog.TableByID(n.ID); old != nil && gone(n) {
			a.report("%s is removed, because its Raft group has dropped it; a copy of its rows in a lagging group is lost too", old.QualifiedName())
			if err := a.add(a.catalog.DropTableCascade(old)); err != nil {
				return nil, fmt.Errorf("drop %s: %w", old.QualifiedName(), err)
			}
		}
	}
	for _, n := range copies {
		var err error
		switch old := a.catalog.TableByID(n.ID); {
		case old != nil && a.catalog.checkDerived(n.Table) != nil:
			err = a.add(a.catalog.DropTableCascade(old))
		case old != nil:
			err = a.alter(old, *n.Table)
		case c.wasAssigned(n.ID): // dropped above
		case gone(n):
			err = a.reserve(n.ID)
		case a.catalog.checkDerived(n.Table) != nil:
			a.reportRemovedDerived(n.Table)
			err = a.reserve(n.ID)
		default:
			err = a.create(*n.Table)
		}
		if err != nil {
			return nil, fmt.Errorf("rebuild the definition of table %d: %w", n.ID, err)
		}
	}
	if err := a.removeOutdatedPolicies(c, copies); err != nil {
		return nil, fmt.Errorf("remove outdated policies: %w", err)
	}
	for _, v := range c.StoredViews() {
		if a.catalog.StoredView(v.Namespace, v.Name) == nil {
			a.reportRemoved(v)
		}
	}
	for _, t := range c.DerivedTables() {
		if a.catalog.TableByID(t.ID) == nil {
			a.reportRemovedDerived(t)
		}
	}
	return a, nil
}

func (a *Adoption) reportRemovedDerived(t *Table) {
	a.report("the %s %s is removed with its rows and grants; its query was %s", t.Noun(), t.QualifiedName(), t.Derived.Generations()[0].Query)
}

func (a *Adoption) report(format string, args ...any) {
	a.Changes = append(a.Changes, fmt.Sprintf(format, args...))
}

// reportRemoved describes a view so that the operator can create it again.
func (a *Adoption) reportRemoved(v *StoredView) {
	a.report("the view %s is removed with its grants, because a table that it reads has changed: owner %q, columns %q, default schema %q, AS %s",
		v.QualifiedName(), v.Owner, v.ColumnNames(), v.Home, v.Query)
	for _, u := range v.Uses {
		a.report("%s used only the columns %q of %s; expand * and qualify names so that a new view uses no others", v.QualifiedName(), u.Columns, u)
	}
}

// add appends the result of a DDL method, and checks it as apply will.
func (a *Adoption) add(ms []mutation.Mutation, err error) error {
	e := Edit{Catalog: a.catalog, Mutations: a.Mutations}
	err = e.Add(ms, err)
	a.catalog, a.Mutations = e.Catalog, e.Mutations
	return err
}

// reserve keeps the ID of a dropped table from being assigned again.
func (a *Adoption) reserve(id log.TableID) error {
	values, err := schemaHistoryRow(id, &row.Schema{Version: 1}, a.now)
	if err != nil {
		return err
	}
	m, err := a.catalog.TableByID(SystemSchemaHistory).RowMutation(mutation.Insert, values)
	return a.add([]mutation.Mutation{m}, err)
}

func (a *Adoption) create(t Table) error {
	if !a.catalog.HasNamespace(t.Namespace) {
		if err := a.add(a.catalog.CreateNamespace(t.Namespace, a.now)); err != nil {
			return err
		}
	}
	a.resolveNames(&t)
	a.report("%s is recovered without its owner, grants and policies", t.QualifiedName())
	return a.add(a.catalog.tableRows(&t, mutation.Insert, t.Versions, a.now))
}

func (a *Adoption) alter(old *Table, t Table) error {
	a.resolveNames(&t)
	a.report("%s is recovered with its latest definition, but with older grants", t.QualifiedName())
	for _, column := range old.Schema().Columns {
		if i := t.Schema().ColumnByID(column.ID); i < 0 {
			a.report("the former column %q of %s was dropped", column.Name, old.QualifiedName())
		} else if name := t.Schema().Columns[i].Name; name != column.Name {
			a.report("the former column %q of %s is now called %q", column.Name, old.QualifiedName(), name)
		}
	}
	if t.Name != old.Name {
		a.report("the former table %s is now called %s", old.QualifiedName(), t.Name)
		if err := a.add(a.catalog.dropDependents(old.QualifiedName(), true)); err != nil {
			return err
		}
		if err := a.add(a.catalog.RenameTable(old, t.Name, a.now)); err != nil {
			return err
		}
	}
	if _, err := a.catalog.ReplaceTable(&t, a.now); problem.Is(err, problem.DependentObjects) {
		if err := a.add(a.catalog.dropDependents(t.QualifiedName(), true)); err != nil {
			return err
		}
	}
	return a.add(a.catalog.ReplaceTable(&t, a.now))
}

// resolveNames renames t and its indexes if their names still belong to other objects. It also
// removes the defaults whose sequences the catalog lacks.
func (a *Adoption) resolveNames(t *Table) {
	c := a.catalog
	if other := c.tables.named(t.Namespace, t.Name); c.HasName(t.Namespace, t.Name) && (other == nil || other.ID != t.ID) {
		name := fmt.Sprintf("recovered_%d", t.ID)
		a.report("the latest %s is renamed to %s, because an older object has its name", t.QualifiedName(), name)
		t.Name = name
	}
	t.Keys = slices.Clone(t.Keys)
	for i, k := range t.Keys {
		if other, _ := c.Index(t.Namespace, k.Name); k.IsUnique() && other != nil && other.ID != t.ID {
			t.Keys[i] = new(*k)
			t.Keys[i].Name = fmt.Sprintf("recovered_%d_%d", t.ID, k.ID)
		}
	}
	next := t.Schema().Next()
	if lost := dropDefaults(next, func(id string) bool { return c.SequenceByID(id) == nil }); lost != nil {
		a.report("the columns %q of %s have lost their sequences and have no default", lost, t.QualifiedName())
		t.Versions = append(slices.Clip(t.Versions), next)
	}
	t.Indexes = slices.Clone(t.Indexes)
	for i, ix := range t.Indexes {
		if other, _ := c.Index(t.Namespace, ix.Name); other != nil && other.ID != t.ID {
			renamed := *ix
			renamed.Name = fmt.Sprintf("recovered_%d_%d", t.ID, ix.ID)
			t.Indexes[i] = &renamed
		}
	}
}
