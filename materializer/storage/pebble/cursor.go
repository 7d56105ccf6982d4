package pebble

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"sync"

	pebbledb "github.com/cockroachdb/pebble/v2"

	"kalamlog.dev/kalam/materializer/storage"
)

// cursor reads a snapshot with one iterator for all its scans, and one for the values of each
// partition. An iterator keeps its files open, which Pebble's Get opens again for every key.
type cursor struct {
	of         source
	partitions *partitionSet
	options    *pebbledb.IterOptions // of the seekers

	idle         *pebbledb.Iterator // nil while a scan uses it
	lower, upper []byte
	seekers      []seeker
}

type seeker struct {
	partition storage.PartitionName
	it        *pebbledb.Iterator // without bounds
}

// maxSeekers limits the blocks that a cursor holds. Further partitions share the last seeker.
const maxSeekers = 16

// Cursor implements storage.CursorSource.
func (s *snapshot) Cursor() storage.Snapshot {
	c := &cursor{of: s.of, partitions: s.partitions}
	if s.cache == nil {
		return c
	}
	return s.cache.Over(c, s.version)
}

// storeCursor reads the store itself, and keeps it from being closed.
type storeCursor struct {
	cursor
	readers *readers
}

// Cursor implements storage.CursorSource.
func (b *Backend) Cursor() storage.Snapshot {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.closed {
		return &snapshot{closed: true}
	}
	b.readers.enter()
	return &storeCursor{cursor{of: b.db, partitions: b.partitions.Load(), options: &pebbledb.IterOptions{UseL6Filters: true}}, b.readers}
}

// Close must be called once.
func (c *storeCursor) Close() error {
	defer c.readers.leave()
	return c.cursor.Close()
}

func (c *cursor) Value(p storage.PartitionName, key []byte) ([]byte, error) {
	it, err := c.seeker(p)
	if err != nil {
		return nil, fmt.Errorf("read %q: %w", p, err)
	}
	c.lower = appendKey(c.lower[:0], p, key)
	v, err := seek(it, c.lower)
	switch {
	case err != nil:
		return nil, fmt.Errorf("read %q: %w", p, err)
	case v == nil:
		return nil, storage.ErrNotFound
	}
	return bytes.Clone(v), nil
}

func (c *cursor) seeker(p storage.PartitionName) (*pebbledb.Iterator, error) {
	for _, s := range c.seekers {
		if s.partition == p {
			return s.it, nil
		}
	}
	if !c.partitions.has(p) {
		return nil, storage.ErrNoPartition
	}
	if len(c.seekers) == maxSeekers {
		return c.seekers[maxSeekers-1].it, nil
	}
	it, err := c.of.NewIter(c.options)
	if err == nil {
		c.seekers = append(c.seekers, seeker{p, it})
	}
	return it, err
}

func (c *cursor) Scan(p storage.PartitionName, r storage.Range) iter.Seq2[storage.Entry, error] {
	return func(yield func(storage.Entry, error) bool) {
		it, err := c.take(p, r)
		if it != nil {
			defer c.release(it)
			err = yieldAll(it, len(p)+1, r.Reverse, yield)
		}
		if err != nil {
			yield(storage.Entry{}, err)
		}
	}
}

var spareRuns = sync.Pool{New: func() any { return new(storage.Run) }}

// Run implements storage.RunReader.
func (c *cursor) Run(p storage.PartitionName, r storage.Range, n int) (storage.Run, error) {
	it, err := c.take(p, r)
	if it == nil {
		return storage.Run{}, err
	}
	defer c.release(it)
	run, _ := spareRuns.Get().(*storage.Run)
	defer spareRuns.Put(run)
	*run = storage.Run{Packed: run.Packed[:0]}
	err = yieldAll(it, len(p)+1, r.Reverse, func(e storage.Entry, _ error) bool {
		n--
		return run.Add(e, n)
	})
	return storage.Run{Packed: bytes.Clone(run.Packed), More: run.More}, err
}

// take returns an iterator over a range, or nil if the range is empty.
func (c *cursor) take(p storage.PartitionName, r storage.Range) (*pebbledb.Iterator, error) {
	it := c.idle
	if it == nil || r.End == nil || !c.partitions.has(p) {
		return openScan(c.of, c.partitions, p, r)
	}
	if bytes.Compare(r.Start, r.End) >= 0 {
		return nil, nil
	}
	c.idle, c.lower, c.upper = nil, appendKey(c.lower[:0], p, r.Start), appendKey(c.upper[:0], p, r.End)
	it.SetBounds(c.lower, c.upper)
	return it, nil
}

func (c *cursor) release(it *pebbledb.Iterator) {
	if c.idle == nil && it.Error() == nil {
		c.idle = it
		return
	}
	_ = it.Close() // the scan has reported the error
}

// Close leaves the snapshot open.
func (c *cursor) Close() error {
	for _, s := range c.seekers {
		_ = s.it.Close() // Value has reported the error
	}
	c.seekers = nil
	it := c.idle
	if it == nil {
		return nil
	}
	c.idle = nil
	return it.Close()
}

// yieldAll yields the entries of it, without the first skip bytes of each key.
func yieldAll(it *pebbledb.Iterator, skip int, reverse bool, yield func(storage.Entry, error) bool) (err error) {
	start, next := it.First, it.Next
	if reverse {
		start, next = it.Last, it.Prev
	}
	for ok := start(); ok; ok = next() {
		var v []byte
		if v, err = it.ValueAndErr(); err != nil {
			break
		}
		if !yield(storage.Entry{Key: it.Key()[skip:], Value: v}, nil) {
			return nil
		}
	}
	if err = errors.Join(err, it.Error()); err != nil {
		return fmt.Errorf("scan: %w", err)
	}
	return nil
}
