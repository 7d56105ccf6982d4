package pebble

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	pebbledb "github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/materializer/storage"
)

var _ storage.Eraser = (*Backend)(nil)

const (
	manifestBytes = 256 << 10 // from this size on, Pebble may start a new MANIFEST
	eraseRounds   = 8
	erasePatience = 10 * time.Second // with readers
)

// Erase implements storage.Eraser. A compaction of the whole store is not sufficient: Pebble moves
// or skips files that overlap no others, and its MANIFEST has the first and last key of former files.
func (b *Backend) Erase(ctx context.Context) error {
	if _, err := b.startCheck(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-b.closing:
			cancel(storage.ErrClosed)
		case <-b.failed:
			cancel(b.failure)
		case <-ctx.Done():
		}
	}()
	b.scheduler.urgent.Add(1)
	defer b.scheduler.urgent.Add(-1)
	defer b.readers.leave()
	e := &erasure{Backend: b, touched: map[string]bool{}}
	for _, step := range []func(context.Context) error{e.compact, e.awaitDeletions, e.eraseManifests} {
		if err := step(ctx); err != nil {
			return fmt.Errorf("erase the state store: %w", err)
		}
	}
	return durable.SyncDir(b.fs, b.dir)
}

// erasure is one call of Erase.
type erasure struct {
	*Backend
	until   pebbledb.SeqNum // of the last write before the call
	touched map[string]bool // deleted keys for which touch has written a newer tombstone
}

// compact compacts the store until no current table file has old data.
func (e *erasure) compact(ctx context.Context) error {
	for round := range eraseRounds {
		last, err := e.settle(ctx)
		if err != nil {
			return err
		}
		if round == 0 {
			e.until = last
		}
		if err := e.db.Compact(ctx, []byte{0}, []byte{0xff}, true); err != nil {
			return err
		}
		if clean, err := e.touchOldData(ctx); clean || err != nil {
			return err
		}
	}
	return errors.New("compactions have not removed all old data yet")
}

func (e *erasure) flush(ctx context.Context) error {
	flushed, err := e.db.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// settle flushes all writes, and waits until no snapshot precedes the last of them.
func (e *erasure) settle(ctx context.Context) (last pebbledb.SeqNum, err error) {
	if err := e.flush(ctx); err != nil {
		return 0, err
	}
	levels, err := e.db.SSTables()
	if err != nil {
		return 0, err
	}
	for _, t := range slices.Concat(levels...) {
		last = max(last, t.LargestSeqNum)
	}
	return last, awaitReaders(ctx, func() (bool, error) {
		open := e.db.Metrics().Snapshots
		return open.Count == 0 || open.EarliestSeqNum > last, nil
	})
}

func awaitReaders(ctx context.Context, done func() (bool, error)) error {
	const pause = 10 * time.Millisecond
	for range erasePatience / pause {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if !clock.Sleep(ctx, pause) {
			return context.Cause(ctx)
		}
	}
	return errors.New("a query, a backup or a replica transfer still reads an old state")
}

// touchOldData writes a key of each file that has old data, so that the next compaction rewrites it.
func (e *erasure) touchOldData(ctx context.Context) (clean bool, err error) {
	tables, release, err := e.pinTables()
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, release()) }()
	var keys [][]byte
	for _, t := range tables {
		err := e.readTable(ctx, t, func(r *sstable.Reader) error {
			key, err := e.findOldData(ctx, r)
			if key != nil {
				keys = append(keys, key)
			}
			return err
		})
		if err != nil {
			return false, err
		}
	}
	// Twice: if Pebble removes the old file meanwhile, it would only move a single new one.
	for i := 0; i < 2 && len(keys) > 0; i++ {
		for _, key := range keys {
			if err := e.touch(key); err != nil {
				return false, err
			}
		}
		if err := e.flush(ctx); err != nil {
			return false, err
		}
	}
	return len(keys) == 0, nil
}

// pinTables returns the current table files. An iterator keeps them from being deleted.
func (e *erasure) pinTables() (tables []objstorage.ObjectMetadata, release func() error, err error) {
	it, err := e.db.NewIter(nil)
	if err != nil {
		return nil, nil, err
	}
	if tables, err = e.liveTables(); err != nil {
		return nil, nil, errors.Join(err, it.Close())
	}
	return tables, it.Close, nil
}

// findOldData returns a key for which a file has an old tombstone or a replaced value, or nil.
func (e *erasure) findOldData(ctx context.Context, r *sstable.Reader) (key []byte, err error) {
	if key, err := e.findOldRange(ctx, r); key != nil || err != nil {
		return key, err
	}
	it, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	var previous []byte // the last key that had an old entry; the newest entry of a key comes first
	for kv := it.First(); kv != nil; kv = it.Next() {
		if kv.SeqNum() > e.until && !e.touched[string(kv.K.UserKey)] {
			continue
		}
		if kv.Kind() == pebbledb.InternalKeyKindDelete || bytes.Equal(kv.K.UserKey, previous) {
			return bytes.Clone(kv.K.UserKey), nil
		}
		if kv.SeqNum() <= e.until {
			previous = append(previous[:0], kv.K.UserKey...)
		}
	}
	return nil, errors.Join(it.Error(), context.Cause(ctx))
}

// findOldRange returns the start of an old range tombstone in a file, or nil.
func (e *erasure) findOldRange(ctx context.Context, r *sstable.Reader) ([]byte, error) {
	it, err := r.NewRawRangeDelIter(ctx, sstable.NoFragmentTransforms, sstable.NoReadEnv)
	if it == nil || err != nil {
		return nil, err
	}
	defer it.Close()
	span, err := it.First()
	for ; span != nil; span, err = it.Next() {
		if span.SmallestSeqNum() <= e.until {
			return bytes.Clone(span.Start), nil
		}
	}
	return nil, err
}

// touch writes a stored key without changing its value.
func (e *erasure) touch(key []byte) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := e.usable(); err != nil {
		return err
	}
	value, closer, err := e.db.Get(key)
	if errors.Is(err, pebbledb.ErrNotFound) {
		e.touched[string(key)] = true
		return e.db.Delete(key, pebbledb.NoSync)
	}
	if err != nil {
		return err
	}
	return errors.Join(e.db.Set(key, value, pebbledb.NoSync), closer.Close())
}

// awaitDeletions waits until Pebble has deleted the table files that are no longer part of the store.
func (e *erasure) awaitDeletions(ctx context.Context) error {
	names, err := e.fs.List(e.dir)
	if err != nil {
		return err
	}
	return awaitReaders(ctx, func() (bool, error) {
		tables, err := e.liveTables()
		live := map[string]bool{}
		for _, t := range tables {
			live[t.DiskFileNum.String()+".sst"] = true
		}
		names = slices.DeleteFunc(names, func(name string) bool {
			if live[name] || !strings.HasSuffix(name, ".sst") {
				return true
			}
			_, err := e.fs.Stat(e.fs.PathJoin(e.dir, name))
			return errors.Is(err, fs.ErrNotExist)
		})
		return len(names) == 0, err
	})
}

// eraseManifests makes Pebble start a new MANIFEST, and removes the earlier ones. Pebble does so when
// the file is large and has more edits than the store has files. Each flush adds an edit with its
// first key.
func (e *erasure) eraseManifests(ctx context.Context) error {
	old, err := atomicfs.ReadMarker(e.fs, e.dir, "manifest")
	if err == nil && old == "" { // a listing can miss a marker that is being moved
		return errors.New("the current MANIFEST is not known")
	}
	for current := old; err == nil && manifestNumber(current) <= manifestNumber(old); current, err = atomicfs.ReadMarker(e.fs, e.dir, "manifest") {
		key := []byte{registryPrefix, paddingTag}
		if info, err := e.fs.Stat(e.fs.PathJoin(e.dir, old)); err == nil && info.Size() < manifestBytes {
			key = append(key, make([]byte, manifestBytes/4)...)
		}
		if err := errors.Join(e.db.Delete(key, pebbledb.NoSync), e.flush(ctx)); err != nil {
			return err
		}
	}
	names, listErr := e.fs.List(e.dir)
	if err := errors.Join(err, listErr, durable.SyncDir(e.fs, e.dir)); err != nil {
		return err
	}
	for _, name := range names {
		if n := manifestNumber(name); n > 0 && n <= manifestNumber(old) {
			err = errors.Join(err, e.fs.RemoveAll(e.fs.PathJoin(e.dir, name)))
		}
	}
	return err
}

// manifestNumber returns 0 for other files.
func manifestNumber(name string) (n uint64) {
	if digits, ok := strings.CutPrefix(name, "MANIFEST-"); ok {
		n, _ = strconv.ParseUint(digits, 10, 64)
	}
	return n
}
