package duck

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// readAheadCache holds batches of a table's unflushed changes for the next query that needs them.
type readAheadCache struct {
	table     *catalog.Table
	columns   []int                        // columns that are read ahead
	batches   map[log.PartitionID][]*batch // in order, without overlaps
	idleTicks int                          // ticks since the table last had many changes
}

func newReadAheadCache(t *catalog.Table) *readAheadCache {
	return &readAheadCache{table: t, columns: mentioned(t, "SELECT *"), batches: map[log.PartitionID][]*batch{}}
}

// fits reports whether the cached batches have the columns of t.
func (s *readAheadCache) fits(t *catalog.Table) bool {
	return len(s.table.Versions) == len(t.Versions)
}

// find returns the batches of a partition that lie within a range of offsets.
func (s *readAheadCache) find(p log.PartitionID, from, end log.Offset) []*batch {
	list := s.batches[p]
	first, _ := slices.BinarySearchFunc(list, from, startOf)
	for last := first; ; last++ {
		if last == len(list) || list[last].end > end {
			return slices.Clone(list[first:last])
		}
	}
}

func startOf(b *batch, at log.Offset) int { return cmp.Compare(b.from, at) }

// add adds a batch, unless it overlaps another one.
func (s *readAheadCache) add(b *batch) bool {
	list := s.batches[b.partition.ID]
	i, found := slices.BinarySearchFunc(list, b.from, startOf)
	if found || i > 0 && list[i-1].end > b.from || i < len(list) && list[i].from < b.end {
		return false
	}
	s.batches[b.partition.ID] = slices.Insert(list, i, b)
	return true
}

// cut removes the batches of a partition that begin before an offset.
func (s *readAheadCache) cut(p log.PartitionID, before log.Offset) (removed []*batch) {
	i, _ := slices.BinarySearchFunc(s.batches[p], before, startOf)
	removed, s.batches[p] = s.batches[p][:i], slices.Clone(s.batches[p][i:])
	return removed
}

// end returns the end offset of a partition's last batch, or 0 if there is none.
func (s *readAheadCache) end(p log.PartitionID) log.Offset {
	if n := len(s.batches[p]); n > 0 {
		return s.batches[p][n-1].end
	}
	return 0
}
