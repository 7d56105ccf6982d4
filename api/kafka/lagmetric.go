package kafka

import (
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/security/identity"
)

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
	if c.s.ctx.Err() != nil || !c.s.leads() {
		return
	}
	groups, err := sqlBroker(c).Groups(identity.NewContext(c.s.ctx, identity.Root))
	if err != nil {
		c.s.o.Logger.Warn("kafka: the lag of consumer groups cannot be read", "error", err)
		return
	}
	for _, g := range groups {
		lags := map[string]int64{}
		for _, o := range g.Offsets {
			lags[o.Topic] += max(0, o.End-o.Offset)
		}
		for topic, lag := range lags {
			// Only a name that is not UTF-8 fails, and that must not fail the scrape.
			if m, err := prometheus.NewConstMetric(lagDescription, prometheus.GaugeValue, float64(lag), g.ID, topic); err == nil {
				out <- m
			}
		}
	}
}
