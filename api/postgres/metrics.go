package postgres

import (
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/system/metric"
)

type metrics struct {
	statements prometheus.Observer
	errors     *prometheus.CounterVec
}

func newMetrics(s *Server) *metrics {
	f := metric.New(s.Registerer, "kalam_postgres_")
	f.GaugeFunc("connections", "Open connections of PostgreSQL clients.", func() float64 { return float64(len(s.connections())) })
	f.GaugeFunc("cursor_bytes", "Size of the temporary files of cursors.", func() float64 { return float64(s.spooled.Load()) })
	return &metrics{
		statements: f.Histograms("statement_seconds", "Duration of the statements of PostgreSQL clients.", prometheus.ExponentialBuckets(0.0001, 4, 10)).WithLabelValues(),
		errors:     f.Counters("errors_total", "Errors sent to PostgreSQL clients, by SQLSTATE.", "sqlstate"),
	}
}
