package materializer

import (
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/system/clock"
)

// viewCollector reports the status of derived tables when metrics are scraped.
type viewCollector struct {
	m      *Materializer
	gauges map[*prometheus.Desc]func(*ViewReport) float64
}

func newViewCollector(m *Materializer, now clock.Clock) *viewCollector {
	c := &viewCollector{m: m, gauges: map[*prometheus.Desc]func(*ViewReport) float64{}}
	add := func(name, help string, value func(*ViewReport) float64) {
		c.gauges[prometheus.NewDesc(name, help, []string{"view"}, nil)] = value
	}
	add("kalam_view_lag_seconds", "Age of the oldest change that the view has not published, or of its last refresh.",
		func(r *ViewReport) float64 { return r.Lag(clock.Micros(now)) })
	add("kalam_view_pending_changes", "Changes that the view has yet to process.", func(r *ViewReport) float64 { return float64(r.Pending) })
	add("kalam_view_rows", "Rows of the view, or jobs of the queue.", func(r *ViewReport) float64 { return float64(r.Rows) })
	add("kalam_view_state_entries", "Entries in the view's operator state.", func(r *ViewReport) float64 { return float64(r.State) })
	add("kalam_view_errors", "Rows that the view leaves out because of an error.", func(r *ViewReport) float64 { return float64(r.Errors) })
	add("kalam_view_failed", "1 if the view has stopped or its last refresh has failed.", func(r *ViewReport) float64 { return float64(min(len(r.Message), 1)) })
	return c
}

// Describe implements prometheus.Collector.
func (c *viewCollector) Describe(out chan<- *prometheus.Desc) {
	for d := range c.gauges {
		out <- d
	}
}

// Collect implements prometheus.Collector. It reports nothing while the state cannot be read.
func (c *viewCollector) Collect(out chan<- prometheus.Metric) {
	if cat := c.m.Catalog(); cat == nil || len(cat.DerivedTables()) == 0 {
		return
	}
	v, err := c.m.View()
	if err != nil {
		return
	}
	defer v.Close()
	seen := map[string]bool{} // a lagging group may still know a dropped view of the same name
	for _, t := range v.catalog.DerivedTables() {
		r, err := v.ViewReport(t, t.Derived.Generations()[0])
		if name := t.QualifiedName(); err == nil && !seen[name] {
			seen[name] = true
			for d, value := range c.gauges {
				out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value(&r), name)
			}
		}
	}
}
