package connector

import (
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/query/define/connectordef"
)

// metrics describes the connectors that run on this node.
type metrics struct {
	up, lag, lagSeconds *prometheus.GaugeVec
	changes, errors     *prometheus.CounterVec
}

func newMetrics(r prometheus.Registerer) *metrics {
	f, labels := metric.New(r, "kalam_connector_"), []string{"kind", "name"}
	return &metrics{
		up:         f.Gauges("up", "Whether an enabled connector works without an error.", labels...),
		lag:        f.Gauges("lag", "The bytes of WAL, records or jobs that a connector has yet to transfer.", labels...),
		lagSeconds: f.Gauges("lag_seconds", "How long a subscription or mirror is behind its source.", labels...),
		changes:    f.Counters("changes_total", "The rows, records or jobs that a connector has transferred.", labels...),
		errors:     f.Counters("errors_total", "Failed attempts and deliveries of a connector.", labels...),
	}
}

func (m *metrics) observe(c *connectordef.Connector, s *connectordef.Status) {
	up := 0.0
	if s.Error == "" {
		up = 1
	}
	m.up.WithLabelValues(string(c.Kind), c.Name).Set(up)
	if !s.Measured {
		m.lag.DeleteLabelValues(string(c.Kind), c.Name)
		m.lagSeconds.DeleteLabelValues(string(c.Kind), c.Name)
		return
	}
	m.lag.WithLabelValues(string(c.Kind), c.Name).Set(float64(s.Lag))
	m.lagSeconds.WithLabelValues(string(c.Kind), c.Name).Set(s.LagSeconds)
}

func (m *metrics) forget(c *connectordef.Connector) {
	for _, vector := range []*prometheus.MetricVec{m.up.MetricVec, m.lag.MetricVec, m.lagSeconds.MetricVec, m.changes.MetricVec, m.errors.MetricVec} {
		vector.DeleteLabelValues(string(c.Kind), c.Name)
	}
}
