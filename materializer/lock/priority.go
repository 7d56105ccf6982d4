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

// obstacles returns the owners that must give way to an administrator. They may block it indirectly.
func (t *table) obstacles() (ids []int64) {
	seen := map[*holder]bool{}
	var follow func(*holder)
	follow = func(h *holder) {
		if seen[h] {
			return
		}
		if seen[h] = true; h.Kind == Transaction && !h.admin {
			ids = append(ids, h.ID)
		} else if g := h.waiting; g != nil && g.Partition.ID != advisoryPartition {
			for other := range t.locks[g.Address].blockers(g) {
				follow(other.holder)
			}
		}
	}
	t.each(func(h *holder) {
		if g := h.waiting; h.admin && g != nil && g.Partition.ID == tablePartition && g.Mode.includes(NoKeyUpdate) && h.awaited == nil && time.Since(g.since) >= adminWait {
			follow(h)
		}
	})
	return ids
}
