package lock

import (
	"context"
	"errors"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// maxAwait bounds AwaitWriters.
const maxAwait = time.Minute

// AwaitWriters waits for the transactions that have locked rows of a table so far, and blocks nobody.
// It gives up after maxAwait or if the leader fails, so correctness must not depend on it. It requires
// feature.Safeguards.
func (m *Manager) AwaitWriters(ctx context.Context, user string, t log.TableID) error {
	o := m.NewOwner(user, Write)
	defer o.Release(ctx)
	bounded, cancel := context.WithTimeout(ctx, maxAwait)
	defer cancel()
	err := o.take(bounded, opAwait, []Claim{OnTable(t, Share)})
	if problem.Is(err, problem.LockNotAvailable) || errors.As(err, new(interruptedError)) {
		return err
	}
	return context.Cause(ctx)
}

// writersOf returns the transactions that have locks within a table. The caller holds mu.
func (t *table) writersOf(id log.TableID) map[*holder]bool {
	within := func(g *grant) bool {
		return g.Partition.Table == id && g.Partition.ID != tablePartition && g.Mode != Reference
	}
	writers := map[*holder]bool{}
	for _, h := range t.holders {
		if h.Kind == Transaction && h.tables[id] && (h.compact != nil && t.isGranted(h, OnTable(id, KeyShare)) || slices.ContainsFunc(h.grants, within)) {
			writers[h] = true
		}
	}
	return writers
}
