package kafka

import (
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/metric"
)

// metrics counts what the server does.
type metrics struct {
	requests    *prometheus.CounterVec
	connections prometheus.Gauge
	refused     prometheus.Counter
	malformed   prometheus.Counter
}

// newMetrics registers the metrics of s, if it has a Registerer.
func newMetrics(s *Server) *metrics {
	f := metric.New(s.o.Registerer, "kalam_kafka_")
	f.Register(lagCollector{s})
	f.GaugeFunc("fetch_sessions", "Fetch sessions of Kafka consumers.", func() float64 { return float64(s.fetch.Stats().Sessions) })
	f.GaugeFunc("fetch_session_bytes", "Estimated memory of the fetch sessions.", func() float64 { return float64(s.fetch.Stats().SessionBytes) })
	f.CounterFunc("fetch_bytes_total", "Bytes of record batches sent to Kafka consumers.", func() float64 { return float64(s.fetch.Stats().SentBytes) })
	return &metrics{
		requests:    f.Counters("requests_total", "Kafka requests by API key.", "key"),
		connections: f.Gauge("connections", "Kafka connections open."),
		refused:     f.Counter("connections_refused_total", "Kafka connections refused for being too many."),
		malformed:   f.Counter("malformed_total", "Kafka connections closed because of a frame that breaks the protocol."),
	}
}

var lagDescription = prometheus.NewDesc("kalam_kafka_consumer_group_lag",
	"Offsets between a consumer group's commits and the end of a topic, summed over its partitions. Only the coordinator exports it.",
	[]string{"group", "topic"}, nil)

// lagCollector exports the lag of consumer groups. Other nodes than the coordinator export nothing,
// so a sum over a cluster counts each group once.
type lagCollector struct{ s *Server }

// Describe implements prometheus.Collector.
func (lagCollector) Describe(out chan<- *prometheus.Desc) { out <- lagDescription }

// Collect implements prometheus.Collector.
func (c lagCollector) Collect(out chan<- prometheus.Metric) {
	if c.s.ctx.Err() != nil || !c.s.node.Leads() {
		return
	}
	groups, err := c.s.admin.Groups(identity.NewContext(c.s.ctx, identity.Root))
	if err != nil {
		c.s.o.Logger.Warn("kafka: the lag of consumer groups cannot be read", "error", err)
		return
	}
	for _, g := range groups {
		lags := map[string]int64{}
		for _, o := range g.Offsets {
			if o.End >= 0 { // the partitions of a topic are unavailable together
				lags[o.Topic] += max(0, o.End-o.Offset)
			}
		}
		for topic, lag := range lags {
			// Only a name that is not UTF-8 fails, and that must not fail the scrape.
			if m, err := prometheus.NewConstMetric(lagDescription, prometheus.GaugeValue, float64(lag), g.ID, topic); err == nil {
				out <- m
			}
		}
	}
}
