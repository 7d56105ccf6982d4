package log

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// replica is one node's copy of a group: the Fold's state and the segments, driven entry by entry.
// It knows nothing of Raft beyond indices. apply, prepare and restore are called by one goroutine
// at a time.
type replica struct {
	group    GroupID
	store    *store
	fold     Fold
	progress *progressFile
	failure  *failure
	metrics  *metrics
	clock    clock.Clock
	wrote    func(bytes int64) // told what goes to segments; nil: nobody

	// changing is held while entries are applied, a replica is installed or segments are trimmed.
	changing sync.Mutex
	trimmed  trimmed

	checkpoint Checkpoint                 // of the last apply
	latest     atomic.Pointer[Checkpoint] // checkpoint for other goroutines; never behind the state
	applying   atomic.Uint64              // the last index handed to apply
	appender   *appender
	spooler    *spooler
	entry      entry
	ends       map[Partition]Offset
	drops      *dropQueue
	prefixes   *prefixQueue
	restored   atomic.Uint64 // snapshots installed

	// the index that a snapshot has to bring, because a restart has interrupted its installation;
	// 0: none
	required atomic.Uint64

	gaps atomic.Pointer[[]Gap]

	syncing sync.Mutex // guards synced; held across Fold.Sync
	synced  uint64     // an index that the state has durably

	backlog      entryStats   // entries that a restart would apply again
	logged       entryStats   // entries in the Raft log after its last snapshot
	snapshotting atomic.Bool  // a snapshot request is in progress
	busy         atomic.Bool  // entries are being applied
	idleSince    atomic.Int64 // when the last apply ended, in Unix microseconds
}

// entryStats counts applied entries, their changes and their bytes.
type entryStats struct {
	entries atomic.Uint64
	changes atomic.Uint64
	bytes   atomic.Int64
}

func (t *entryStats) add(entries int, changes uint64, bytes int) {
	t.entries.Add(uint64(entries))
	t.changes.Add(changes)
	t.bytes.Add(int64(bytes))
}

func (t *entryStats) clear() {
	t.entries.Store(0)
	t.changes.Store(0)
	t.bytes.Store(0)
}

// committed is one Raft entry as it comes from the group.
type committed struct {
	index Index
	data  []byte
}

// openReplica opens the Fold, and the store at what the Fold says. It compares both with the
// progress file.
func openReplica(group GroupID, s *store, fold Fold, fl *progressFile, f *failure, m *metrics, ck clock.Clock) (*replica, error) {
	r := &replica{group: group, store: s, fold: fold, progress: fl, failure: f, metrics: m, clock: ck, ends: make(map[Partition]Offset)}
	c, err := fold.Open(r.beforeDurable)
	if err != nil {
		return nil, fmt.Errorf("open state: %w", err)
	}
	if err := r.compare(c); err != nil {
		return nil, errors.Join(err, fold.Close())
	}
	r.setCheckpoint(c)
	r.synced = uint64(c.Index)
	r.applying.Store(uint64(c.Index))
	s.applied.Store(uint64(c.Index))
	r.appender = newAppender(s)
	spools := s.fs.PathJoin(s.fs.PathDir(s.dir), spoolsDir)
	r.spooler = &spooler{fs: s.fs, dir: spools, limits: spoolLimitsOf(s.segmentBytes), packed: fold.Packed, failure: f, metrics: m}
	r.drops = newDropQueue(s)
	r.prefixes = newPrefixQueue(s, r.drops, m)
	if err := errors.Join(r.drops.load(), r.loadGaps(), r.spooler.open(), r.loadTrimmed()); err != nil {
		return nil, errors.Join(err, fold.Close())
	}
	return r, nil
}

// compare refuses a state that is older than the progress file says, unless a restart has
// interrupted the installation of a snapshot. Raft still has that snapshot then, and installs it
// before anything is applied.
func (r *replica) compare(c Checkpoint) error {
	least := r.progress.state.checkpoint
	if c.Index >= least {
		return r.store.endInstall()
	}
	installing, err := r.store.installing()
	if err != nil {
		return err
	}
	if !installing {
		return fmt.Errorf("the state is at index %d although index %d was durable: the state directory "+
			"went back in time or was lost; %s", c.Index, least, lostFileAdvice)
	}
	r.required.Store(uint64(least))
	return nil
}

var errIncomplete = errors.New("the data are incomplete: the node stopped while it was installing a snapshot from its peers, and goes on with that when it is started")

// checkInstalled returns an error if the installation of a snapshot was interrupted: segments and
// state may not belong together then, and only Raft can tell.
func (s *store) checkInstalled() error {
	installing, err := s.installing()
	if err == nil && installing {
		err = errIncomplete
	}
	return err
}

// checkComplete returns an error while the state lacks what a snapshot has yet to bring.
func (r *replica) checkComplete() error {
	if index := r.required.Load(); index > 0 {
		return fmt.Errorf("%w, and it had index %d before", errIncomplete, index)
	}
	return nil
}

// beforeDurable makes the segments durable that the Fold's state speaks of.
func (r *replica) beforeDurable() error {
	if err := r.failure.err(); err != nil {
		return err
	}
	if err := r.store.sync(); err != nil {
		r.metrics.syncErrors.Inc()
		r.failure.fail(err)
		return err
	}
	return nil
}

// apply folds entries, in order, and returns a result for each that splitResults takes apart. After
// an error nothing more may be applied; nothing of these entries is visible to readers then.
func (r *replica) apply(entries []committed) ([][]byte, error) {
	if err := r.failure.err(); err != nil {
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
		r.failure.fail(err)
		return nil, err
	}
	return results, nil
}

// applies reports whether entries are being applied, or were lately.
func (r *replica) applies(lately time.Duration) bool {
	return r.busy.Load() || clock.Micros(r.clock)-r.idleSince.Load() < lately.Microseconds()
}

func (r *replica) foldAll(entries []committed) ([][]byte, error) {
	if err := r.checkComplete(); err != nil {
		return nil, err
	}
	step := r.fold.Begin()
	results := make([][]byte, 0, len(entries))
	c, size := r.checkpoint, 0
	for _, e := range entries {
		if len(results) > 0 && endsHere(step) {
			break
		}
		if e.index <= c.Index {
			return nil, fmt.Errorf("apply index %d: index %d was applied before", e.index, c.Index)
		}
		r.applying.Store(uint64(e.index))
		whole, err := r.spooler.resolve(e)
		if err != nil {
			return nil, fmt.Errorf("read index %d: %w", e.index, err)
		}
		result, err := r.applyEntry(step, e.index, whole, &c)
		if err != nil {
			return nil, fmt.Errorf("apply index %d: %w", e.index, err)
		}
		results = append(results, result)
		size += len(whole.entry)
	}
	if err := r.commit(step, c, len(results), size); err != nil || len(results) == len(entries) {
		return results, err
	}
	rest, err := r.foldAll(entries[len(results):])
	return append(results, rest...), err
}

// applyEntry folds the batches of e, and advances c past it.
func (r *replica) applyEntry(step Step, index Index, e spooled, c *Checkpoint) ([]byte, error) {
	if err := decodeEntry(e.entry, &r.entry); err != nil {
		return nil, err
	}
	*c = c.after(index, &r.entry)
	r.appender.begin(index, c.Timestamp, e.places)
	var results []byte
	for i, batch := range r.entry.batches {
		result, err := step.Apply(c.meta(r.group, i), batch, r.appender)
		// A failed append returns offset 0, which makes the Fold fail with a less useful error.
		if err := cmp.Or(r.appender.err, err); err != nil {
			return nil, fmt.Errorf("batch %d: %w", i, err)
		}
		results = appendBytes(results, result)
	}
	r.appender.finishEntry()
	return results, nil
}

// commit writes the segments, then the state, then lets everybody see.
func (r *replica) commit(step Step, c Checkpoint, entries, size int) error {
	clear(r.ends)
	written, err := r.appender.write(r.ends)
	if err != nil {
		return err
	}
	r.setCheckpoint(c)
	if err := step.Commit(c, r.ends); err != nil {
		return fmt.Errorf("commit state: %w", err)
	}
	changes := r.appender.changes
	r.logged.add(entries, changes, size)
	r.prefixes.add(r.appender.publish())
	r.store.applied.Store(uint64(c.Index))
	r.backlog.add(entries, changes, size) // after the index; see sync
	r.appender.wake()
	r.store.moved.broadcast()
	r.metrics.written.Add(float64(written))
	if r.wrote != nil {
		r.wrote(int64(written))
	}
	return r.progress.setApplied(c.Index)
}

func (r *replica) setCheckpoint(c Checkpoint) {
	r.checkpoint = c
	r.latest.Store(&c)
}

// sync returns when everything applied is durable. It may run beside apply.
func (r *replica) sync() error {
	if err := r.failure.err(); err != nil {
		return err
	}
	r.backlog.clear() // first, so that an entry after c stays in the backlog and gets a checkpoint
	c := Index(r.store.applied.Load())
	if err := r.syncState(); err != nil {
		return err
	}
	if err := r.progress.setCheckpoint(c); err != nil {
		r.metrics.syncErrors.Inc()
		r.failure.fail(err)
		return err
	}
	return r.drops.run(c, newRemovalBudget(r.clock, removalTime))
}

// syncState makes the state durable, and the segments before it, if anything was applied since it
// last did. It may run beside apply.
func (r *replica) syncState() error {
	r.syncing.Lock()
	defer r.syncing.Unlock()
	c := r.store.applied.Load()
	if c == r.synced {
		return nil
	}
	if err := r.fold.Sync(); err != nil {
		err = fmt.Errorf("sync state: %w", err)
		r.metrics.syncErrors.Inc()
		r.failure.fail(err)
		return err
	}
	r.synced = c
	return nil
}

// splitResults returns the results of an entry's count batches.
func splitResults(data []byte, count int) ([][]byte, error) {
	return decodeList(data, count, make([][]byte, 0, count))
}

// failure is the first error after which nothing more may be acknowledged.
type failure struct {
	once sync.Once
	done chan struct{}
	why  error
	tell func(error)
}

func newFailure(tell func(error)) *failure {
	return &failure{done: make(chan struct{}), tell: tell}
}

func (f *failure) fail(err error) {
	f.once.Do(func() {
		f.why = err
		close(f.done)
		f.tell(err)
	})
}

func (f *failure) err() error {
	select {
	case <-f.done:
		return f.why
	default:
		return nil
	}
}
