package filestore

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/materializer/catalog"
)

type metrics struct {
	up                     *prometheus.GaugeVec
	requests, bytes, reads *prometheus.CounterVec
}

func newMetrics(r prometheus.Registerer, c *cache) (*metrics, error) {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	m := &metrics{
		up: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "kalam_storage_up", Help: "Whether this node's last operation on a storage succeeded.",
		}, []string{"storage"}),
		requests: counter("kalam_storage_operations_total", "Operations on storages.", "storage", "operation", "outcome"),
		bytes:    counter("kalam_storage_bytes_total", "Bytes transferred to and from storages.", "storage", "operation"),
		reads:    counter("kalam_storage_cache_reads_total", "Reads of remote data files, by whether they were cached.", "outcome"),
	}
	if r == nil {
		return m, nil
	}
	size := prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "kalam_storage_cache_bytes", Help: "Size of the cached remote data files."},
		func() float64 { return float64(c.size()) })
	for _, one := range []prometheus.Collector{m.up, m.requests, m.bytes, m.reads, size} {
		if err := r.Register(one); err != nil {
			return nil, fmt.Errorf("register metrics: %w", err)
		}
	}
	return m, nil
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
