// Package metric creates and registers Prometheus metrics.
package metric

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Factory creates metrics whose names share a prefix. Its methods panic if a metric is already
// registered, which is a bug, because each server has its own registry.
type Factory struct {
	to     prometheus.Registerer
	prefix string
}

// New returns a Factory that registers its metrics with r, unless r is nil.
func New(r prometheus.Registerer, prefix string) Factory { return Factory{r, prefix} }

// Labeled returns a Factory that adds a constant label.
func (f Factory) Labeled(name, value string) Factory {
	return Factory{prometheus.WrapRegistererWith(prometheus.Labels{name: value}, f.to), f.prefix}
}

// Register adds a custom collector, whose names get no prefix.
func (f Factory) Register(c prometheus.Collector) {
	if f.to != nil {
		f.to.MustRegister(c)
	}
}

// Counters returns a counter for each combination of label values.
func (f Factory) Counters(name, help string, labels ...string) *prometheus.CounterVec {
	return promauto.With(f.to).NewCounterVec(prometheus.CounterOpts{Name: f.prefix + name, Help: help}, labels)
}

// Gauges returns a gauge for each combination of label values.
func (f Factory) Gauges(name, help string, labels ...string) *prometheus.GaugeVec {
	return promauto.With(f.to).NewGaugeVec(prometheus.GaugeOpts{Name: f.prefix + name, Help: help}, labels)
}

// Histograms returns a histogram for each combination of label values.
func (f Factory) Histograms(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
	return promauto.With(f.to).NewHistogramVec(prometheus.HistogramOpts{Name: f.prefix + name, Help: help, Buckets: buckets}, labels)
}

// Counter returns a counter without labels.
func (f Factory) Counter(name, help string) prometheus.Counter {
	return f.Counters(name, help).WithLabelValues()
}

// Gauge returns a gauge without labels.
func (f Factory) Gauge(name, help string) prometheus.Gauge {
	return f.Gauges(name, help).WithLabelValues()
}

// CounterFunc adds a counter that calls value for each scrape.
func (f Factory) CounterFunc(name, help string, value func() float64) {
	f.Register(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: f.prefix + name, Help: help}, value))
}

// GaugeFunc adds a gauge that calls value for each scrape.
func (f Factory) GaugeFunc(name, help string, value func() float64) {
	f.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: f.prefix + name, Help: help}, value))
}

// Flag adds a gauge that is 1 while isSet returns true, and otherwise 0.
func (f Factory) Flag(name, help string, isSet func() bool) {
	f.GaugeFunc(name, help, func() float64 {
		if isSet() {
			return 1
		}
		return 0
	})
}
