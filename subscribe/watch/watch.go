// Package watch tells for which positions the result of a query remains valid. It compares the changes
// in the log with what the query has read (package readset). Each change is read once for all watches,
// and costs a lookup for each key or index in use.
package watch

import (
	"context"
	"math"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/read/readset"
	"kalamlog.dev/kalam/subscribe/changelog"
)

// Hub holds the watches of a node. It is safe for concurrent use.
type Hub struct {
	log     *changelog.Log
	running sync.WaitGroup

	mu        sync.Mutex
	followers map[*catalog.Table]*follower
	skims     map[passKey][]*Skim // that wait; a key is present while a goroutine serves it
}

// NewHub returns a Hub without watches.
func NewHub(l *changelog.Log) *Hub {
	return &Hub{log: l, followers: map[*catalog.Table]*follower{}, skims: map[passKey][]*Skim{}}
}

// Wait returns when all watches are closed and the Hub no longer reads the log.
func (h *Hub) Wait() { h.running.Wait() }

// Watch follows the reads of one execution. Its methods other than Changed, Continue, Spans and Close are
// safe for concurrent use.
type Watch struct {
	hub       *Hub
	tables    []watched
	wake      func()
	most      int  // see WatchParts
	continued bool // another Watch has taken its targets
}

// watched is one table of a Watch.
type watched struct {
	*follower
	target   *target
	validity *validity
}

// Watch starts to follow reads that were made at a position, which the log must have reached. wake is
// called when IsAffected becomes true, unless it is true from the start. The Watch must be closed.
func (h *Hub) Watch(ctx context.Context, reads []*readset.Read, at log.Position, wake func()) (*Watch, error) {
	return h.WatchParts(ctx, reads, at, 0, wake)
}

// WatchParts is like Watch, but also records which parts of the execution are affected, unless they are more
// than most for one table.
func (h *Hub) WatchParts(ctx context.Context, reads []*readset.Read, at log.Position, most int, wake func()) (*Watch, error) {
	w := &Watch{hub: h, wake: wake, most: most}
	return w, w.addTables(ctx, byTable(reads), at)
}

// addTables adds tables that w does not have. After an error, w is closed.
func (w *Watch) addTables(ctx context.Context, all map[*catalog.Table][]*readset.Read, at log.Position) error {
	for table, reads := range all {
		f, err := w.hub.acquire(table)
		if err != nil {
			w.Close()
			w.tables = nil
			return err
		}
		t := &target{current: &validity{reads: reads, after: at.Part(f.group).Index}, wake: w.wake, most: w.most}
		w.tables = append(w.tables, watched{f, t, f.add(ctx, t, nil)})
	}
	return nil
}

// Affects reports whether a change after from and up to last may affect one of reads.
func (h *Hub) Affects(ctx context.Context, reads []*readset.Read, from, last log.Position) bool {
	for table, reads := range byTable(reads) {
		if g := h.log.TableGroup(table.ID); firstHit(ctx, h.log, reads, from.Part(g).Index, last.Part(g).Index) != 0 {
			return true
		}
	}
	return false
}

func byTable(reads []*readset.Read) map[*catalog.Table][]*readset.Read {
	all := map[*catalog.Table][]*readset.Read{}
	for _, r := range reads {
		if len(r.Spaces) > 0 {
			all[r.Table] = append(all[r.Table], r)
		}
	}
	return all
}

func (h *Hub) acquire(t *catalog.Table) (f *follower, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if f = h.followers[t]; f == nil || f.hasFailed() {
		if f, err = h.follow(t); err != nil {
			return nil, err
		}
		h.followers[t] = f
	}
	f.users++
	return f, nil
}

func (h *Hub) follow(t *catalog.Table) (*follower, error) {
	from, group := h.log.Position(), h.log.TableGroup(t.ID)
	ends, err := h.log.EndsAt(t.ID, t.Partitions, from)
	if err != nil {
		return nil, err
	}
	tail, err := h.log.Tail(t.ID, t.Partitions, from)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	f := &follower{log: h.log, table: t, group: group, stop: stop, index: newIndex(t), read: from.Part(group).Index, ends: ends, advanced: make(chan struct{})}
	h.running.Go(func() { f.run(ctx, tail) })
	return f, nil
}

func (h *Hub) release(f *follower) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f.users--
	if f.users > 0 {
		return
	}
	f.stop()
	if h.followers[f.table] == f {
		delete(h.followers, f.table)
	}
}

// IsAffected reports whether a change is known to affect the reads.
func (w *Watch) IsAffected() bool {
	for _, t := range w.tables {
		if affected, _ := t.state(t.validity, math.MaxInt64); affected {
			return true
		}
	}
	return false
}

// HoldsAt reports whether the reads would have the same outcome at an earlier or later position, which the
// log must have reached. It returns false if ctx ends before that is known.
func (w *Watch) HoldsAt(ctx context.Context, p log.Position) bool {
	for _, t := range w.tables {
		v, last := t.validity, p.Part(t.group).Index
		affected, wait := t.state(v, last)
		for ; wait != nil; affected, wait = t.state(v, last) {
			if !await(ctx, wait) {
				return false
			}
		}
		if affected || last < v.floor || firstHit(ctx, w.hub.log, v.reads, last, v.after) != 0 {
			return false
		}
	}
	return true
}

func await(ctx context.Context, done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-ctx.Done():
		return false
	}
}

// Close must be called once. Afterwards, the reads count as affected by any further change.
func (w *Watch) Close() {
	if w.continued {
		return
	}
	for _, t := range w.tables {
		t.remove(t.target)
		w.hub.release(t.follower)
	}
}
