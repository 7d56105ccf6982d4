package materializer

import (
	"cmp"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
)

// LaggingTables returns the tables whose group has not applied their current definition.
func (v *View) LaggingTables() (all []catalog.LaggingTable) {
	for _, t := range v.catalog.AllTables() {
		if copies := v.groupOf(log.Partition{Table: t.ID}).catalog; t.ID >= catalog.FirstUserTable && !copies.HasCopy(t) {
			all = append(all, catalog.LaggingTable{Table: t, Copied: copies.StoredTable(t.ID)})
		}
	}
	return all
}

// IsAheadOfCatalog reports whether the definition of a table comes from a copy that is newer than the
// first group's catalog on this node. It may then refer to objects that the view lacks.
func (v *View) IsAheadOfCatalog(t *catalog.Table) bool { return !v.groups[0].catalog.HasCopy(t) }

// PendingDrops returns the tables that the catalog has dropped and that their group still has.
func (v *View) PendingDrops() (all []*catalog.Table) {
	for _, g := range v.groups[1:] {
		for _, t := range g.catalog.StoredTables() {
			if isStaleCopy(v.groups[0].catalog, t.ID, g.catalog) || v.lagsBehindDrop(t) {
				all = append(all, t)
			}
		}
	}
	return all
}

// lagsBehindDrop reports whether t is restorable, but its group has not applied the drop.
func (v *View) lagsBehindDrop(t *catalog.Table) bool {
	dropped := v.groups[0].catalog.DroppedTable(t.ID)
	return dropped != nil && !v.groupOf(log.Partition{Table: t.ID}).catalog.HasCopy(dropped)
}

// InvalidateLagging returns the mutations that apply LaggingTable.Invalidate to all such tables,
// and delete the dropped tables that may be incomplete. now is in microseconds.
func (v *View) InvalidateLagging(now int64) (all []mutation.Mutation, _ error) {
	for _, one := range v.LaggingTables() {
		t, changes := one.Invalidate()
		if len(changes) == 0 {
			continue
		}
		ms, err := ddl.Edit(v.groups[0].catalog).ReplaceTable(t, now).Result()
		if err != nil {
			return nil, fmt.Errorf("alter %s: %w", t.QualifiedName(), err)
		}
		all = append(all, ms...)
	}
	return ddl.Edit(v.groups[0].catalog).Add(all, nil).ClearDropped(v.lagsBehindDrop).Result()
}

// NewerCopies returns the changes of tables that the catalog has not applied yet, ordered by ID.
func (v *View) NewerCopies() (all []catalog.NewerCopy) {
	for _, g := range v.groups[1:] {
		all = append(all, v.groups[0].catalog.NewerCopies(g.catalog)...)
	}
	slices.SortFunc(all, func(a, b catalog.NewerCopy) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// AdoptCopies plans the changes that bring the catalog up to NewerCopies. After they are written,
// write ResetCopy for each copy. It omits the group of a committed migration, which Writer.SettleLarge
// finishes. The state must not be changing. now is in microseconds.
func (v *View) AdoptCopies(now int64) (*ddl.Adoption, error) {
	board, copies := v.groups[0].state.all.migrations, v.NewerCopies()
	if pending, _ := board.Pending(); pending != nil && board.IsDecided() {
		copies = slices.DeleteFunc(copies, func(c catalog.NewerCopy) bool { return v.catalog.GroupOf(log.Partition{Table: c.ID}) == pending.Group })
	}
	return ddl.Adopt(v.groups[0].catalog, copies, now)
}

// ResetCopy returns the mutation that replaces the copy of a table's definition even if it is newer
// than the catalog. Its offset in the lost part of the log would make it outrank later changes.
func (m *Materializer) ResetCopy(id log.TableID) (mutation.Mutation, error) {
	c := m.groupState.Catalog()
	defined, err := m.End(log.Partition{Table: catalog.SystemTables})
	if err != nil {
		return mutation.Mutation{}, err
	}
	t := c.StoredTable(id)
	if t != nil {
		defined = t.DefinedAt()
	}
	reset, err := catalogstore.CopyMutation(c, id, defined, t)
	reset.Where = nil
	return reset, err
}
