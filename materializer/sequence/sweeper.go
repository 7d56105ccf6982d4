package sequence

import (
	"context"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// sweeper removes the counters of sequences that were dropped, restarted or rolled back. A counter
// without a definition may belong to an open transaction, or to a statement with an older catalog.
// It is therefore removed only if it was not written between two sweeps, and had no definition at
// either of them.
type sweeper struct {
	mu      sync.Mutex
	last    time.Time
	orphans map[string]log.Offset // versions at the last sweep
}

const (
	sweepInterval = 24 * time.Hour
	maxSwept      = 100_000
)

// sweep runs if it is due, in the groups that this node leads. What it fails to remove is left for a later one.
func (w *sweeper) sweep(ctx context.Context, s *Service) {
	if !w.mu.TryLock() {
		return
	}
	defer w.mu.Unlock()
	now := s.o.Clock.Now()
	if now.Sub(w.last) < sweepInterval {
		return
	}
	w.last = now
	before := w.orphans
	w.orphans = map[string]log.Offset{}
	for i := range s.Catalog().Groups() {
		if _, leads := s.leads(log.GroupID(i + 1)); !leads {
			continue
		}
		if all := w.removals(s, log.PartitionID(i), before); len(all) > 0 {
			_, _ = s.o.Writer.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: all})
		}
	}
}

// removals returns the mutations for the counters of one Raft group, and notes its other orphans.
func (w *sweeper) removals(s *Service, p log.PartitionID, before map[string]log.Offset) (all []mutation.Mutation) {
	v, err := s.o.Materializer.View()
	if err != nil {
		return nil
	}
	defer v.Close()
	defined := map[string]bool{}
	for _, q := range v.Catalog().Sequences() {
		defined[q.Counter.ID] = true
	}
	for _, t := range v.Catalog().DroppedTables() {
		for _, q := range t.Dropped.Sequences {
			defined[q.Counter.ID] = true
		}
	}
	t := v.Catalog().TableByID(catalog.SystemSequenceCounters)
	for r, err := range v.Scan(t, p, storage.Range{}) {
		if err != nil || len(all) == maxSwept {
			break
		}
		id := strings.Clone(r.Row.Column(0).Str())
		if defined[id] {
			continue
		}
		if version, ok := before[id]; !ok || version != r.Version {
			w.orphans[id] = r.Version
		} else if m, err := t.KeyMutation(mutation.Remove, []datum.Value{datum.TextOf(id)}); err == nil {
			m.Version, m.Miss = int64(version), mutation.Skip
			all = append(all, m)
			s.counters.Delete(id)
		}
	}
	return all
}
