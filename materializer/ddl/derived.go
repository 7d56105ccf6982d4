package ddl

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// WithNext returns t with g as the generation to build, in place of any other. g may be nil.
func WithNext(t *catalog.Table, g *catalog.Generation) *catalog.Table {
	next := withOwnDerivation(t)
	d := next.Derived
	d.Next = nil
	if g != nil {
		d.Last++
		d.Next = new(*g)
		d.Next.Number = d.Last
	}
	return next
}

func withOwnDerivation(t *catalog.Table) *catalog.Table {
	next := t.Copy()
	next.Derived = new(*t.Derived)
	return next
}

// Activated returns t with its next generation as the active one.
func Activated(t *catalog.Table) *catalog.Table {
	a, g := Alter(WithNext(t, nil)), *t.Derived.Next
	for _, c := range g.Added {
		c.ID, a.columns = a.nextColumnID(), true
		s, place := a.schema, len(a.schema.Columns)
		if t.IsQueue() {
			place, s.Key = s.Key[0], []int{s.Key[0] + 1}
		}
		s.Columns = slices.Insert(s.Columns, place, c)
	}
	next := a.Table()
	if g.Start == catalog.FromPrevious {
		next.Derived.Previous = t.Derived.Active
	}
	g.Added, next.Derived.Active = nil, &g
	return next
}

// WithoutPrevious returns t without the generation that has handed over.
func WithoutPrevious(t *catalog.Table) *catalog.Table {
	next := withOwnDerivation(t)
	next.Derived.Previous, next.Derived.Frozen = nil, nil
	return next
}

// WithActive returns t with g as its only generation, which is built while readers wait. frozen is the
// generation that g continues, or nil.
func WithActive(t *catalog.Table, g *catalog.Generation, frozen *catalog.Frozen) *catalog.Table {
	next := WithNext(t, g)
	d := next.Derived
	d.Active, d.Next, d.Previous, d.Frozen = d.Next, nil, nil, frozen
	return next
}

// Freeze returns the active generation of t, whose sources are those in c, for WithActive.
func Freeze(c *catalog.Catalog, t *catalog.Table) *catalog.Frozen {
	f := &catalog.Frozen{Generation: *t.Derived.Active, Version: t.Schema().Version}
	for _, s := range f.Sources {
		f.SourceVersions = append(f.SourceVersions, c.TableByID(s.Table).Schema().Version)
	}
	return f
}

// WithGenerations returns t with shallow copies of its generations, to which change was applied.
func WithGenerations(t *catalog.Table, change func(*catalog.Generation)) *catalog.Table {
	next := withOwnDerivation(t)
	for _, g := range []**catalog.Generation{&next.Derived.Active, &next.Derived.Next, &next.Derived.Previous} {
		if *g != nil {
			*g = new(**g)
			change(*g)
		}
	}
	return next
}

// SetQueue sets the options of a queue. A new lease applies to the jobs that are taken from now on.
func (a *Alteration) SetQueue(q catalog.Queue) {
	d := *a.table.Derived
	if q.Attempts != d.Queue.Attempts {
		q.Revision = d.Queue.Revision + 1
	}
	d.Queue, a.table.Derived = &q, &d
}

// ErrorColumn returns the definition of catalog.ErrorColumn, without an ID.
func ErrorColumn() row.Column {
	return row.Column{Name: catalog.ErrorColumn, Type: datum.Type{Kind: datum.Text}, Hidden: true}
}

// AddErrorColumn gives a queue catalog.ErrorColumn, unless that name is taken.
func (a *Alteration) AddErrorColumn() { _ = a.AddColumn(ErrorColumn()) }
