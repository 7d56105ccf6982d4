package lock

import (
	"cmp"
	"context"
	"hash/maphash"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

// table holds the granted and the requested locks.
type table struct {
	mu      sync.Mutex
	locks   map[mutation.Address]*entry
	holders map[int64]*holder // nil after close
	large   []*holder         // those with compact locks
	seed    maphash.Seed

	serial   int64         // of the latest wait
	spanning chan struct{} // receives a value when a request with Spans begins to wait
}

// holder is the leader's record of an owner.
type holder struct {
	Identity
	grants  []*grant // by mark
	compact *lockSet // nil before its first opCompact
	tables  map[log.TableID]bool
	waiting *grant
	admin   bool // see WithPriority
	client  Client

	unlocked int     // the mark of the last opUnlock; a request with a lower one was abandoned
	behind   *holder // the holder of the same session whose waits block this one
	partner  int64   // the owner that the waits of this one block, or 0
	isLarge  bool    // it has compact locks at some server

	awaited map[*holder]bool // of opAwait: its only blockers; it blocks nobody
}

// entry is the lock of one address.
type entry struct{ granted, queue []*grant }

// grant is a lock that a holder has or waits for.
type grant struct {
	Claim
	holder  *holder
	mark    int
	*queued // nil unless it has had to wait
}

type queued struct {
	since  time.Time
	done   chan error // receives the end of the wait
	yields bool
	serial int64
	spans  bool // see Request.Spans
	urgent bool // it delays an administrator who has waited at another server for adminWait
}

func newTable() *table {
	return &table{locks: map[mutation.Address]*entry{}, holders: map[int64]*holder{}, seed: maphash.MakeSeed(), spanning: make(chan struct{}, 1)}
}

func (g *grant) conflicts(other *grant) bool {
	if g.holder.awaited != nil || other.holder.awaited != nil {
		return g.holder.awaited[other.holder]
	}
	return g.holder != other.holder && g.excludes(other.Mode) && (g.holder.Kind != Write || other.holder.Kind != Write)
}

// blockers yields what g must wait for. A holder that strengthens its lock bypasses the queue.
func (e *entry) blockers(g *grant) iter.Seq[*grant] {
	return func(yield func(*grant) bool) {
		holds := false
		for _, other := range e.granted {
			if holds = holds || other.holder == g.holder; g.conflicts(other) && !yield(other) {
				return
			}
		}
		for _, other := range e.queue {
			if holds || other == g || g.conflicts(other) && !yield(other) {
				return
			}
		}
	}
}

func (e *entry) firstBlocker(g *grant) *grant {
	for other := range e.blockers(g) {
		return other
	}
	return nil
}

func (e *entry) add(g *grant) {
	e.granted, g.holder.grants = append(e.granted, g), append(g.holder.grants, g)
}

// endWait removes g from the queue, and grants it if err is nil.
func (e *entry) endWait(g *grant, err error) {
	e.queue, g.holder.waiting = without(e.queue, g), nil
	if err == nil {
		e.add(g)
	}
	g.done <- err
}

func without(all []*grant, g *grant) []*grant {
	return slices.DeleteFunc(all, func(other *grant) bool { return other == g })
}

// holderOf finds or creates the holder of a request. The caller holds mu.
func (t *table) holderOf(r *Request) (*holder, error) {
	h := t.holders[r.Owner.ID]
	switch {
	case t.holders == nil:
		return nil, errNotLeader
	case h == nil && r.Known:
		return nil, ErrLost
	case h == nil:
		h = &holder{Identity: r.Owner, tables: map[log.TableID]bool{}}
		t.holders[h.ID] = h
	case r.Mark < h.unlocked:
		return nil, errNotLeader
	}
	h.admin, h.client = h.admin || r.Admin, cmp.Or(r.Client, h.client)
	h.partner, h.isLarge = cmp.Or(r.Partner, h.partner), r.Large
	if other := t.holders[r.Partner]; other != nil && other != h {
		other.behind = h
	}
	return h, nil
}

// acquire takes the claims of r in order. For opTry, it returns the indexes of the busy ones.
func (t *table) acquire(ctx context.Context, r *Request) (busy []int, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h, err := t.holderOf(r)
	for i := 0; err == nil && i < len(r.Claims); i++ {
		g := &grant{Claim: r.Claims[i], holder: h, mark: r.Mark}
		if g.Partition.ID != advisoryPartition {
			h.tables[g.Partition.Table] = true
		}
		if r.Op == opAwait {
			h.awaited = t.writersOf(g.Partition.Table)
		}
		hidden := t.compactBlockers(g)
		if hidden != nil && r.Op == opTry {
			busy = append(busy, i)
			continue
		}
		e := t.locks[g.Address]
		if e == nil {
			e = new(entry)
			t.locks[g.Address] = e
		}
		for _, other := range hidden {
			e.reveal(other)
		}
		switch {
		case e.firstBlocker(g) == nil:
			e.add(g)
		case r.Op == opTry:
			busy = append(busy, i)
		default:
			err = t.wait(ctx, e, g, r)
		}
	}
	return busy, err
}

// conflicting returns the owners that have a lock which conflicts with a claim of r.
func (t *table) conflicting(r *Request) []Identity {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := cmp.Or(t.holders[r.Owner.ID], &holder{Identity: r.Owner})
	found := map[*holder]bool{}
	for _, c := range r.Claims {
		g := &grant{Claim: c, holder: h}
		others := t.compactBlockers(g)
		if e := t.locks[c.Address]; e != nil {
			others = append(others, e.granted...)
		}
		for _, other := range others {
			if g.conflicts(other) {
				found[other.holder] = true
			}
		}
		if r.Op == opAwait {
			maps.Copy(found, t.writersOf(c.Partition.Table))
		}
	}
	var owners []Identity
	for other := range found {
		owners = append(owners, other.Identity)
	}
	return owners
}

// wait queues g, and releases mu until the wait ends.
func (t *table) wait(ctx context.Context, e *entry, g *grant, r *Request) error {
	h := g.holder
	t.cancel(h, errNotLeader) // the owner has abandoned an earlier request
	if t.locks[g.Address] = e; e.firstBlocker(g) == nil {
		e.add(g)
		return nil
	}
	t.serial++
	g.queued = &queued{since: now(), done: make(chan error, 1), yields: r.Yields, serial: t.serial, spans: r.Spans}
	if r.Spans && len(t.spanning) == 0 {
		t.spanning <- struct{}{}
	}
	e.queue, h.waiting = append(e.queue, g), g
	ifWaiting := func(f func()) func() {
		return func() {
			t.mu.Lock()
			defer t.mu.Unlock()
			if h.waiting == g {
				f()
			}
		}
	}
	defer time.AfterFunc(deadlockDelay, ifWaiting(func() { t.resolveDeadlocks(h) })).Stop()
	defer context.AfterFunc(ctx, ifWaiting(func() { t.cancel(h, ctx.Err()) }))()
	if r.Timeout > 0 {
		defer time.AfterFunc(r.Timeout, ifWaiting(func() { t.cancel(h, errTimeout) })).Stop()
	}
	t.mu.Unlock()
	err := <-g.done
	if t.mu.Lock(); t.holders[h.ID] != h {
		return cmp.Or[error](err, errNotLeader)
	}
	return err
}

// cancel ends the wait of h, if it has one. The caller holds mu.
func (t *table) cancel(h *holder, err error) {
	if g := h.waiting; g != nil {
		t.locks[g.Address].endWait(g, err)
		t.advance(g.Address)
	}
}

// advance grants the requests for an address that are no longer blocked. The caller holds mu.
func (t *table) advance(at mutation.Address) {
	e := t.locks[at]
	for i := 0; i < len(e.queue); {
		if g := e.queue[i]; e.firstBlocker(g) == nil {
			e.endWait(g, nil)
		} else {
			i++
		}
	}
	if len(e.granted) == 0 {
		delete(t.locks, at)
	}
}

// release releases an owner's locks from a mark on. Mark 0 also removes the owner.
func (t *table) release(id int64, mark int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.holders[id]
	if h == nil {
		return
	}
	t.cancel(h, errNotLeader)
	for n := len(h.grants) - 1; n >= 0 && h.grants[n].mark >= mark; n-- {
		g, e := h.grants[n], t.locks[h.grants[n].Address]
		h.grants, e.granted = slices.Delete(h.grants, n, n+1), without(e.granted, g)
		t.advance(g.Address)
	}
	if mark == 0 {
		delete(t.holders, id)
		t.large = slices.DeleteFunc(t.large, func(other *holder) bool { return other == h })
	} else if h.compact != nil {
		h.compact.release(mark)
	}
}

// unlock releases the claims of r, and ends its owner's wait.
func (t *table) unlock(r *Request) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	h, err := t.holderOf(r)
	if err != nil {
		return err
	}
	if h.unlocked = r.Mark; h.waiting != nil && h.waiting.mark < r.Mark {
		t.cancel(h, errNotLeader)
	}
	released := map[Claim]bool{}
	for _, c := range r.Claims {
		released[c] = true
	}
	ends := func(g *grant) bool { return g.holder == h && g.mark < r.Mark && released[g.Claim] }
	h.grants = slices.DeleteFunc(h.grants, ends)
	for _, c := range r.Claims {
		if e := t.locks[c.Address]; e != nil {
			e.granted = slices.DeleteFunc(e.granted, ends)
			t.advance(c.Address)
		}
	}
	return nil
}

// close ends all waits and refuses further requests.
func (t *table) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range t.holders {
		if g := h.waiting; g != nil {
			t.locks[g.Address].endWait(g, errNotLeader)
		}
	}
	t.locks, t.holders, t.large = nil, nil, nil
}

// each calls f for every holder, with mu held.
func (t *table) each(f func(*holder)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range t.holders {
		f(h)
	}
}

func (t *table) has(id int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.holders[id] != nil
}

// waits returns the waiting owners, each with its first blocker. It omits the keys.
func (t *table) waits() (all []Wait) {
	t.each(func(h *holder) {
		if g := h.waiting; g != nil {
			w := Wait{Waiter: h.Identity, Claim: g.Claim, Since: g.since}
			if blocker := t.locks[g.Address].firstBlocker(g); blocker != nil {
				w.Blocker = blocker.holder.Identity
			}
			w.Claim.Key = ""
			all = append(all, w)
		}
	})
	return all
}
