package callers

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidwall/btree"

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

	wake     chan struct{} // there may be something to tell; capacity 1
	stop     context.CancelFunc
	running  sync.WaitGroup
	revision atomic.Uint64 // of the rights with which the callers were last looked at
	callers  atomic.Uint64 // the last Caller.number

	mu       sync.Mutex // may be locked while that of a Caller is held
	watched  map[*Caller]placement
	byUser   *btree.BTreeG[indexed[string]]
	byExpiry *btree.BTreeG[indexed[int64]]
}

// placement is the keys of a caller in the indexes.
type placement struct {
	users []string
	until int64
}

// indexed is an entry of an index of callers.
type indexed[K cmp.Ordered] struct {
	key    K
	number uint64
	caller *Caller
}

func newIndex[K cmp.Ordered]() *btree.BTreeG[indexed[K]] {
	less := func(a, b indexed[K]) bool { return a.key < b.key || a.key == b.key && a.number < b.number }
	return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
}

// clockInterval is how often the clock is read while somebody's credentials expire.
const clockInterval = 250 * time.Millisecond

// New returns a Watcher over the users of a server. Close stops it.
func New(m *materializer.Materializer, c clock.Clock) *Watcher {
	w := &Watcher{state: m, clock: c, wake: make(chan struct{}, 1), watched: make(map[*Caller]placement)}
	w.byUser, w.byExpiry = newIndex[string](), newIndex[int64]()
	w.revision.Store(uint64(m.Catalog().Rights().Revision()))
	ctx, stop := context.WithCancel(context.Background())
	w.stop = stop
	m.OnCatalogChange(func(c *catalog.Catalog) {
		if uint64(c.Rights().Revision()) != w.revision.Load() {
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
	k := &Caller{watcher: w, now: &c, number: w.callers.Add(1)}
	w.mu.Lock()
	w.watched[k] = placement{}
	w.mu.Unlock()
	k.look(clock.Micros(w.clock))
	return k
}

// place records on which users a caller depends, and when it expires; 0 is never.
func (w *Watcher) place(k *Caller, users []string, until int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	old, watched := w.watched[k]
	if !watched || slices.Equal(old.users, users) && old.until == until {
		return
	}
	w.unlinkLocked(k, old)
	w.watched[k] = placement{users, until}
	for _, user := range users {
		w.byUser.Set(indexed[string]{user, k.number, k})
	}
	if until != 0 {
		if w.byExpiry.Set(indexed[int64]{until, k.number, k}); w.byExpiry.Len() == 1 {
			w.rouse()
		}
	}
}

func (w *Watcher) unlinkLocked(k *Caller, p placement) {
	for _, user := range p.users {
		w.byUser.Delete(indexed[string]{key: user, number: k.number})
	}
	w.byExpiry.Delete(indexed[int64]{key: p.until, number: k.number})
}

func (w *Watcher) remove(k *Caller) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unlinkLocked(k, w.watched[k])
	delete(w.watched, k)
}

// concerned returns the callers whose rights may have changed after a revision, or that have expired. It
// also reports whether any credentials expire.
func (w *Watcher) concerned(r *rights.Rights, after rights.Revision, now int64) (found []*Caller, expiring bool) {
	users, personal := r.ChangedUsers(after)
	w.mu.Lock()
	defer w.mu.Unlock()
	if !personal {
		return slices.Collect(maps.Keys(w.watched)), w.byExpiry.Len() > 0
	}
	slices.Sort(users)
	for _, user := range slices.Compact(users) {
		w.byUser.Ascend(indexed[string]{key: user}, func(e indexed[string]) bool {
			if e.key == user {
				found = append(found, e.caller)
			}
			return e.key == user
		})
	}
	w.byExpiry.Scan(func(e indexed[int64]) bool {
		if e.key <= now {
			found = append(found, e.caller)
		}
		return e.key <= now
	})
	return found, w.byExpiry.Len() > 0
}

func (w *Watcher) rouse() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// run looks at the callers whose rights have changed or whose credentials have expired.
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
		found, expiring := w.concerned(r, rights.Revision(w.revision.Swap(uint64(r.Revision()))), now)
		for _, k := range found {
			k.look(now)
		}
		if expiring {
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
