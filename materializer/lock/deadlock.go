package lock

import (
	"cmp"
	"slices"
	"time"
)

// deadlockDelay is how long a request waits before it looks for a deadlock. Only a new wait can close
// a cycle, so each request looks once.
const deadlockDelay = 20 * time.Millisecond

// resolveDeadlocks breaks all cycles through h. It prefers to let a request pass those that are only
// queued before it, and then to cancel a write that can start again. The caller holds mu.
func (t *table) resolveDeadlocks(h *holder) {
	for {
		cycle := t.pathTo(h, h, map[*holder]bool{})
		if cycle == nil {
			return
		}
		if i := slices.IndexFunc(cycle, t.isOnlyQueued); i >= 0 {
			g := cycle[i].waiting
			t.locks[g.Address].endWait(g, nil)
		} else {
			t.cancel(slices.MaxFunc(cycle, func(a, b *holder) int {
				return cmp.Or(cmp.Compare(a.victimRank(), b.victimRank()), a.waiting.since.Compare(b.waiting.since))
			}), errDeadlock)
		}
	}
}

// isOnlyQueued reports whether no granted lock is in the way of h, which waits.
func (t *table) isOnlyQueued(h *holder) bool {
	return !slices.ContainsFunc(t.locks[h.waiting.Address].granted, h.waiting.conflicts)
}

// passingRank is above all results of victimRank. It belongs to a request that can pass its queue.
const passingRank = 5

// victimRank is higher for a holder whose wait is better to cancel.
func (h *holder) victimRank() int {
	bulk := func(g *grant) bool { return g.Mode == Bulk }
	switch {
	case h.waiting.yields: // it repeats only its statement
		return 3
	case h.compact != nil || h.isLarge || bulk(h.waiting) || slices.ContainsFunc(h.grants, bulk): // a large transaction loses more work
		return 1
	case h.Kind == Transaction:
		return 2
	case h.partner != 0: // it would start again while its session keeps the locks
		return 0
	}
	return 4
}

// pathTo returns the holders through which from waits for target, including from, or nil.
func (t *table) pathTo(target, from *holder, seen map[*holder]bool) []*holder {
	if from.waiting == nil || seen[from] {
		return nil
	}
	seen[from] = true
	for g := range t.locks[from.waiting.Address].blockers(from.waiting) {
		next := g.holder
		if next.waiting == nil && next.behind != nil {
			next = next.behind
		}
		if next == target {
			return []*holder{from}
		}
		if path := t.pathTo(target, next, seen); path != nil {
			return append(path, from)
		}
	}
	return nil
}
