package subscribe

import (
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/filterindex"
)

// queryIndex finds the queries that a change may affect. All of them are compiled for one schema
// version of the table. A feed has several indexes only until it reaches the first change of a new
// version.
type queryIndex struct {
	table      *catalog.Table
	filters    filterindex.Index[*broadcast]
	broadcasts map[*liveQuery]*broadcast
}

// indexOfLocked returns the index for t's schema version, creating it if necessary.
func (f *feed) indexOfLocked(t *catalog.Table) *queryIndex {
	for _, ix := range f.mu.indexes {
		if ix.table.Schema().Version == t.Schema().Version {
			return ix
		}
	}
	ix := &queryIndex{table: t, broadcasts: make(map[*liveQuery]*broadcast)}
	f.mu.indexes = append(f.mu.indexes, ix)
	return ix
}

func (ix *queryIndex) add(bc *broadcast) {
	bc.index, bc.entry = ix, filterindex.Entry[*broadcast]{Filter: bc}
	ix.broadcasts[bc.query] = bc
	ix.filters.Add(&bc.entry, bc.query.limits)
}

func (ix *queryIndex) remove(bc *broadcast) {
	delete(ix.broadcasts, bc.query)
	ix.filters.Remove(&bc.entry)
}

// find appends the broadcasts that a change may affect. A broadcast may be appended twice, once for
// the old row and once for the new row.
func (ix *queryIndex) find(found []*broadcast, c *rowChange) []*broadcast {
	if c.before != nil {
		found = ix.filters.Find(found, c.before)
	}
	if c.after != nil {
		found = ix.filters.Find(found, c.after)
	}
	return found
}
