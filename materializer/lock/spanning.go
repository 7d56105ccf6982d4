package lock

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

// A chain of waits can continue at another server only through a request with Spans, so every server of
// such a cycle has one. These servers collect the waits of all, compute the same victims, and each ends
// its own. Any new wait can close the cycle, so they repeat this, at most maxSpanningDelay apart.
const maxSpanningDelay = time.Second

// Edge describes a wait for deadlock detection between servers.
type Edge struct {
	ID       WaitID  `json:"id"`
	Partner  int64   `json:"partner,omitempty"`
	Blockers []int64 `json:"blockers"`
	Rank     int     `json:"rank"`              // see victimRank
	Overdue  bool    `json:"overdue,omitempty"` // see isOverdue
	Relays   bool    `json:"relays,omitempty"`  // the priority of an administrator extends to its blockers
}

// WaitID identifies one wait of an owner.
type WaitID struct {
	Owner  int64       `json:"owner"`
	Group  log.GroupID `json:"group"`
	Since  int64       `json:"since"` // in nanoseconds
	Serial int64       `json:"serial"`
}

func (h *holder) waitID(g log.GroupID) WaitID {
	return WaitID{Owner: h.ID, Group: g, Since: h.waiting.since.UnixNano(), Serial: h.waiting.serial}
}

// edges returns the waits of the table, which belongs to a group.
func (t *table) edges(group log.GroupID) (all []Edge) {
	t.each(func(h *holder) {
		g := h.waiting
		if g == nil {
			return
		}
		e := Edge{
			ID: h.waitID(group), Partner: h.partner, Rank: h.victimRank(),
			Overdue: h.isOverdue(), Relays: !h.isOrdinary() && g.Partition.ID != advisoryPartition,
		}
		if t.isOnlyQueued(h) {
			e.Rank = passingRank
		}
		for other := range t.locks[g.Address].blockers(g) {
			e.Blockers = append(e.Blockers, other.holder.ID)
		}
		slices.Sort(e.Blockers)
		e.Blockers = slices.Compact(e.Blockers)
		all = append(all, e)
	})
	return all
}

func (t *table) hasSpanning() (found bool) {
	t.each(func(h *holder) { found = found || h.waiting != nil && h.waiting.spans })
	return found
}

// ifWaiting calls f with mu held, unless a wait has ended.
func (t *table) ifWaiting(id WaitID, f func(*holder)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.holders[id.Owner]; h != nil && h.waiting != nil && h.waitID(id.Group) == id {
		f(h)
	}
}

// watchSpanning follows the waits that involve other servers, until the leadership ends.
func (s *server) watchSpanning(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.table.spanning:
		}
		for delay := deadlockDelay; clock.Sleep(ctx, delay) && s.table.hasSpanning(); delay = min(2*delay, maxSpanningDelay) {
			s.resolveSpanning(ctx)
		}
	}
}

// resolveSpanning ends the waits of this server that are victims, and marks those that are urgent.
func (s *server) resolveSpanning(ctx context.Context) {
	t, first := s.table, newGraph(s.manager.survey(ctx, opEdges).Edges)
	for id := range first.urgent() {
		if id.Group == s.group {
			t.ifWaiting(id, func(h *holder) { h.waiting.urgent = true })
		}
	}
	if len(first.victims(s.group)) == 0 {
		return
	}
	// The servers have answered at different times. The waits that they report twice have coexisted.
	for _, e := range newGraph(first.persisting(s.manager.survey(ctx, opEdges).Edges)).victims(s.group) {
		t.ifWaiting(e.ID, func(h *holder) {
			switch {
			case t.isOnlyQueued(h):
				t.locks[h.waiting.Address].endWait(h.waiting, nil)
			case e.Rank != passingRank:
				t.cancel(h, errDeadlock)
			}
		})
	}
}

// graph has the wait that blocks each owner: its own, or else that of its partner.
type graph map[int64]*Edge

func newGraph(edges []Edge) graph {
	g := graph{}
	for i := range edges {
		e := &edges[i]
		if g[e.ID.Owner] = e; e.Partner != 0 && g[e.Partner] == nil {
			g[e.Partner] = e
		}
	}
	return g
}

// persisting reduces later edges to what g has too.
func (g graph) persisting(later []Edge) (both []Edge) {
	for _, e := range later {
		if earlier := g[e.ID.Owner]; earlier != nil && earlier.ID == e.ID {
			e.Blockers = slices.DeleteFunc(e.Blockers, func(id int64) bool {
				_, found := slices.BinarySearch(earlier.Blockers, id)
				return !found
			})
			both = append(both, e)
		}
	}
	return both
}

// victims chooses waits without which g has no cycle, and returns those of one group. It omits the victims
// of cycles within a server, which resolveDeadlocks chooses.
func (g graph) victims(of log.GroupID) (victims []*Edge) {
	cleared := map[*Edge]bool{}
	for _, owner := range slices.Sorted(maps.Keys(g)) {
		for cycle := g.cycleFrom(g[owner], nil, cleared); cycle != nil; cycle = g.cycleFrom(g[owner], nil, cleared) {
			victim := slices.MaxFunc(cycle, func(a, b *Edge) int {
				return cmp.Or(cmp.Compare(a.Rank, b.Rank), cmp.Compare(a.ID.Since, b.ID.Since), cmp.Compare(a.ID.Owner, b.ID.Owner))
			})
			cleared[victim] = true
			if victim.ID.Group == of && slices.ContainsFunc(cycle, func(e *Edge) bool { return e.ID.Group != of }) {
				victims = append(victims, victim)
			}
		}
	}
	return victims
}

// cycleFrom returns a cycle that can be reached from e, which follows path. It skips and extends cleared,
// the waits that lead to none.
func (g graph) cycleFrom(e *Edge, path []*Edge, cleared map[*Edge]bool) []*Edge {
	if e == nil || cleared[e] {
		return nil
	}
	if i := slices.Index(path, e); i >= 0 {
		return path[i:]
	}
	path = append(path, e)
	for _, id := range e.Blockers {
		if cycle := g.cycleFrom(g[id], path, cleared); cycle != nil {
			return cycle
		}
	}
	cleared[e] = true
	return nil
}

// urgent returns the waits to which the priority of an overdue administrator extends.
func (g graph) urgent() map[WaitID]bool {
	found := map[WaitID]bool{}
	var follow func(*Edge)
	follow = func(e *Edge) {
		for _, id := range e.Blockers {
			if next := g[id]; next != nil && next.ID.Owner == id && next.Relays && !found[next.ID] {
				found[next.ID] = true
				follow(next)
			}
		}
	}
	for _, e := range g {
		if e.Overdue {
			follow(e)
		}
	}
	return found
}
