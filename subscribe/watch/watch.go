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
	"kalamlog.dev/kalam/query/readset"
	"kalamlog.dev/kalam/subscribe/changelog"
)

// Hub holds the watches of a node. It is safe for concurrent use.
type Hub struct {
	log     *changelog.Log
	running sync.WaitGroup

	mu        sync.Mutex
	followers map[*catalog.Table]*follower
}

// NewHub returns a Hub without watches.
func NewHub(l *changelog.Log) *Hub { return &Hub{log: l, followers: map[*catalog.Table]*follower{}} }

// Wait returns when all watches are closed and the Hub no longer reads the log.
func (h *Hub) Wait() { h.running.Wait() }

// Watch follows the reads of one execution. It is safe for concurrent use.
type Watch struct {
	hub       *Hub
	followers []*follower
	targets   []*target // one for each follower
}

// Watch starts to follow reads that were made at a position, which the log must have reached. wake is
// called when IsAffected becomes true, unless it is true from the start. The Watch must be closed.
func (h *Hub) Watch(ctx context.Context, reads []*readset.Read, at log.Position, wake func()) (*Watch, error) {
	w := &Watch{hub: h}
	for table, reads := range byTable(reads) {
		f, err := h.acquire(table)
		if err != nil {
			w.Close()
			return nil, err
		}
		t := &target{reads: reads, after: at.Part(f.group).Index, wake: wake}
		f.add(ctx, t)
		w.followers, w.targets = append(w.followers, f), append(w.targets, t)
	}
	return w, nil
}

// Await waits until a change after from may affect r, or ctx ends. It returns a position up to which no
// change does. That is from itself if the log cannot be read.
func (h *Hub) Await(ctx context.Context, r *readset.Read, from log.Position) log.Position {
	waiting, wake := context.WithCancel(ctx)
	defer wake()
	w, err := h.Watch(ctx, []*readset.Read{r}, from, wake)
	if err != nil {
		return from
	}
	if !w.IsAffected() {
		<-waiting.Done()
	}
	w.Close()
	for i, f := range w.followers {
		from = from.Max(log.PositionOf(log.Part{Group: f.group, Index: w.targets[i].hit - 1}))
	}
	return from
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
	for i, f := range w.followers {
		if affected, _ := f.state(w.targets[i], math.MaxInt64); affected {
			return true
		}
	}
	return false
}

// HoldsAt reports whether the reads would have the same outcome at an earlier or later position, which the
// log must have reached. It returns false if ctx ends before that is known.
func (w *Watch) HoldsAt(ctx context.Context, p log.Position) bool {
	for i, f := range w.followers {
		t, last := w.targets[i], p.Part(f.group).Index
		affected, wait := f.state(t, last)
		for ; wait != nil; affected, wait = f.state(t, last) {
			select {
			case <-wait:
			case <-ctx.Done():
				return false
			}
		}
		if affected || firstHit(ctx, w.hub.log, t.reads, last, t.after) != 0 {
			return false
		}
	}
	return true
}

// Close must be called once. Afterwards, the reads count as affected by any further change.
func (w *Watch) Close() {
	for i, f := range w.followers {
		f.remove(w.targets[i])
		w.hub.release(f)
	}
}
