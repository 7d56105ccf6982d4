// Package replica applies the committed entries of one Raft group to a Fold and its segments, and
// installs snapshots. It owns the order of syncs: the segments, then the state, then the progress
// file. After the first storage error it applies nothing more.
package replica

import (
	"cmp"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/internal/entry"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/metrics"
	"kalamlog.dev/kalam/log/internal/segment"
	"kalamlog.dev/kalam/log/internal/spool"
	"kalamlog.dev/kalam/log/internal/types"
)

// Replica is one node's copy of a group: the Fold's state and the segments, driven entry by entry.
// It knows nothing of Raft beyond indices. Apply, NewView and Install are called by one goroutine
// at a time.
type Replica struct {
	Store   *segment.Store
	Cleaner *segment.Cleaner
	Spooler *spool.Spooler
	Backlog Stats // entries that a restart would apply again
	Logged  Stats // entries in the Raft log after its last snapshot

	group    types.GroupID
	fs       vfs.FS
	dir      string // of the segments
	fold     types.Fold
	progress *progressFile
	failure  *Failure
	metrics  *metrics.Metrics
	clock    clock.Clock
	wrote    func(bytes int64)

	// changing is held while entries are applied, a replica is installed or segments are trimmed.
	changing sync.Mutex
	trimmed  trimmed

	checkpoint types.Checkpoint                 // of the last apply
	latest     atomic.Pointer[types.Checkpoint] // checkpoint for other goroutines; never older than the state
	applying   atomic.Uint64                    // the last index handed to apply
	appender   *segment.Appender
	entry      entry.Entry
	ends       map[types.Partition]types.Offset

	// the index that a snapshot has to bring, because a restart has interrupted its installation;
	// 0: none
	required atomic.Uint64

	gaps atomic.Pointer[[]types.Gap]

	syncing sync.Mutex  // guards synced; held across Fold.Sync
	synced  types.Index // an index that the state has durably

	busy      atomic.Bool  // entries are being applied
	idleSince atomic.Int64 // when the last apply ended, in Unix microseconds
}

// Stats counts applied entries, their changes and their bytes.
type Stats struct {
	Entries atomic.Uint64
	Changes atomic.Uint64
	Bytes   atomic.Int64
}

// Add counts applied entries.
func (t *Stats) Add(entries int, changes uint64, bytes int) {
	t.Entries.Add(uint64(entries))
	t.Changes.Add(changes)
	t.Bytes.Add(int64(bytes))
}

// Clear sets all counts to zero.
func (t *Stats) Clear() {
	t.Entries.Store(0)
	t.Changes.Store(0)
	t.Bytes.Store(0)
}

// beforeDurable makes the segments durable that the Fold's state refers to.
func (r *Replica) beforeDurable() error {
	if err := r.failure.Err(); err != nil {
		return err
	}
	if err := r.Store.Sync(); err != nil {
		return r.failSync(err)
	}
	return nil
}

// Apply folds entries, in order, and returns a result for each that entry.SplitResults takes apart. After
// an error nothing more may be applied; nothing of these entries is visible to readers then.
func (r *Replica) Apply(entries []entry.Committed) ([][]byte, error) {
	if err := r.failure.Err(); err != nil {
		return nil, err
	}
	r.changing.Lock()
	defer r.changing.Unlock()
	r.busy.Store(true)
	defer func() {
		r.idleSince.Store(clock.Micros(r.clock))
		r.busy.Store(false)
	}()
	results, err := r.foldAll(entries)
	if err != nil {
		r.failure.Fail(err)
		return nil, err
	}
	return results, nil
}

// Checkpoint describes the last applied entry. It is never older than the Fold's state.
func (r *Replica) Checkpoint() types.Checkpoint { return *r.latest.Load() }

// Durable returns the index of the last durable checkpoint.
func (r *Replica) Durable() types.Index { return r.progress.load().checkpoint }

// MinIndex returns an index that the Raft log must have reached.
func (r *Replica) MinIndex() types.Index {
	p := r.progress.load()
	return max(p.applied, p.checkpoint)
}

// Gaps returns the ranges of indexes that restores have skipped.
func (r *Replica) Gaps() []types.Gap { return *r.gaps.Load() }

// Applying returns the index of the entry that is being applied, or else of the last one.
func (r *Replica) Applying() types.Index { return types.Index(r.applying.Load()) }

// Busy reports whether entries are being applied.
func (r *Replica) Busy() bool { return r.busy.Load() }

// Applies reports whether entries are being applied, or were lately.
func (r *Replica) Applies(lately time.Duration) bool {
	return r.busy.Load() || clock.Micros(r.clock)-r.idleSince.Load() < lately.Microseconds()
}

func (r *Replica) foldAll(entries []entry.Committed) ([][]byte, error) {
	if err := r.CheckComplete(); err != nil {
		return nil, err
	}
	step := r.fold.Begin()
	results := make([][]byte, 0, len(entries))
	c, size := r.checkpoint, 0
	for _, e := range entries {
		if split, ok := step.(types.SplitStep); ok && len(results) > 0 && split.EndsHere() {
			break
		}
		if e.Index <= c.Index {
			return nil, fmt.Errorf("apply index %d: index %d was applied before", e.Index, c.Index)
		}
		r.applying.Store(uint64(e.Index))
		whole, err := r.Spooler.Resolve(e)
		if err != nil {
			return nil, fmt.Errorf("read index %d: %w", e.Index, err)
		}
		result, err := r.applyEntry(step, e.Index, whole, &c)
		if err != nil {
			return nil, fmt.Errorf("apply index %d: %w", e.Index, err)
		}
		results = append(results, result)
		size += len(whole.Entry)
	}
	if err := r.commit(step, c, len(results), size); err != nil || len(results) == len(entries) {
		return results, err
	}
	rest, err := r.foldAll(entries[len(results):])
	return append(results, rest...), err
}

// applyEntry folds the batches of e, and advances c past it.
func (r *Replica) applyEntry(step types.Step, index types.Index, e spool.Spooled, c *types.Checkpoint) ([]byte, error) {
	if err := entry.Decode(e.Entry, &r.entry); err != nil {
		return nil, err
	}
	*c = advance(*c, index, &r.entry)
	r.appender.Begin(index, c.Timestamp, e.Places)
	var results []byte
	for i, batch := range r.entry.Batches {
		result, err := step.Apply(metaOf(*c, r.group, i), batch, r.appender)
		// A failed append returns offset 0, which makes the Fold fail with a less useful error.
		if err := cmp.Or(r.appender.Err(), err); err != nil {
			return nil, fmt.Errorf("batch %d: %w", i, err)
		}
		results = entry.AppendBytes(results, result)
	}
	r.appender.FinishEntry()
	return results, nil
}

// commit writes the segments, then the state, then lets everybody see.
func (r *Replica) commit(step types.Step, c types.Checkpoint, entries, size int) error {
	clear(r.ends)
	written, err := r.appender.Write(r.ends)
	if err != nil {
		return err
	}
	r.setCheckpoint(c)
	if err := step.Commit(c, r.ends); err != nil {
		return fmt.Errorf("commit state: %w", err)
	}
	changes := r.appender.Changes()
	r.Logged.Add(entries, changes, size)
	r.appender.Publish(r.Cleaner)
	r.Store.SetApplied(c.Index)
	r.Backlog.Add(entries, changes, size) // after the index; see sync
	r.appender.Wake()
	r.metrics.Written.Add(float64(written))
	r.wrote(int64(written))
	return r.progress.setApplied(c.Index)
}

func (r *Replica) setCheckpoint(c types.Checkpoint) {
	r.checkpoint = c
	r.latest.Store(&c)
}

// Sync returns when everything applied is durable. It may run concurrently with Apply.
func (r *Replica) Sync() error {
	if err := r.failure.Err(); err != nil {
		return err
	}
	r.Backlog.Clear() // first, so that an entry after c stays in the backlog and gets a checkpoint
	c := r.Store.Applied()
	if err := r.syncState(); err != nil {
		return err
	}
	if err := r.progress.setCheckpoint(c); err != nil {
		return r.failSync(err)
	}
	return r.Cleaner.RemoveDropped(c, fileio.NewRemovalBudget(r.clock, fileio.RemovalTime))
}

// syncState makes the state durable, and the segments before it, if anything was applied since it
// last did. It may run concurrently with Apply.
func (r *Replica) syncState() error {
	r.syncing.Lock()
	defer r.syncing.Unlock()
	c := r.Store.Applied()
	if c == r.synced {
		return nil
	}
	if err := r.fold.Sync(); err != nil {
		return r.failSync(fmt.Errorf("sync state: %w", err))
	}
	r.synced = c
	return nil
}

// failSync stops the node after a failed sync, and returns err.
func (r *Replica) failSync(err error) error {
	r.metrics.SyncErrors.Inc()
	r.failure.Fail(err)
	return err
}

// Failure is the first error after which nothing more may be acknowledged.
type Failure struct {
	once sync.Once
	done chan struct{}
	why  error
	tell func(error)
}

// NewFailure returns a Failure that calls tell with the first error.
func NewFailure(tell func(error)) *Failure {
	return &Failure{done: make(chan struct{}), tell: tell}
}

// Fail records err, unless there was an earlier failure.
func (f *Failure) Fail(err error) {
	f.once.Do(func() {
		f.why = err
		close(f.done)
		f.tell(err)
	})
}

// Done returns a channel that the first failure closes.
func (f *Failure) Done() <-chan struct{} { return f.done }

// Err returns the first failure, or nil.
func (f *Failure) Err() error {
	select {
	case <-f.done:
		return f.why
	default:
		return nil
	}
}

// advance returns the checkpoint that follows c once e is applied at index.
func advance(c types.Checkpoint, index types.Index, e *entry.Entry) types.Checkpoint {
	c.Index = index
	if e.Reset && e.Timestamp < c.Timestamp-types.MinTimeReset.Microseconds() {
		c.Timestamp, c.Resets = e.Timestamp, c.Resets.With(index, e.Timestamp)
	}
	c.Timestamp = max(c.Timestamp, e.Timestamp)
	return c
}

// metaOf describes a batch of the entry at which c stands.
func metaOf(c types.Checkpoint, group types.GroupID, batch int) types.EntryMeta {
	return types.EntryMeta{Group: group, Index: c.Index, Batch: batch, Timestamp: c.Timestamp, Resets: c.Resets}
}
