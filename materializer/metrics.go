package materializer

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/materializer/catalog"
)

// metrics counts what apply does.
type metrics struct {
	applied, refused, replayed, changes prometheus.Counter
	index                               *prometheus.GaugeVec   // by group
	paused                              *prometheus.CounterVec // by view
}

// newMetrics makes the metrics and registers them with r unless it is nil. What the state itself
// counts is read from m.
func newMetrics(r prometheus.Registerer, m *Materializer, now clock.Clock) *metrics {
	f := metric.New(r, "kalam_materializer_")
	f.Register(newViewCollector(m, now))
	addIdempotencyMetrics(f, m, now)
	f.GaugeFunc("dropped_tables", "Dropped tables that keep their data for UNDROP.", func() float64 {
		return float64(len(slices.DeleteFunc(m.Catalog().DroppedTables(), func(t *catalog.Table) bool { return t.IsReplaced() || t.Derived != nil })))
	})
	return &metrics{
		applied:  f.Counter("batches_applied_total", "Batches that were applied."),
		refused:  f.Counter("batches_refused_total", "Batches that were refused because of a conflict or a bad value."),
		replayed: f.Counter("batches_replayed_total", "Batches that were answered from the idempotency memory."),
		changes:  f.Counter("changes_total", "Changes of rows."),
		index:    f.Gauges("applied_index", "Raft index of the last entry applied, by group.", "group"),
		paused:   metric.New(r, "kalam_view_").Counters("pause_seconds_total", "Time for which readers of the view have asked to pause writes to its sources.", "view"),
	}
}

// addIdempotencyMetrics reports on the idempotency keys. The values are the same on every replica, and
// survive restarts.
func addIdempotencyMetrics(f metric.Factory, m *Materializer, now clock.Clock) {
	f.GaugeFunc("idempotency_keys", "Idempotency keys that are remembered.", func() float64 { return float64(m.IdempotencyStats().Keys) })
	f.GaugeFunc("idempotency_oldest_age_seconds", "Age of the oldest idempotency key that is remembered, 0 if there is none.", func() float64 {
		r := m.IdempotencyStats()
		if r.Keys == 0 {
			return 0
		}
		return max(0, float64(clock.Micros(now)-r.Oldest)/1e6)
	})
	const name, help = "idempotency_dropped_total", "Idempotency keys forgotten since the state began: too old (age), or young but one too many (count)."
	f.Labeled("cause", "age").CounterFunc(name, help, func() float64 { return float64(m.IdempotencyStats().DroppedByAge) })
	f.Labeled("cause", "count").CounterFunc(name, help, func() float64 { return float64(m.IdempotencyStats().DroppedByCount) })
}
