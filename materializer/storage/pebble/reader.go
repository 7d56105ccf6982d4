package pebble

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"sync"

	pebbledb "github.com/cockroachdb/pebble/v2"

	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/readcache"
)

var _ storage.ManyReader = (*Backend)(nil)

// source is the part of Pebble's interface that a store and a snapshot have in common.
type source interface {
	Get(key []byte) ([]byte, io.Closer, error)
	NewIter(o *pebbledb.IterOptions) (*pebbledb.Iterator, error)
}

// Value implements storage.Reader.
func (b *Backend) Value(p storage.PartitionName, key []byte) ([]byte, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.closed {
		return nil, storage.ErrClosed
	}
	return value(b.db, b.partitions.Load(), p, key)
}

// Values implements storage.ManyReader. It is faster than Get for each key, because one iterator
// goes from key to key and also uses the bloom filters of the lowest level, which Get does not.
func (b *Backend) Values(p storage.PartitionName, keys [][]byte, each func(i int, value []byte)) error {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.closed {
		return storage.ErrClosed
	}
	if !b.partitions.Load().has(p) {
		return fmt.Errorf("read %q: %w", p, storage.ErrNoPartition)
	}
	b.scheduler.lookups.Add(int64(len(keys)))
	it, err := b.db.NewIter(&pebbledb.IterOptions{UseL6Filters: true})
	if err != nil {
		return fmt.Errorf("read %q: %w", p, err)
	}
	if err := errors.Join(seekEach(it, p, keys, each), it.Close()); err != nil {
		return fmt.Errorf("read %q: %w", p, err)
	}
	return nil
}

func seekEach(it *pebbledb.Iterator, p storage.PartitionName, keys [][]byte, each func(i int, value []byte)) error {
	var buf []byte
	for i, key := range keys {
		buf = appendKey(buf[:0], p, key)
		v, err := seek(it, buf)
		if err != nil {
			return err
		}
		each(i, v)
	}
	return nil
}

// seek returns the value of a stored key, or nil if there is none. It is valid until the next seek.
func seek(it *pebbledb.Iterator, key []byte) ([]byte, error) {
	if !it.SeekPrefixGE(key) {
		return nil, it.Error()
	}
	v, err := it.ValueAndErr()
	if v == nil && err == nil {
		v = []byte{}
	}
	return v, err
}

// Scan implements storage.Reader.
func (b *Backend) Scan(p storage.PartitionName, r storage.Range) iter.Seq2[storage.Entry, error] {
	return func(yield func(storage.Entry, error) bool) {
		it, err := b.startScan(p, r)
		if err != nil {
			yield(storage.Entry{}, err)
			return
		}
		defer b.readers.leave()
		runScan(it, len(p)+1, r.Reverse, yield)
	}
}

// startScan opens an iterator for a scan. Unless it fails it enters readers, which the caller must
// leave.
func (b *Backend) startScan(p storage.PartitionName, r storage.Range) (*pebbledb.Iterator, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.closed {
		return nil, storage.ErrClosed
	}
	it, err := openScan(b.db, b.partitions.Load(), p, r)
	if err == nil {
		b.readers.enter()
	}
	return it, err
}

// snapshot implements storage.Snapshot.
type snapshot struct {
	of         *pebbledb.Snapshot
	partitions *partitionSet
	readers    *readers
	cache      *readcache.Cache
	version    uint64 // of cache

	mu     sync.RWMutex // Close holds it for writing
	closed bool
}

// Snapshot implements storage.Backend.
func (b *Backend) Snapshot() (storage.Snapshot, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.closed {
		return nil, storage.ErrClosed
	}
	b.readers.enter()
	s := &snapshot{partitions: b.partitions.Load(), readers: b.readers, cache: b.cache}
	if b.cache != nil {
		s.version = b.cache.Version()
	}
	s.of = b.db.NewSnapshot()
	return s, nil
}

func (s *snapshot) Value(p storage.PartitionName, key []byte) ([]byte, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return nil, storage.ErrClosed
	}
	return value(s.of, s.partitions, p, key)
}

func (s *snapshot) Scan(p storage.PartitionName, r storage.Range) iter.Seq2[storage.Entry, error] {
	return func(yield func(storage.Entry, error) bool) {
		it, err := s.startScan(p, r)
		if err != nil {
			yield(storage.Entry{}, err)
			return
		}
		defer s.readers.leave()
		runScan(it, len(p)+1, r.Reverse, yield)
	}
}

// startScan opens an iterator for a scan. Unless it fails it enters readers, which the caller must
// leave.
func (s *snapshot) startScan(p storage.PartitionName, r storage.Range) (*pebbledb.Iterator, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return nil, storage.ErrClosed
	}
	it, err := openScan(s.of, s.partitions, p, r)
	if err == nil {
		s.readers.enter()
	}
	return it, err
}

// Close implements storage.Snapshot. Running scans continue.
func (s *snapshot) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	defer s.readers.leave()
	return s.of.Close()
}

func value(from source, set *partitionSet, p storage.PartitionName, key []byte) ([]byte, error) {
	if !set.has(p) {
		return nil, fmt.Errorf("read %q: %w", p, storage.ErrNoPartition)
	}
	found, closer, err := from.Get(appendKey(make([]byte, 0, len(p)+1+len(key)), p, key))
	if errors.Is(err, pebbledb.ErrNotFound) {
		return nil, storage.ErrNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("read %q: %w", p, err)
	}
	v := bytes.Clone(found)
	if v == nil {
		v = []byte{}
	}
	if err := closer.Close(); err != nil {
		return nil, fmt.Errorf("read %q: %w", p, err)
	}
	return v, nil
}

// openScan returns a nil iterator if the bounds of r show that the range is empty.
func openScan(from source, set *partitionSet, p storage.PartitionName, r storage.Range) (*pebbledb.Iterator, error) {
	if !set.has(p) {
		return nil, fmt.Errorf("scan %q: %w", p, storage.ErrNoPartition)
	}
	lower, upper := bounds(p, r)
	if bytes.Compare(lower, upper) >= 0 {
		return nil, nil
	}
	it, err := from.NewIter(&pebbledb.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return nil, fmt.Errorf("scan %q: %w", p, err)
	}
	return it, nil
}

// runScan yields the entries of it, without the first skip bytes of each key, and closes it.
func runScan(it *pebbledb.Iterator, skip int, reverse bool, yield func(storage.Entry, error) bool) {
	if it == nil {
		return
	}
	defer func() { _ = it.Close() }() // it would repeat the error of yieldAll
	if err := yieldAll(it, skip, reverse, yield); err != nil {
		yield(storage.Entry{}, err)
	}
}

// readers counts the open scans and snapshots. Pebble must not be closed while there are any.
type readers struct {
	mu      sync.Mutex
	open    int
	closing bool
	drained chan struct{} // closed once closing is set and none is open
}

func newReaders() *readers { return &readers{drained: make(chan struct{})} }

func (r *readers) enter() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open++
}

func (r *readers) leave() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open--; r.open == 0 && r.closing {
		close(r.drained)
	}
}

// drain returns a channel that is closed as soon as no reader is open. It must be called only once,
// when no reader can enter except by a snapshot that is still open.
func (r *readers) drain() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closing = true; r.open == 0 {
		close(r.drained)
	}
	return r.drained
}
