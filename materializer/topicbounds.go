package materializer

import (
	"cmp"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/kafkastate"
)

// topicBounds remembers the offsets between which consumers read partitions with batches. Each request
// of a client asks for them, and they seldom change. It is changed while groupState.mu is held for
// writing, and added to while that is held for reading.
type topicBounds struct {
	known   sync.Map // of kafkastate.Bound to log.Offset
	changes uint64   // counted, so that what was read before one is not remembered after it
}

// forget is told of bounds that a step has written.
func (b *topicBounds) forget(written []kafkastate.Bound) {
	for _, each := range written {
		b.known.Delete(each)
		b.changes++
	}
}

func (b *topicBounds) forgetAll() {
	b.known.Clear()
	b.changes++
}

// bound returns an offset that is remembered, or else reads it.
func (m *groupState) bound(which kafkastate.Bound, read func(log.Partition) (log.Offset, error)) (log.Offset, error) {
	m.mu.RLock()
	known, _ := m.bounds.known.Load(which)
	changes, err := m.bounds.changes, cmp.Or(m.require(), m.readableLocked())
	m.mu.RUnlock()
	if offset, ok := known.(log.Offset); ok || err != nil {
		return offset, err
	}
	offset, err := read(which.Partition())
	if err != nil {
		return 0, err
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.bounds.changes == changes && m.Catalog().TableByID(which.Partition().Table) != nil {
		m.bounds.known.Store(which, offset)
	}
	return offset, nil
}

// Deleted returns the offset before which the records of a partition with batches were deleted.
func (m *Materializer) Deleted(p log.Partition) (log.Offset, error) {
	return m.groupOf(p).bound(kafkastate.DeletedBound(p), m.kafka.Deleted)
}

// StableEnd returns where the transactions that are not decided yet begin in a partition with
// batches: its end if there are none.
func (m *Materializer) StableEnd(p log.Partition) (log.Offset, error) {
	end, err := m.End(p) // first: a transaction that begins now lies behind it
	if err != nil {
		return 0, err
	}
	open, err := m.groupOf(p).bound(kafkastate.OpenBound(p), m.kafka.FirstOpen)
	return min(end, open), err
}
