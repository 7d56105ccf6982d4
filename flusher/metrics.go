package flusher

import (
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/materializer/manifest"
)

type metrics struct {
	jobs  *prometheus.CounterVec
	rows  prometheus.Counter
	bytes prometheus.Counter
	files prometheus.Counter

	compacted prometheus.Counter
	evicted   prometheus.Counter
}

// newMetrics registers the metrics with r, which may be nil.
func newMetrics(r prometheus.Registerer) *metrics {
	f := metric.New(r, "kalam_flush_")
	return &metrics{
		jobs:  f.Counters("jobs_total", "Jobs that have ended, by their last state.", "state"),
		rows:  f.Counter("rows_total", "Changes committed to Parquet files."),
		bytes: f.Counter("bytes_total", "Bytes of the Parquet files committed."),
		files: f.Counter("files_total", "Parquet files committed."),

		compacted: f.Counter("compacted_bytes_total", "Bytes of the Parquet files that compaction has replaced."),
		evicted:   f.Counter("evicted_events_total", "Flushed events that this node has evicted from the state of all nodes."),
	}
}

func (m *metrics) committed(c *manifest.Commit) {
	for i := range c.Files {
		m.rows.Add(float64(c.Files[i].Rows))
		m.bytes.Add(float64(c.Files[i].Bytes))
	}
	m.files.Add(float64(len(c.Files)))
}
