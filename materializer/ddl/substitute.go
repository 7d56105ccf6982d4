package ddl

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// Substitution is the replacement of a table with a copy that has another primary key.
type Substitution struct {
	Old  *catalog.Table
	Next *catalog.Table // the final definition of the hidden copy

	KeepsOld bool // as the history of Next
	// KeepsStaging passes the records of open Kafka transactions to Next. It needs feature.Conversions.
	KeepsStaging bool
}

// viewOffsetGap is added to the used offsets of a view, which can advance until the change commits.
const viewOffsetGap = 1 << 24

// SucceedView is Succeed for a materialized view that is replaced. ends are those of the old view.
func SucceedView(old, next *catalog.Table, ends []log.Offset, at log.Index, now int64) {
	p := catalog.Predecessor{Until: now, Index: old.Predecessor().Index}
	if !old.IsNew() {
		next.FirstOffset, p.Index = slices.Max(ends)+viewOffsetGap, at
	}
	Succeed(old, next, p)
}

// Succeed makes next, a new definition, the successor of old. p needs only its time and offsets.
func Succeed(old, next *catalog.Table, p catalog.Predecessor) {
	p.Table, p.NextColumn = old.ID, Alter(old).nextColumnID()
	next.Predecessors = append(slices.Clip(old.Predecessors), p)
}

// Substitute drops a table and puts its copy in its place. Privileges, policies, sequences and foreign keys
// pass to it. No view may name the table meanwhile.
func (e *Editor) Substitute(s Substitution, now int64) error {
	return substituter{e}.switchTables(s, now)
}

// SubstituteView is Substitute for a materialized view. next is the definition of an empty table.
func (e *Editor) SubstituteView(old, next *catalog.Table, now int64) error {
	before := e.Catalog
	if err := e.removeTable(old).Apply(); err != nil {
		return err
	}
	next.Group = before.GroupOf(log.Partition{Table: old.ID})
	t, _, err := e.CreateTable(next, now)
	if err != nil {
		return err
	}
	return substituter{e}.inherit(before, old, t, now)
}

// Following returns a derived table that keeps its state, and reads the copy instead of the old table.
func (s Substitution) Following(t *catalog.Table) *catalog.Table {
	return WithGenerations(t, func(g *catalog.Generation) {
		g.Sources = slices.Clone(g.Sources)
		for i, source := range g.Sources {
			if source.Table != s.Old.ID {
				continue
			}
			g.Sources[i].Table = s.Next.ID
			if !t.IsNew() {
				g.Sources[i].Former = append(slices.Clip(source.Former), source.Table)
			}
		}
	})
}

// substituter performs the steps of Substitute.
type substituter struct{ *Editor }

func (e substituter) switchTables(s Substitution, now int64) error {
	before, old, next := e.Catalog, s.Old, s.Next
	if s.KeepsOld {
		e.KeepTable(before.TableByID(old.ID), catalog.Drop{At: now, Successor: next.ID})
	}
	remove := e.removeTable
	if s.KeepsStaging {
		remove = e.removeWithoutStaging
	}
	if err := remove(old).Apply(); err != nil {
		return err
	}
	if err := (substituter{e.RenameTable(next, old.Name, now)}).inherit(before, old, next, now); err != nil {
		return err
	}
	for _, by := range before.OtherReferrers(old.ID) {
		a := Alter(e.Catalog.TableByID(by.Table.ID))
		a.PutKey(*redirect(by.Key, old, next))
		e.check(e.ReplaceTable(a.Table(), now).Apply())
	}
	return e.changeSequencesOf(old, func(q *catalog.Sequence) { q.Table = next.ID })
}

// inherit gives next the rights that old has in before. A successor also gets its age and former names,
// which keep the ID of its topic and the offsets of consumer groups valid.
func (e substituter) inherit(before *catalog.Catalog, old, next *catalog.Table, now int64) error {
	e.redirectObjects(before, catalog.Use{Table: old.ID}, catalog.Use{Table: next.ID})
	if err := e.copyRights(before, old, next).Apply(); err != nil || !next.HasHadID(old.ID) {
		return err
	}
	next = e.Catalog.TableByID(next.ID).Copy()
	next.Created, next.FormerNames = old.Created, old.FormerNames
	return e.ReplaceTable(next, now).Apply()
}

// copyRights repeats the grants and policies that a table has in c on another.
func (e substituter) copyRights(c *catalog.Catalog, from, to *catalog.Table) *Editor {
	for _, p := range c.Rights().Policies(from.ID) {
		moved := *p
		moved.Table = to.ID
		e.putEntity(mutation.Insert, catalog.SystemPolicies, &moved)
	}
	return e.copyGrants(slices.DeleteFunc(c.Rights().GrantsOn(from.Object()), func(g *rights.Grant) bool {
		return from.Schema().ColumnByID(g.Column) >= 0 && to.Schema().ColumnByID(g.Column) < 0
	}), to.Object())
}
