package callers

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// Watcher looks after the callers who stay. It is safe for concurrent use.
type Watcher struct {
	state *materializer.Materializer
	clock clock.Clock

	wake    chan struct{} // there may be something to tell; capacity 1
	stop    context.CancelFunc
	running sync.WaitGroup
	rights  atomic.Pointer[rights.Rights] // with which all were looked at last
	due     atomic.Int64                  // when the first of them expires, in microseconds; 0: never

	mu      sync.Mutex // may be locked while that of a Caller is held
	watched map[*Caller]struct{}
}

// clockInterval is how often the clock is read while somebody's credentials expire.
const clockInterval = 250 * time.Millisecond

// New returns a Watcher over the users of a server. Close stops it.
func New(m *materializer.Materializer, c clock.Clock) *Watcher {
	w := &Watcher{state: m, clock: c, wake: make(chan struct{}, 1), watched: make(map[*Caller]struct{})}
	w.rights.Store(m.Catalog().Rights())
	ctx, stop := context.WithCancel(context.Background())
	w.stop = stop
	m.OnCatalogChange(func(c *catalog.Catalog) {
		if c.Rights() != w.rights.Load() {
			w.rouse()
		}
	})
	w.running.Go(func() { w.run(ctx) })
	return w
}

// Close stops the Watcher. Nobody is told anything any more.
func (w *Watcher) Close() {
	w.stop()
	w.running.Wait()
}

// Watch looks after a caller until its Close. c may be from before the last change of the rights,
// so the returned Caller may have ended already.
func (w *Watcher) Watch(c identity.Caller) *Caller {
	k := &Caller{watcher: w, now: &c}
	w.mu.Lock()
	w.watched[k] = struct{}{}
	w.mu.Unlock()
	k.look(clock.Micros(w.clock), true)
	return k
}

// expect notes that somebody expires at a time; 0 is never.
func (w *Watcher) expect(at int64) {
	for due := w.due.Load(); at != 0 && (due == 0 || at < due); due = w.due.Load() {
		if w.due.CompareAndSwap(due, at) {
			w.rouse()
			return
		}
	}
}

func (w *Watcher) remove(k *Caller) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.watched, k)
}

func (w *Watcher) all() []*Caller {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Keys(w.watched))
}

func (w *Watcher) rouse() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// run looks at all callers when the rights have changed, and when the first of them expires.
func (w *Watcher) run(ctx context.Context) {
	timer := time.NewTimer(clockInterval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		case <-timer.C:
		}
		r, now := w.state.Catalog().Rights(), clock.Micros(w.clock)
		changed := w.rights.Swap(r) != r
		if due := w.due.Load(); changed || due != 0 && due <= now {
			w.due.Store(0) // each caller that is looked at says it again
			for _, k := range w.all() {
				k.look(now, changed)
			}
		}
		if w.due.Load() != 0 {
			timer.Reset(clockInterval)
		}
	}
}

// expiryOf returns when a caller is not signed in any more, in microseconds; 0: never.
func expiryOf(r *rights.Rights, c *identity.Caller) int64 {
	at := c.Login.Expires
	if role := r.Role(c.Name); role != nil && !c.Login.Foreign && role.ValidUntil != 0 && (at == 0 || role.ValidUntil < at) {
		at = role.ValidUntil
	}
	return at
}
