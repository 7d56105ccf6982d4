package policy

import (
	"context"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// FenceOptions returns the options with which a Writer also fences the tables that a policy of a
// table in another Raft group depends on.
func FenceOptions(m *materializer.Materializer, l *log.Log) materializer.FenceOptions {
	var mu sync.Mutex
	var cached *catalog.Catalog
	var sources map[log.TableID]bool
	return materializer.FenceOptions{
		CatchUp: func(ctx context.Context) error { return l.NewCatchUp().Wait(ctx) },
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
