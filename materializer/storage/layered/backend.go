package layered

import (
	"bytes"
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/system/baretree"
	"kalamlog.dev/kalam/materializer/storage"
)

// Backend implements storage.Backend, except that nothing is durable.
type Backend struct {
	storage.SingleWrites

	base    storage.Backend
	writing sync.Mutex
	current atomic.Pointer[view]
}

var _ storage.Backend = (*Backend)(nil)

// New returns a Backend that begins with the contents of base. Nothing else may write to base, and
// Close closes it.
func New(base storage.Backend) (*Backend, error) {
	names, err := base.Partitions()
	if err != nil {
		return nil, err
	}
	v := &view{base: base, partitions: make(map[storage.PartitionName]*partition, len(names))}
	for _, name := range names {
		v.partitions[name] = &partition{inBase: true}
	}
	b := &Backend{base: base}
	b.SingleWrites = b.NewBatch
	b.current.Store(v)
	return b, nil
}

// Value implements storage.Reader.
func (b *Backend) Value(p storage.PartitionName, key []byte) ([]byte, error) {
	return b.current.Load().Value(p, key)
}

// Scan implements storage.Reader.
func (b *Backend) Scan(p storage.PartitionName, r storage.Range) iter.Seq2[storage.Entry, error] {
	return b.current.Load().Scan(p, r)
}

// Snapshot implements storage.Backend.
func (b *Backend) Snapshot() (storage.Snapshot, error) { return b.current.Load(), nil }

// NewBatch implements storage.Backend.
func (b *Backend) NewBatch() storage.Batch { return &batch{backend: b} }

// PartitionExists implements storage.Backend.
func (b *Backend) PartitionExists(p storage.PartitionName) (bool, error) {
	return b.current.Load().partitions[p] != nil, p.Check()
}

// Partitions implements storage.Backend.
func (b *Backend) Partitions() ([]storage.PartitionName, error) {
	return slices.Sorted(maps.Keys(b.current.Load().partitions)), nil
}

// Check implements storage.Checker: it checks the base.
func (b *Backend) Check(ctx context.Context) error {
	if c, ok := b.base.(storage.Checker); ok {
		return c.Check(ctx)
	}
	return nil
}

// Sync does nothing.
func (b *Backend) Sync() error { return nil }

// Close closes the base.
func (b *Backend) Close() error { return b.base.Close() }

// batch is a list of changes. Commit makes them in a copy of the current view.
type batch struct {
	backend *Backend
	changes []func(*view) error
	copied  map[storage.PartitionName]bool // partitions that no other view shares
}

func (w *batch) Put(p storage.PartitionName, key, value []byte) {
	w.set(p, key, append([]byte{}, value...))
}

func (w *batch) Delete(p storage.PartitionName, key []byte) { w.set(p, key, nil) }

func (w *batch) set(name storage.PartitionName, key, value []byte) {
	key = bytes.Clone(key)
	w.changes = append(w.changes, func(v *view) error {
		p := v.partitions[name]
		if p == nil {
			return storage.ErrNoPartition
		}
		if !w.copied[name] {
			p = &partition{inBase: p.inBase, written: baretree.Copy(&p.written)}
			v.partitions[name], w.copied[name] = p, true
		}
		baretree.Of(&p.written).Set(string(key), value)
		return nil
	})
}

func (w *batch) CreatePartition(name storage.PartitionName) {
	w.changes = append(w.changes, func(v *view) error {
		if v.partitions[name] == nil {
			v.partitions[name] = new(partition)
		}
		return name.Check()
	})
}

func (w *batch) DropPartition(name storage.PartitionName) {
	w.changes = append(w.changes, func(v *view) error {
		delete(v.partitions, name)
		return name.Check()
	})
}

func (w *batch) Commit() error {
	b := w.backend
	b.writing.Lock()
	defer b.writing.Unlock()
	next := &view{base: b.base, partitions: maps.Clone(b.current.Load().partitions)}
	w.copied = map[storage.PartitionName]bool{}
	for _, change := range w.changes {
		if err := change(next); err != nil {
			return err
		}
	}
	b.current.Store(next)
	return nil
}

func (w *batch) Discard() { w.changes = nil }
