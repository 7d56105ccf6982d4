package writeback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/synccount"
)

// Options configures Open. The zero value of a field means its default.
type Options struct {
	Base          Base         // required; the backend closes it
	Dir           string       // required; an existing directory for the file FLOOR
	FS            vfs.FS       // file system of Dir, default that of the operating system
	BeforeDurable func() error // the hook that storage.Backend describes, default none
	Logger        *slog.Logger // default discards all messages

	// Writes are collected in memory and go to the base as soon as they reach one of these limits.
	// At twice a limit, NewBatch waits for a flush. The number of keys is limited because a base
	// may rewrite a page for each key.
	BufferBytes int // default 16 MiB
	BufferKeys  int // default 16,384

	// UndoBytes is the memory for replaced values that snapshots and scans may still read. If they
	// need more, the oldest of them fail with storage.ErrStale. The default is 128 MiB.
	UndoBytes int
}

func (o *Options) setDefaults() error {
	if o.Base == nil || o.Dir == "" {
		return errors.New("writeback: Options.Base and Dir are required")
	}
	if o.BufferBytes < 0 || o.BufferKeys < 0 || o.UndoBytes < 0 {
		return errors.New("writeback: Options.BufferBytes, BufferKeys and UndoBytes must not be negative")
	}
	o.FS = cmp.Or(o.FS, vfs.Default)
	if o.BeforeDurable == nil {
		o.BeforeDurable = func() error { return nil }
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.BufferBytes = cmp.Or(o.BufferBytes, 16<<20)
	o.BufferKeys = cmp.Or(o.BufferKeys, 16<<10)
	o.UndoBytes = cmp.Or(o.UndoBytes, 128<<20)
	return nil
}

// Backend implements storage.Backend over a Base.
type Backend struct {
	storage.SingleWrites

	options Options
	base    Base
	views   *views

	failed  chan struct{} // closed once failure is set
	failing sync.Once
	failure error

	// mu guards the fields below, up to garbage. It is never held during an access to the base.
	mu sync.RWMutex

	closed     bool
	partitions partitionSet
	epoch      uint64           // grows with each change of partitions
	nextSpace  uint64           // ID of the space of the next new partition
	active     *layer           // committed writes that no flush has taken yet
	shared     *layer           // copy of active for readers, nil if active has changed since
	frozen     *layer           // writes that a flush takes to the base; a failed flush keeps them
	stage      *stage           // state of the base once it has the writes of frozen
	fresh      map[uint64]Space // spaces that the base does not have yet
	garbage    []garbage

	flushing   sync.Mutex // one flush at a time
	generation uint64     // number of the last flush; guarded by flushing
	background atomic.Bool
	work       sync.WaitGroup // the background flush
}

// garbage is the space of a dropped partition, which is still to be removed from the base. epoch is
// that in which the partition was dropped.
type garbage struct {
	space Space
	epoch uint64
}

var (
	_ storage.Backend    = (*Backend)(nil)
	_ storage.ManyReader = (*Backend)(nil)
	_ storage.Checker    = (*Backend)(nil)
)

// Open opens the store in o.Base. If the base is empty it creates a store there. If Open fails it
// closes the base.
func Open(o Options) (*Backend, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	b := &Backend{
		options: o, base: o.Base, views: newViews(), failed: make(chan struct{}),
		partitions: partitionSet{}, active: newLayer(), stage: &stage{}, fresh: map[uint64]Space{}, nextSpace: 1,
	}
	b.SingleWrites = b.NewBatch
	if err := errors.Join(b.load(), b.checkSyncCount()); err != nil {
		return nil, errors.Join(err, o.Base.Close())
	}
	return b, nil
}

func (b *Backend) checkSyncCount() error {
	at, err := synccount.Read(b.options.FS, b.options.Dir)
	if err != nil {
		return err
	}
	return synccount.Check(b.options.FS, b.options.Dir, at, b.generation)
}

// fail makes every later write and Sync fail with err, because it is not known what the base holds.
func (b *Backend) fail(err error) {
	b.failing.Do(func() {
		b.options.Logger.Error("state store has failed", "error", err)
		b.failure = fmt.Errorf("state store has failed: %w", err)
		close(b.failed)
	})
}

// found returns err, the error of a read. If err reports damage, all later writes fail.
func (b *Backend) found(err error) error {
	if errors.Is(err, storage.ErrDamaged) {
		b.fail(err)
	}
	return err
}

// usable returns an error if the store cannot be written. The caller holds mu.
func (b *Backend) usable() error {
	if b.closed {
		return storage.ErrClosed
	}
	return b.broken()
}

func (b *Backend) broken() error {
	select {
	case <-b.failed:
		return b.failure
	default:
		return nil
	}
}

// isNew reports whether s is new, so that the base may have no record of it yet.
func (b *Backend) isNew(s Space) bool {
	b.mu.RLock()
	defer b.mu.RUnlock()
	_, fresh := b.fresh[s.ID]
	return fresh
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
	_, ok := b.partitions.Get(p)
	return ok, nil
}

// Partitions implements storage.Backend.
func (b *Backend) Partitions() ([]storage.PartitionName, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.closed {
		return nil, storage.ErrClosed
	}
	return b.partitions.Keys(), nil
}

// Check implements storage.Checker: it reads the chain of records of every partition from head to
// end.
func (b *Backend) Check(ctx context.Context) error {
	names, err := b.Partitions()
	if err != nil {
		return err
	}
	var damaged []error
	for _, p := range names {
		for _, err := range b.Scan(p, storage.Range{}) {
			if err == nil {
				err = ctx.Err()
			}
			if errors.Is(err, storage.ErrDamaged) {
				damaged = append(damaged, err)
			} else if err != nil {
				return err
			}
		}
	}
	return errors.Join(damaged...)
}

// closeWait is how long Close waits for open scans and snapshots.
const closeWait = 5 * time.Second

// Close implements storage.Backend. Writes since the last Sync may be lost. Close waits up to five
// seconds for open scans and snapshots. If one is still open then, Close returns an error and
// leaves the base open.
func (b *Backend) Close() error {
	if !b.shut() {
		return nil
	}
	b.work.Wait()
	b.flushing.Lock()
	defer b.flushing.Unlock()
	patience := time.NewTimer(closeWait)
	defer patience.Stop()
	select {
	case <-b.views.drain():
	case <-patience.C:
		return errors.New("close state store: it is still being read")
	}
	if err := b.base.Close(); err != nil {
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
	return true
}
