package materializer

import (
	"cmp"
	"context"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/readable"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/tablespan"
)

// Readiness returns the tracker of views, queues and spans.
func (m *Materializer) Readiness() *readable.Tracker { return m.readiness }

// trackedState implements readable.State.
type trackedState struct{ *Materializer }

// Group implements readable.State.
func (s trackedState) Group(table log.TableID) log.GroupID {
	return s.groupOf(log.Partition{Table: table}).id
}

// Require implements readable.State.
func (s trackedState) Require(table log.TableID) error {
	return s.groupOf(log.Partition{Table: table}).require()
}

// Backend implements readable.State.
func (s trackedState) Backend(table log.TableID) (storage.Backend, error) {
	backend, _, err := s.groupOf(log.Partition{Table: table}).now()
	return backend, err
}

// Spans implements readable.State.
func (s trackedState) Spans(table log.TableID) *tablespan.Set {
	return s.groupOf(log.Partition{Table: table}).spans.Load()
}

// longPause is the duration from which a pause is logged.
const longPause = time.Second

// PauseSources is lock.Manager.Pause for the reader of a view, and reports the pause to the operator.
// The caller must call resume once.
func (m *Materializer) PauseSources(ctx context.Context, view log.TableID, sources []log.TableID) (_ context.Context, resume func()) {
	t, began := m.Catalog().TableByID(view), m.clock.Now()
	paused, end := m.locks.Pause(ctx, sources)
	if t == nil {
		return paused, end
	}
	return paused, func() {
		end()
		took := max(0, m.clock.Now().Sub(began))
		m.metrics.paused.WithLabelValues(t.QualifiedName()).Add(took.Seconds())
		if took >= longPause {
			reader, _ := identity.FromContext(ctx)
			m.logger.Warn("writes were paused for the reader of a lagging view", "view", t.QualifiedName(), "user", reader.Name, "waited", took)
		}
	}
}

// ViewResult returns the result that the active generation of t had at a moment that this node has applied.
func (m *Materializer) ViewResult(t *catalog.Table, at matview.Moment) (matview.Result, error) {
	g := m.groupOf(log.Partition{Table: t.ID})
	g.mu.RLock()
	defer g.mu.RUnlock()
	if err := cmp.Or(g.require(), g.readableLocked()); err != nil {
		return matview.Result{}, err
	}
	return g.histories.Result(g.backend, g.checkpoint.Index, t, at)
}
