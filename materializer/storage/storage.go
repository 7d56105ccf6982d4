// Package storage defines the interface of the key-value stores that hold the materializer's state.
// Every backend must satisfy the documented contract, which the tests in storagetest verify. Keys
// are ordered bytewise within a partition.
package storage

import (
	"bytes"
	"context"
	"errors"
	"iter"
)

// PartitionName is the name of a partition, which is an independent, ordered key space of a
// backend. A name has 1 to 64 bytes of [a-z0-9/_-].
type PartitionName string

// MaxPartitionName is the largest length of a PartitionName in bytes.
const MaxPartitionName = 64

// Every backend returns these errors, wrapped or not.
var (
	ErrNotFound    = errors.New("storage: key not found")
	ErrNoPartition = errors.New("storage: no such partition")
	ErrName        = errors.New("storage: a partition name has 1 to 64 bytes of [a-z0-9/_-]")
	ErrClosed      = errors.New("storage: backend is closed")

	// ErrKey reports a key that is longer than MaxKey. A backend that has no such limit may accept
	// the key.
	ErrKey = errors.New("storage: a key has up to 32,752 bytes")
	// ErrDamaged reports that stored data has changed or is missing.
	ErrDamaged = errors.New("storage: damaged")
	// ErrStale reports that the backend no longer has the old values that a snapshot or scan needs.
	ErrStale = errors.New("storage: too much was written since it began")
)

// MaxKey is the largest length of a key, in bytes, that every backend accepts.
const MaxKey = 32<<10 - 16

// Check returns ErrName if p is not a valid name.
func (p PartitionName) Check() error {
	if len(p) == 0 || len(p) > MaxPartitionName {
		return ErrName
	}
	for i := range len(p) {
		c := p[i]
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '/' && c != '_' && c != '-' {
			return ErrName
		}
	}
	return nil
}

// Entry is a key and its value. It is valid until the next step of the iteration.
type Entry struct{ Key, Value []byte }

// CopyTo copies e to the end of chunk, or into a new chunk if there is no room. Chunks grow to 32 KiB,
// so that many entries need few allocations.
func (e Entry) CopyTo(chunk []byte) (grown []byte, copied Entry) {
	n := len(e.Key) + len(e.Value)
	if cap(chunk)-len(chunk) < n {
		chunk = make([]byte, 0, max(n, 128, min(4*cap(chunk), 32<<10)))
	}
	at := len(chunk)
	chunk = append(append(chunk, e.Key...), e.Value...)
	return chunk, Entry{chunk[at : at+len(e.Key) : at+len(e.Key)], chunk[at+len(e.Key) : at+n : at+n]}
}

// Range limits a scan to the keys from Start up to, but not including, End. Nil means no limit.
// With Reverse the highest key comes first.
type Range struct {
	Start, End []byte
	Reverse    bool
}

// After returns the first key after prefix that does not begin with it, or nil if there is none.
func After(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	for i := len(end) - 1; i >= 0; i-- {
		if end[i]++; end[i] != 0 {
			return end[:i+1]
		}
	}
	return nil
}

// Reader reads from a store or from a snapshot of it.
type Reader interface {
	// Value returns a copy of the key's value, or ErrNotFound.
	Value(p PartitionName, key []byte) ([]byte, error)
	// Scan yields the entries of a range in key order. It needs no more memory for a large range
	// than for a small one. An error is yielded with a zero Entry and ends the scan. A scan sees
	// one state of the store: it does not show writes that come after its first entry.
	Scan(p PartitionName, r Range) iter.Seq2[Entry, error]
}

// ManyReader is implemented by readers that can look up many keys faster than one by one.
type ManyReader interface {
	// Values calls each for every key with the key's value, or with nil if there is none. keys must
	// be sorted, and the calls are in the same order. A value is only valid during its call.
	Values(p PartitionName, keys [][]byte, each func(i int, value []byte)) error
}

// Values does what ManyReader.Values does, also if r is not a ManyReader.
func Values(r Reader, p PartitionName, keys [][]byte, each func(i int, value []byte)) error {
	if many, ok := r.(ManyReader); ok {
		return many.Values(p, keys, each)
	}
	for i, key := range keys {
		v, err := r.Value(p, key)
		if err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
		each(i, v)
	}
	return nil
}

// Snapshot reads the state of the store as of one moment. Partitions that are dropped later stay
// readable in it. The caller must close it, and the backend's Close waits for that. A Snapshot is
// safe for concurrent use.
type Snapshot interface {
	Reader
	Close() error
}

// Empty is a Snapshot in which every partition exists and has no keys.
type Empty struct{}

// Value implements Reader.
func (Empty) Value(PartitionName, []byte) ([]byte, error) { return nil, ErrNotFound }

// Scan implements Reader.
func (Empty) Scan(PartitionName, Range) iter.Seq2[Entry, error] {
	return func(func(Entry, error) bool) {}
}

// Close implements Snapshot.
func (Empty) Close() error { return nil }

// Failing is a Snapshot whose reads fail with Err.
type Failing struct{ Err error }

// Value implements Reader.
func (f Failing) Value(PartitionName, []byte) ([]byte, error) { return nil, f.Err }

// Scan implements Reader.
func (f Failing) Scan(PartitionName, Range) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) { yield(Entry{}, f.Err) }
}

// Close implements Snapshot.
func (Failing) Close() error { return nil }

// CursorSource is implemented by snapshots that serve many small reads faster through a cursor.
// A backend can implement it too, for use while nothing is written.
type CursorSource interface {
	// Cursor returns the same state for brief use by one goroutine. It must be closed before the
	// snapshot.
	Cursor() Snapshot
}

// CursorOf returns a cursor of s, also if s is not a CursorSource.
func CursorOf(s Snapshot) Snapshot {
	if source, ok := s.(CursorSource); ok {
		return source.Cursor()
	}
	return borrowed{s}
}

type borrowed struct{ Reader }

func (borrowed) Close() error { return nil }

// Backend is a store. It is safe for concurrent use. Writes are atomic. They are visible on return
// and durable after Sync. A backend may make writes durable before Sync, for example when a
// memtable is full. Before it makes any write durable, it calls the hook BeforeDurable that it was
// opened with. If the hook fails, the backend does not make the writes durable, and later writes
// fail.
type Backend interface {
	Reader
	Put(p PartitionName, key, value []byte) error
	Delete(p PartitionName, key []byte) error
	NewBatch() Batch
	Snapshot() (Snapshot, error)

	CreatePartition(p PartitionName) error // returns nil if p exists already
	PartitionExists(p PartitionName) (bool, error)
	Partitions() ([]PartitionName, error) // returns them sorted
	// DropPartition removes p with all its keys. It returns nil if p does not exist. The disk space
	// is freed some time later.
	DropPartition(p PartitionName) error

	// Sync makes all committed writes durable.
	Sync() error
	// Close waits a few seconds for open scans and snapshots, and closes the store. All later calls
	// fail with ErrClosed. Close is idempotent.
	Close() error
}

// Checker is implemented by backends that can look for damage in all stored data, including data
// that may not be read for a long time.
type Checker interface {
	// Check reads all stored data. If some of it is not as it was written, the error is ErrDamaged
	// and says what is damaged.
	Check(ctx context.Context) error
}

// Eraser is implemented by backends that can remove old data from their files.
type Eraser interface {
	// Erase returns nil once no file holds a key or a value that was deleted or overwritten before
	// the call. It fails if older snapshots or scans stay open for long, and can then be repeated.
	Erase(ctx context.Context) error
}

// Batch is an atomic group of writes to any partitions. If one of them is to a partition that
// neither exists nor was created earlier in the batch, Commit returns ErrNoPartition and writes
// nothing. Later writes override earlier ones. Put and Delete copy key and value. Only one
// goroutine at a time may use a Batch.
type Batch interface {
	Put(p PartitionName, key, value []byte)
	Delete(p PartitionName, key []byte)
	CreatePartition(p PartitionName)
	DropPartition(p PartitionName)
	Commit() error // the batch cannot be used again
	Discard()      // may be called after Commit, and then does nothing
}

// SingleWrites is a backend's NewBatch method. A backend embeds it to implement each of its single
// writes as a batch.
type SingleWrites func() Batch

// Put implements Backend.
func (newBatch SingleWrites) Put(p PartitionName, key, value []byte) error {
	b := newBatch()
	b.Put(p, key, value)
	return b.Commit()
}

// Delete implements Backend.
func (newBatch SingleWrites) Delete(p PartitionName, key []byte) error {
	b := newBatch()
	b.Delete(p, key)
	return b.Commit()
}

// CreatePartition implements Backend.
func (newBatch SingleWrites) CreatePartition(p PartitionName) error {
	b := newBatch()
	b.CreatePartition(p)
	return b.Commit()
}

// DropPartition implements Backend.
func (newBatch SingleWrites) DropPartition(p PartitionName) error {
	b := newBatch()
	b.DropPartition(p)
	return b.Commit()
}
