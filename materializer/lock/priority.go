package lock

import (
	"context"
	"time"
)

// adminWait is how long other users' transactions can delay an administrator's definition.
const adminWait = time.Minute

type priorityKey struct{}

// WithPriority returns a context for an administrator. If it waits to alter a table
// for adminWait, the transactions of ordinary users that are in its way lose their locks.
func WithPriority(ctx context.Context) context.Context {
	return context.WithValue(ctx, priorityKey{}, true)
}

// isOrdinary reports whether h must give way to an administrator.
func (h *holder) isOrdinary() bool { return h.Kind == Transaction && !h.admin }

// isOverdue reports whether h, which waits, is an administrator who has waited long enough.
func (h *holder) isOverdue() bool {
	g := h.waiting
	return h.admin && g.Partition.ID == tablePartition && g.Mode.includes(NoKeyUpdate) && h.awaited == nil && time.Since(g.since) >= adminWait
}

// obstacles returns the owners that must give way to an administrator. They may block it indirectly.
func (t *table) obstacles() (ids []int64) {
	seen := map[*holder]bool{}
	var follow func(*holder)
	follow = func(h *holder) {
		if seen[h] {
			return
		}
		if seen[h] = true; h.isOrdinary() {
			ids = append(ids, h.ID)
		} else if g := h.waiting; g != nil && g.Partition.ID != advisoryPartition {
			for other := range t.locks[g.Address].blockers(g) {
				follow(other.holder)
			}
		}
	}
	t.each(func(h *holder) {
		if h.waiting != nil && (h.isOverdue() || h.waiting.urgent) {
			follow(h)
		}
	})
	return ids
}
