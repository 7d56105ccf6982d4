package pebble

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	pebbledb "github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/concurrent/cow"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/readcache"
	"kalamlog.dev/kalam/materializer/storage/synccount"
)

// Backend implements storage.Backend over one Pebble store.
type Backend struct {
	storage.SingleWrites

	fs            vfs.FS
	dir           string
	beforeDurable func() error
	logger        *slog.Logger
	db            *pebbledb.DB
	scheduler     *scheduler
	cache         *readcache.Cache // for cursors; nil if there is too little memory
	closing       chan struct{}    // closed as soon as Close is called

	failed  chan struct{} // closed once failure is set
	failing sync.Once
	failure error

	// mu is held for writing while the set of partitions changes and while the store closes. Every
	// other access holds it for reading, so no write goes to a partition that is being dropped.
	mu sync.RWMutex

	closed     bool
	partitions atomic.Pointer[partitionSet] // each set is immutable

	busy       busyPartitions
	idle       idleCompactor
	readers    *readers
	syncing    sync.Mutex // one Sync at a time
	generation uint64     // number of the last Sync; guarded by syncing
}

var _ storage.Backend = (*Backend)(nil)

// partitionSet is an immutable set of the partitions that exist.
type partitionSet struct {
	cow.Map[storage.PartitionName, struct{}]
}

func (s *partitionSet) has(p storage.PartitionName) bool {
	_, ok := s.Get(p)
	return ok
}

// maxReadCache is small, because the cache also fills with outdated records.
const maxReadCache = 384 << 20

// Open opens the store in o.Dir, or creates one. It returns an error if it finds damage, for which
// it does not read the whole store, or if the store has lost writes that an earlier Sync made
// durable.
func Open(o Options) (*Backend, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	b := &Backend{
		fs: o.FS, dir: o.Dir, logger: o.Logger,
		closing: make(chan struct{}), failed: make(chan struct{}), readers: newReaders(),
	}
	b.SingleWrites = b.NewBatch
	b.beforeDurable = func() error { return b.runHook(o.BeforeDurable) }
	if share := min(o.CacheBytes/4, maxReadCache); share >= readcache.MinBytes {
		b.cache, o.CacheBytes = readcache.New(share), o.CacheBytes-share
	}
	compactions := newScheduler(o.cramped)
	db, err := openStore(o.Dir, b.storeOptions(o, compactions))
	if err != nil {
		return nil, fmt.Errorf("open state store %s: %w", o.Dir, err)
	}
	compactions.begin()
	b.db, b.scheduler = db, compactions
	b.idle.start(b)
	if err := errors.Join(b.loadPartitions(), b.checkSyncCount()); err != nil {
		return nil, errors.Join(fmt.Errorf("open state store %s: %w", o.Dir, err), b.Close())
	}
	return b, nil
}

// openStore calls pebble.Open. Damaged files can make that panic, which openStore returns as an
// error.
func openStore(dir string, o *pebbledb.Options) (db *pebbledb.DB, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("damaged store: %v", r)
		}
	}()
	return pebbledb.Open(dir, o)
}

// runHook calls the hook. If the hook fails, all later writes fail too. Pebble then retries the
// flush immediately and for ever, so runHook waits a moment before it returns the error.
func (b *Backend) runHook(hook func() error) error {
	err := hook()
	if err == nil {
		return nil
	}
	err = fmt.Errorf("before durable: %w", err)
	b.fail(err)
	retry := time.NewTimer(100 * time.Millisecond)
	defer retry.Stop()
	select {
	case <-b.closing:
	case <-retry.C:
	}
	return err
}

// fail makes every later write and Sync fail with err, because after a failed sync it is not known
// what is on the disk.
func (b *Backend) fail(err error) {
	b.failing.Do(func() {
		b.failure = fmt.Errorf("state store has failed: %w", err)
		close(b.failed)
	})
}

// usable returns an error if the store cannot be written. The caller holds mu.
func (b *Backend) usable() error {
	if b.closed {
		return storage.ErrClosed
	}
	select {
	case <-b.failed:
		return b.failure
	default:
		return nil
	}
}

// checkSyncCount returns an error if the store is in an older state than at its last Sync. That can
// happen because Pebble takes a damaged record of its MANIFEST for the end of that file.
func (b *Backend) checkSyncCount() error {
	v, closer, err := b.db.Get(generationKey())
	switch {
	case errors.Is(err, pebbledb.ErrNotFound):
	case err != nil:
		return fmt.Errorf("read generation: %w", err)
	case len(v) != 8:
		return errors.Join(errors.New("damaged generation"), closer.Close())
	default:
		b.generation = binary.LittleEndian.Uint64(v)
		if err := closer.Close(); err != nil {
			return fmt.Errorf("read generation: %w", err)
		}
	}
	at, err := synccount.Read(b.fs, b.dir)
	if err != nil {
		return err
	}
	return synccount.Check(b.fs, b.dir, at, b.generation)
}

func (b *Backend) loadPartitions() error {
	set := &partitionSet{}
	it, err := b.db.NewIter(&pebbledb.IterOptions{LowerBound: registryKey(""), UpperBound: []byte{registryPrefix, registryTag + 1}})
	if err != nil {
		return fmt.Errorf("list partitions: %w", err)
	}
	for it.First(); it.Valid(); it.Next() {
		set.Set(storage.PartitionName(it.Key()[2:]), struct{}{})
	}
	b.partitions.Store(set)
	if err := it.Close(); err != nil {
		return fmt.Errorf("list partitions: %w", err)
	}
	return nil
}

// PartitionExists implements storage.Backend.
func (b *Backend) PartitionExists(p storage.PartitionName) (bool, error) {
	if err := p.Check(); err != nil {
		return false, err
	}
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.closed {
		return false, storage.ErrClosed
	}
	return b.partitions.Load().has(p), nil
}

// Partitions implements storage.Backend.
func (b *Backend) Partitions() ([]storage.PartitionName, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.closed {
		return nil, storage.ErrClosed
	}
	return b.partitions.Load().Keys(), nil
}

// Sync implements storage.Backend: it writes the memtable to a table file and waits until the file
// and the MANIFEST are synced.
func (b *Backend) Sync() error {
	b.syncing.Lock()
	defer b.syncing.Unlock()
	generation := b.generation + 1
	flushed, err := b.startFlush(generation)
	if err != nil {
		return err
	}
	select {
	case <-flushed:
	case <-b.failed:
		return b.failure
	}
	b.generation = generation
	if err := synccount.Write(b.fs, b.dir, generation); err != nil {
		b.fail(err)
		return err
	}
	return nil
}

func (b *Backend) startFlush(generation uint64) (<-chan struct{}, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if err := b.usable(); err != nil {
		return nil, err
	}
	if err := b.db.Set(generationKey(), binary.LittleEndian.AppendUint64(nil, generation), pebbledb.NoSync); err != nil {
		return nil, fmt.Errorf("write generation: %w", err)
	}
	flushed, err := b.db.AsyncFlush()
	if err != nil {
		return nil, fmt.Errorf("write memtable: %w", err)
	}
	return flushed, nil
}

// closeWait is how long Close waits for open scans and snapshots.
const closeWait = 5 * time.Second

// Close implements storage.Backend. Writes since the last Sync may be lost. Close waits up to five
// seconds for open scans and snapshots. If one is still open then, Close returns an error and
// leaves Pebble open.
func (b *Backend) Close() error {
	b.syncing.Lock()
	defer b.syncing.Unlock()
	if !b.shut() {
		return nil
	}
	patience := time.NewTimer(closeWait)
	defer patience.Stop()
	select {
	case <-b.readers.drain():
	case <-patience.C:
		return errors.New("close state store: it is still being read")
	}
	if b.cache != nil {
		b.cache.Close()
	}
	if err := b.db.Close(); err != nil {
		return fmt.Errorf("close state store: %w", err)
	}
	return nil
}

// shut makes all later calls fail with ErrClosed. It returns false if the store was closed already.
func (b *Backend) shut() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false
	}
	b.closed = true
	close(b.closing)
	b.idle.stop()
	return true
}
