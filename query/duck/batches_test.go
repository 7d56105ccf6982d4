package duck

import (
	"slices"
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// TestRoomForLoads reads a table ahead while columns of others fill the memory: those that no query
// has used for a while give way, then those of the table itself.
func TestRoomForLoads(t *testing.T) {
	const size = 100
	s := newBatches(2 * size)
	s.mu.Lock()
	defer s.mu.Unlock()
	hold := func(table log.TableID, spare bool) *batch {
		b := &batch{partition: log.Partition{Table: table}, columns: []column{{bytes: size, spare: spare}}, bytes: size}
		s.hold(b)
		return b
	}
	resting := hold(1001, false)
	s.tick = restingTicks
	used, ahead, own := hold(1002, false), hold(1003, true), hold(1004, true)
	loaded := &readAheadCache{table: &catalog.Table{ID: 1004}, columns: []int{0}, batches: map[log.PartitionID][]*batch{0: {own}}}
	room := func() []int {
		s.mu.Unlock()
		defer s.mu.Lock()
		return s.makeRoom(loaded)
	}
	if kept := room(); !slices.Equal(kept, []int{0}) || resting.bytes != 0 || ahead.bytes != 0 || used.bytes != size || own.bytes != size {
		t.Errorf("columns %v are kept; bytes: resting %d, read ahead %d, used %d, own %d", kept, resting.bytes, ahead.bytes, used.bytes, own.bytes)
	}
	another := hold(1005, false)
	if kept := room(); len(kept) != 0 || own.bytes != 0 || used.bytes != size || another.bytes != size {
		t.Errorf("columns %v are kept; bytes: used %d and %d, own %d", kept, used.bytes, another.bytes, own.bytes)
	}
}
