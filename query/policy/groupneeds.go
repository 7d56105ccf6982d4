package policy

import (
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// GroupNeeds returns a function that lists, for some Raft groups, the others that the policies of their
// tables read, or that feed their materialized views and queues. The caller must not modify the result.
func GroupNeeds(current func() *catalog.Catalog) func() map[log.GroupID]log.GroupSet {
	var mu sync.Mutex
	var version uint64
	var needs map[log.GroupID]log.GroupSet
	return func() map[log.GroupID]log.GroupSet {
		mu.Lock()
		defer mu.Unlock()
		if c := current(); needs == nil || c.GeneralVersion() != version {
			version, needs = c.GeneralVersion(), groupNeeds(c)
		}
		return needs
	}
}

func groupNeeds(c *catalog.Catalog) map[log.GroupID]log.GroupSet {
	needs := make(map[log.GroupID]log.GroupSet)
	add := func(reader, source log.TableID) {
		g := c.GroupOf(log.Partition{Table: reader})
		needs[g] = needs[g].With(c.GroupOf(log.Partition{Table: source}))
	}
	for _, u := range allUses(c) {
		add(u.policy.Table, u.table)
	}
	for _, t := range c.DerivedTables() {
		for _, s := range t.Sources() {
			add(t.ID, s.Table)
		}
		for _, g := range t.Derived.Generations() {
			if g.Refresh > 0 { // it has no Sources
				eachUsedTable(c, g.Uses, map[*catalog.StoredView]bool{}, func(source log.TableID) { add(t.ID, source) })
			}
		}
	}
	return needs
}

// eachUsedTable visits the tables that a query reads directly or through plain views.
func eachUsedTable(c *catalog.Catalog, uses []catalog.ViewUse, seen map[*catalog.StoredView]bool, visit func(log.TableID)) {
	for _, u := range uses {
		if t := c.TableNamed(u.Namespace, u.Name); t != nil {
			visit(t.ID)
		} else if v := c.StoredView(u.Namespace, u.Name); v != nil && !seen[v] {
			seen[v] = true
			eachUsedTable(c, v.Uses, seen, visit)
		}
	}
}
