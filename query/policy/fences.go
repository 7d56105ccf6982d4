package policy

import (
	"slices"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// FenceOptions returns the options with which a Writer also fences the tables by which a policy or
// a view decides which rows of another Raft group a user sees.
func FenceOptions(m *materializer.Materializer, l *log.Log) materializer.FenceOptions {
	var mu sync.Mutex
	var cached *catalog.Catalog
	var sources map[log.TableID]bool
	return materializer.FenceOptions{
		Ends:      l.Placement().Ends,
		HasLeader: func(g log.GroupID) bool { return l.LeaderOf(g).Node() != 0 },
		ControlsAccess: func(t log.TableID) bool {
			mu.Lock()
			defer mu.Unlock()
			if c := m.Catalog(); c != cached {
				cached, sources = c, remoteSources(c)
			}
			return sources[t]
		},
	}
}

func remoteSources(c *catalog.Catalog) map[log.TableID]bool {
	group := func(id log.TableID) log.GroupID { return c.GroupOf(log.Partition{Table: id}) }
	tables, all := map[log.TableID]bool{}, allUses(c)
	for _, v := range c.StoredViews() {
		read, byUser := tablesUnder(c, v)
		if byUser && slices.ContainsFunc(read, func(id log.TableID) bool { return group(id) != group(read[0]) }) {
			for _, id := range read { // any of them may decide
				tables[id] = true
			}
		}
	}
	for before := -1; before != len(tables); { // the policies of a source apply in the subquery
		before = len(tables)
		for _, u := range all {
			if tables[u.policy.Table] || group(u.table) != group(u.policy.Table) {
				tables[u.table] = true
			}
		}
	}
	return tables
}

// tablesUnder returns the tables that a view reads, and whether its rows may depend on the user.
func tablesUnder(c *catalog.Catalog, v *catalog.StoredView) (read []log.TableID, byUser bool) {
	byUser = v.NamesCaller()
	for _, u := range v.Uses {
		if inner := c.StoredView(u.Namespace, u.Name); inner != nil {
			more, innerByUser := tablesUnder(c, inner)
			read, byUser = append(read, more...), byUser || innerByUser
		} else if t, err := c.Table(u.Namespace, u.Name); err == nil {
			read, byUser = append(read, t.ID), byUser || t.Kind == catalog.User || c.HasRowSecurity(t)
		}
	}
	return read, byUser
}
