package subscribe

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics holds the kalam_subscribe_* metrics.
type metrics struct {
	active   prometheus.Gauge
	attached prometheus.Gauge
	behind   prometheus.Gauge
	errors   prometheus.Counter
	rowsRead prometheus.Counter
	events   map[EventType]prometheus.Counter
}

// newMetrics creates the metrics and registers them with registerer, if it is not nil. backlog
// returns the memory used by pending events.
func newMetrics(registerer prometheus.Registerer, backlog func() float64) *metrics {
	byType := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "kalam_subscribe_events_total", Help: "Events told to subscribers.",
	}, []string{"type"})
	m := &metrics{
		active: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "kalam_subscribe_active", Help: "Open subscriptions.",
		}),
		attached: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "kalam_subscribe_attached", Help: "Subscriptions that are told changes as they happen, by the feed of their table.",
		}),
		behind: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "kalam_subscribe_behind", Help: "Subscriptions that read the log by themselves until they have caught up.",
		}),
		errors: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "kalam_subscribe_errors_total", Help: "Subscriptions that were refused or ended by an error.",
		}),
		rowsRead: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "kalam_subscribe_rows_read_total", Help: "Rows that live queries have read from keyed tables.",
		}),
		events: make(map[EventType]prometheus.Counter),
	}
	for _, t := range eventTypes() {
		m.events[t] = byType.WithLabelValues(string(t))
	}
	if registerer != nil {
		registerer.MustRegister(byType, m.active, m.attached, m.behind, m.errors, m.rowsRead, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "kalam_subscribe_waiting_bytes", Help: "Memory of events that subscribers have not taken yet, or are being sent.",
		}, backlog))
	}
	return m
}

// count counts the events of d and returns how many of them have a row.
func (m *metrics) count(d *Delivery) (rows int) {
	all := d.counts
	if all == nil {
		all = m.countByType(d.Events)
	}
	for _, t := range all {
		t.counter.Add(float64(t.n))
		if t.rows {
			rows += t.n
		}
	}
	return rows
}

// countByType counts events by type.
func (m *metrics) countByType(events []Event) []eventCount {
	var all []eventCount
	for i := range events {
		of := m.events[events[i].Type]
		at := slices.IndexFunc(all, func(t eventCount) bool { return t.counter == of })
		if at < 0 {
			at, all = len(all), append(all, eventCount{counter: of, rows: events[i].isRow()})
		}
		all[at].n++
	}
	return all
}
