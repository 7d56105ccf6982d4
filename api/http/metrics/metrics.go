// Package metrics holds the kalam_http_* metrics.
package metrics

import (
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/system/metric"
)

// Set holds the HTTP metrics. They are labeled by route rather than by path, because the number
// of routes is fixed.
type Set struct {
	InFlight prometheus.Gauge
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	Rows     prometheus.Counter
	cutOff   *prometheus.CounterVec

	mu sync.RWMutex
	// known is guarded by mu. It caches counters, because a lookup by labels costs more than an
	// increment.
	known map[requestLabels]*requestCounters
}

// requestLabels identifies a group of requests that are counted together.
type requestLabels struct {
	method, route string
	status        int
}

// requestCounters holds the counters for one requestLabels value.
type requestCounters struct {
	requests prometheus.Counter
	seconds  prometheus.Observer
}

// Reasons for which the server closes a stream or a WebSocket.
const (
	Slow      = "slow"      // the client read nothing for limits.client_timeout
	Malformed = "malformed" // the client sent an invalid request
)

// New creates the metrics and registers them if r is not nil. connections returns the number
// of open connections.
func New(r prometheus.Registerer, connections func() int) *Set {
	f := metric.New(r, "kalam_http_")
	f.GaugeFunc("connections", "Open connections, streams and WebSockets included.", func() float64 { return float64(connections()) })
	return &Set{
		known:    make(map[requestLabels]*requestCounters),
		InFlight: f.Gauge("requests_in_flight", "Requests being answered, open WebSockets included."),
		requests: f.Counters("requests_total", "Requests answered.", "method", "route", "status"),
		seconds:  f.Histograms("request_seconds", "Time from a request's header to the end of its reply.", prometheus.ExponentialBuckets(0.0001, 2.5, 14), "method", "route"),
		Rows:     f.Counter("rows_written_total", "Rows written through the rows endpoint."),
		cutOff:   f.Counters("cut_off_total", "Streams and WebSockets that the server has ended because of their client.", "reason"),
	}
}

// CutOff counts a connection that the server has closed because of its client.
func (m *Set) CutOff(reason string) { m.cutOff.WithLabelValues(reason).Inc() }

// Observe counts an answered request.
func (m *Set) Observe(method, route string, status int, took time.Duration) {
	a := m.of(method, route, status)
	a.requests.Inc()
	a.seconds.Observe(took.Seconds())
}

func (m *Set) of(method, route string, status int) *requestCounters {
	switch method {
	case "GET", "POST", "HEAD", "PUT", "DELETE", "PATCH", "OPTIONS":
	default:
		method = "other"
	}
	if route == "" {
		route = "none"
	}
	key := requestLabels{method, route, status}
	m.mu.RLock()
	a := m.known[key]
	m.mu.RUnlock()
	if a == nil {
		a = &requestCounters{
			requests: m.requests.WithLabelValues(method, route, strconv.Itoa(status)), seconds: m.seconds.WithLabelValues(method, route),
		}
		m.mu.Lock()
		m.known[key] = a
		m.mu.Unlock()
	}
	return a
}
