package job

import (
	"context"
	"sync"
	"time"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// TableLocks serializes the changes of each table's manifest on this node. Without it, all but one
// of concurrent changes would be rejected after their work.
type TableLocks struct {
	mu    sync.Mutex
	locks map[log.TableID]*tableLock
}

type tableLock struct {
	held  chan struct{}
	users int          // the holder and those that wait
	after func() error // the holder calls it before it releases the lock
}

// With calls do while it holds the lock of t. Waiting callers are served in order.
func (l *TableLocks) With(ctx context.Context, t log.TableID, do func() error) error {
	lock := l.use(t, 1)
	defer l.use(t, -1)
	select {
	case lock.held <- struct{}{}:
		defer l.release(lock)
		return do()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Soon calls do under the lock of t without waiting: at once, or when the holder has finished. A
// deferred call may be dropped and its error is ignored, so do must be periodic work.
func (l *TableLocks) Soon(t log.TableID, do func() error) error {
	lock := l.use(t, 1)
	defer l.use(t, -1)
	select {
	case lock.held <- struct{}{}:
		defer l.release(lock)
		return do()
	default:
		l.mu.Lock()
		defer l.mu.Unlock()
		lock.after = do
		return nil
	}
}

func (l *TableLocks) release(lock *tableLock) {
	l.mu.Lock()
	after := lock.after
	lock.after = nil
	l.mu.Unlock()
	if after != nil {
		_ = after()
	}
	<-lock.held
}

// Contended reports whether a job waits for the lock of t.
func (l *TableLocks) Contended(t log.TableID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.locks[t] != nil && l.locks[t].users > 1
}

// use changes the number of users of a lock, which exists while it has any.
func (l *TableLocks) use(t log.TableID, delta int) *tableLock {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.locks == nil {
		l.locks = map[log.TableID]*tableLock{}
	}
	lock := l.locks[t]
	if lock == nil {
		lock = &tableLock{held: make(chan struct{}, 1)}
		l.locks[t] = lock
	}
	if lock.users += delta; lock.users == 0 {
		delete(l.locks, t)
	}
	return lock
}

// Slots limits the running jobs of one kind. Each storage has its own, so that a slow store delays
// only its own tables.
type Slots struct {
	Size      int
	byStorage sync.Map // from the name to a chan struct{}
}

// slotsOf returns the slots of the job. A compaction may read from another storage than it writes
// to, so moves have separate slots.
func (r *Run) slotsOf(s *Slots) chan struct{} {
	// The job itself reports an error.
	name, _ := host.ReadTable(r.node, r.Table, func(v *materializer.View, t *catalog.Table) (string, error) {
		if r.Kind == Flush {
			return t.Options.Storage, nil
		}
		files, err := manifest.Files(v, t.ID)
		for i := range files {
			if from := manifest.StorageOf(v.Catalog(), files[i].Path); from != nil && from.Name != t.Options.Storage {
				return from.Name + "\x00" + t.Options.Storage, nil
			}
		}
		return t.Options.Storage, err
	})
	c, _ := s.byStorage.LoadOrStore(name, make(chan struct{}, s.Size))
	return c.(chan struct{})
}

// LongestRest bounds a pause, however long the work before it took.
const LongestRest = 100 * time.Millisecond

// Pace makes a background job rest as long as it works, which leaves the processors to clients.
type Pace struct {
	run  *Run
	from time.Time // when work began after the last rest
}

// Pace starts to measure the job's work.
func (r *Run) Pace() Pace { return Pace{run: r, from: r.node.Clock.Now()} }

// Pause rests after a piece of work, unless a caller waits for the job.
func (p *Pace) Pause(ctx context.Context) {
	if c := p.run.node.Clock; p.run.job.Background() {
		clock.Sleep(ctx, min(c.Now().Sub(p.from), LongestRest))
		p.from = c.Now()
	}
}
