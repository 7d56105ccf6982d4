package filestore

import (
	"errors"
	"io/fs"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/materializer/catalog"
)

type metrics struct {
	up                     *prometheus.GaugeVec
	requests, bytes, reads *prometheus.CounterVec
}

func newMetrics(r prometheus.Registerer, c *cache) *metrics {
	f := metric.New(r, "kalam_storage_")
	f.GaugeFunc("cache_bytes", "Size of the cached remote data files.", func() float64 { return float64(c.size()) })
	return &metrics{
		up:       f.Gauges("up", "Whether this node's last operation on a storage succeeded.", "storage"),
		requests: f.Counters("operations_total", "Operations on storages.", "storage", "operation", "outcome"),
		bytes:    f.Counters("bytes_total", "Bytes transferred to and from storages.", "storage", "operation"),
		reads:    f.Counters("cache_reads_total", "Reads of remote data files, by whether they were cached.", "outcome"),
	}
}

// observer returns the function for bucket.Options.Observe. A dropped storage has no metrics,
// because its name may be reused.
func (m *metrics) observer(def *catalog.Storage) func(string, int64, error) {
	if def.Dropped != 0 {
		return nil
	}
	return func(operation string, bytes int64, err error) {
		outcome, up := "ok", 1.0
		if errors.Is(err, fs.ErrNotExist) {
			outcome = "missing"
		} else if err != nil {
			outcome, up = "error", 0
		}
		m.up.WithLabelValues(def.Name).Set(up)
		m.requests.WithLabelValues(def.Name, operation, outcome).Inc()
		if bytes > 0 {
			m.bytes.WithLabelValues(def.Name, operation).Add(float64(bytes))
		}
	}
}
