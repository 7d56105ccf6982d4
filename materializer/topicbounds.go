package materializer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/storage"
)

// topicBounds remembers the offsets between which consumers read partitions with batches. Each request
// of a client asks for them, and they seldom change. It is changed while groupState.mu is held for
// writing, and added to while that is held for reading.
type topicBounds struct {
	known   sync.Map // of bound to log.Offset
	changes uint64   // counted, so that what was read before one is not remembered after it
}

// bound names an offset of a partition by the first byte of its keys: topicDeleted or topicOpen.
type bound struct {
	partition log.Partition
	kind      byte
}

// forget is told of bounds that a step has written.
func (b *topicBounds) forget(written []bound) {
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
func (m *groupState) bound(which bound, read func(log.Partition) (log.Offset, error)) (log.Offset, error) {
	m.mu.RLock()
	known, _ := m.bounds.known.Load(which)
	changes, err := m.bounds.changes, m.readableLocked()
	m.mu.RUnlock()
	if offset, ok := known.(log.Offset); ok || err != nil {
		return offset, err
	}
	offset, err := read(which.partition)
	if err != nil {
		return 0, err
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.bounds.changes == changes && m.Catalog().TableByID(which.partition.Table) != nil {
		m.bounds.known.Store(which, offset)
	}
	return offset, nil
}

// Deleted returns the offset before which the records of a partition with batches were deleted.
func (m *Materializer) Deleted(p log.Partition) (log.Offset, error) {
	return m.groupOf(p).bound(bound{p, topicDeleted}, m.readDeleted)
}

func (m *Materializer) readDeleted(p log.Partition) (log.Offset, error) {
	backend, _, err := m.groupOf(p).now()
	if err != nil {
		return 0, err
	}
	raw, err := backend.Value(statekey.Producers(p.Table), offsetKey(topicDeleted, p.ID, 0))
	if errors.Is(err, storage.ErrNotFound) || errors.Is(err, storage.ErrNoPartition) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read where the records of table %d begin: %w", p.Table, err)
	}
	d := codec.Decoder{Src: raw}
	return log.Offset(d.Uvarint()), nil
}

// StableEnd returns where the transactions that are not decided yet begin in a partition with
// batches: its end if there are none.
func (m *Materializer) StableEnd(p log.Partition) (log.Offset, error) {
	end, err := m.End(p) // first: a transaction that begins now lies behind it
	if err != nil {
		return 0, err
	}
	open, err := m.groupOf(p).bound(bound{p, topicOpen}, m.readFirstOpen)
	return min(end, open), err
}

// readFirstOpen returns where the oldest open transaction begins, or the largest offset.
func (m *Materializer) readFirstOpen(p log.Partition) (log.Offset, error) {
	first := log.Offset(math.MaxUint64)
	err := m.topicEntries(p, topicOpen, 0, func(e storage.Entry) (bool, error) {
		first = log.Offset(binary.BigEndian.Uint64(e.Key[3:]))
		return false, nil
	})
	return first, err
}
