package pebble

import (
	"bytes"
	"fmt"
	"slices"

	pebbledb "github.com/cockroachdb/pebble/v2"

	"kalamlog.dev/kalam/materializer/storage"
)

// batch implements storage.Batch. used has the partitions that must exist, with the bytes written to
// each, and set those that the batch creates or drops, so that Commit can check them all at once.
type batch struct {
	b      *Backend
	writes *pebbledb.Batch
	last   storage.PartitionName // partition of the last write, which is in used or in set
	bytes  int                   // written to last, which used does not count yet
	used   map[storage.PartitionName]int
	set    map[storage.PartitionName]bool // partitions that the batch creates (true) or drops

	emptied map[storage.PartitionName]struct{} // dropped partitions whose keys Commit deletes
	err     error
	settled bool // committed or discarded
}

// NewBatch implements storage.Backend.
func (b *Backend) NewBatch() storage.Batch {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.closed {
		return &batch{b: b, err: storage.ErrClosed}
	}
	return &batch{b: b, writes: b.db.NewBatch()}
}

// enter records a write of size bytes to p. It returns false if the batch has failed already or now
// does.
func (t *batch) enter(p storage.PartitionName, size int) bool {
	if t.err != nil {
		return false
	}
	if p == t.last {
		t.bytes += size
		return true
	}
	t.leave()
	exists, touched := t.set[p]
	switch {
	case touched && !exists:
		t.err = fmt.Errorf("write to %q: %w", p, storage.ErrNoPartition)
		return false
	case !touched:
		if t.used == nil {
			t.used = make(map[storage.PartitionName]int, 4)
		}
		t.used[p] += size
	}
	t.last = p
	return true
}

// leave ends the writes to the last partition.
func (t *batch) leave() {
	if _, ok := t.used[t.last]; ok {
		t.used[t.last] += t.bytes
	}
	t.last, t.bytes = "", 0
}

// Put implements storage.Batch.
func (t *batch) Put(p storage.PartitionName, key, value []byte) {
	if !t.enter(p, entryBytes+len(key)+len(value)) {
		return
	}
	op := t.writes.SetDeferred(len(p)+1+len(key), len(value))
	fillKey(op.Key, p, key)
	copy(op.Value, value)
	t.err = op.Finish()
}

// Delete implements storage.Batch.
func (t *batch) Delete(p storage.PartitionName, key []byte) {
	if !t.enter(p, entryBytes+len(key)) {
		return
	}
	op := t.writes.DeleteDeferred(len(p) + 1 + len(key))
	fillKey(op.Key, p, key)
	t.err = op.Finish()
}

func fillKey(dst []byte, p storage.PartitionName, key []byte) {
	n := copy(dst, p)
	dst[n] = 0
	copy(dst[n+1:], key)
}

// CreatePartition implements storage.Batch.
func (t *batch) CreatePartition(p storage.PartitionName) {
	if !t.change(p, true) {
		return
	}
	if _, dropped := t.emptied[p]; dropped { // delete the old keys before new ones are written
		delete(t.emptied, p)
		t.err = t.deleteRange(p)
	}
	if t.err == nil {
		t.err = t.writes.Set(registryKey(p), nil, nil)
	}
}

// DropPartition implements storage.Batch.
func (t *batch) DropPartition(p storage.PartitionName) {
	_, used := t.used[p]
	_, touched := t.set[p]
	if !t.change(p, false) {
		return
	}
	if used || touched {
		t.err = t.deleteRange(p)
	} else {
		if t.emptied == nil {
			t.emptied = map[storage.PartitionName]struct{}{}
		}
		t.emptied[p] = struct{}{}
	}
	if t.err == nil {
		t.err = t.writes.Delete(registryKey(p), nil)
	}
}

func (t *batch) deleteRange(p storage.PartitionName) error {
	lower, upper := bounds(p, storage.Range{})
	return t.writes.DeleteRange(lower, upper, nil)
}

// fewKeys is the number of keys up to which the keys of a dropped partition are deleted one by one.
// A larger partition is deleted as a range. Each deleted range makes every read slower until it is
// compacted, so dropping thousands of small tables as ranges would get slower and slower.
const fewKeys = 256

// empty deletes the keys of p. The caller makes sure that nothing is written to p meanwhile.
func (t *batch) empty(p storage.PartitionName) error {
	lower, upper := bounds(p, storage.Range{})
	it, err := t.b.db.NewIter(&pebbledb.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	var keys [][]byte
	for it.First(); it.Valid() && len(keys) <= fewKeys; it.Next() {
		keys = append(keys, slices.Clone(it.Key()))
	}
	if err := it.Close(); err != nil {
		return err
	}
	if len(keys) > fewKeys {
		return t.deleteRange(p)
	}
	for _, key := range keys {
		if err := t.writes.Delete(key, nil); err != nil {
			return err
		}
	}
	return nil
}

func (t *batch) change(p storage.PartitionName, exists bool) bool {
	if t.err != nil {
		return false
	}
	if t.err = p.Check(); t.err != nil {
		return false
	}
	if t.set == nil {
		t.set = map[storage.PartitionName]bool{}
	}
	t.set[p] = exists
	t.leave()
	return true
}

// Commit implements storage.Batch.
func (t *batch) Commit() error {
	defer t.Discard()
	if t.err != nil {
		return t.err
	}
	if t.settled {
		return fmt.Errorf("commit batch: %w", pebbledb.ErrClosed)
	}
	if len(t.set) > 0 {
		t.b.mu.Lock()
		defer t.b.mu.Unlock()
	} else {
		t.b.mu.RLock()
		defer t.b.mu.RUnlock()
	}
	return t.commitLocked()
}

func (t *batch) commitLocked() error {
	if err := t.b.usable(); err != nil {
		return err
	}
	set := t.b.partitions.Load()
	for p := range t.used {
		if !set.has(p) {
			return fmt.Errorf("write to %q: %w", p, storage.ErrNoPartition)
		}
	}
	for p := range t.emptied {
		if err := t.empty(p); err != nil {
			return fmt.Errorf("drop partition %q: %w", p, err)
		}
	}
	t.leave()
	t.b.busy.add(t.used)
	t.b.idle.written.Add(int64(t.writes.Len()))
	if err := t.apply(); err != nil {
		return fmt.Errorf("commit batch: %w", err)
	}
	if len(t.set) > 0 {
		next := &partitionSet{set.Clone()}
		for p, exists := range t.set {
			if exists {
				next.Set(p, struct{}{})
			} else {
				next.Delete(p)
			}
		}
		t.b.partitions.Store(next)
	}
	return nil
}

func (t *batch) apply() error {
	apply := func() error { return t.b.db.Apply(t.writes, pebbledb.NoSync) }
	if t.b.cache == nil {
		return apply()
	}
	return t.b.cache.Commit(t.written, apply)
}

// stampedWrites is the size of a batch above which it invalidates its partitions as a whole.
const stampedWrites = 2048

// written reports the writes to readcache.Cache.Commit.
func (t *batch) written(invalidate func(partition, key []byte)) {
	for r := t.writes.Reader(); len(t.set) == 0 && t.writes.Count() <= stampedWrites; {
		_, stored, _, ok, err := r.Next()
		if err != nil {
			break
		} else if !ok {
			return
		}
		partition, key, _ := bytes.Cut(stored, []byte{0})
		invalidate(partition, key)
	}
	for p := range t.set {
		invalidate([]byte(p), nil)
	}
	for p := range t.used {
		invalidate([]byte(p), nil)
	}
}

// Discard implements storage.Batch.
func (t *batch) Discard() {
	if t.settled || t.writes == nil {
		return
	}
	t.settled = true
	_ = t.writes.Close()
}
