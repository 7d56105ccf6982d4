package materializer

import (
	"context"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
)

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
