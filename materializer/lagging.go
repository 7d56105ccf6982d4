package materializer

import (
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// LaggingTables returns the tables whose group has not applied their current definition.
func (v *View) LaggingTables() (all []catalog.LaggingTable) {
	for _, t := range v.catalog.AllTables() {
		if copies := v.groupOf(log.Partition{Table: t.ID}).catalog; t.ID >= catalog.FirstUserTable && !copies.HasCopy(t) {
			all = append(all, catalog.LaggingTable{Table: t, Copied: copies.TableByID(t.ID)})
		}
	}
	return all
}

// PendingDrops returns the tables that the catalog has dropped and that their group still has.
func (v *View) PendingDrops() (all []*catalog.Table) {
	for _, g := range v.groups[1:] {
		for _, t := range g.catalog.AllTables() {
			if v.groups[0].catalog.IsStaleCopy(t.ID, g.catalog) {
				all = append(all, t)
			}
		}
	}
	return all
}

// InvalidateLagging returns the mutations that apply LaggingTable.Invalidate to all such tables.
// now is in microseconds.
func (v *View) InvalidateLagging(now int64) (all []catalog.Mutation, _ error) {
	for _, one := range v.LaggingTables() {
		t, changes := one.Invalidate()
		if len(changes) == 0 {
			continue
		}
		ms, err := v.groups[0].catalog.ReplaceTable(t, now)
		if err != nil {
			return nil, fmt.Errorf("alter %s: %w", t.QualifiedName(), err)
		}
		all = append(all, ms...)
	}
	return all, nil
}
