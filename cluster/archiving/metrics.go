package archiving

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/system/metric"
)

// RegisterMetrics registers the metrics of a. They are all 0 if a is nil.
func RegisterMetrics(r prometheus.Registerer, a *Archiver) {
	ifEnabled := func(value func() float64) func() float64 {
		if a == nil {
			return func() float64 { return 0 }
		}
		return value
	}
	f := metric.New(r, "kalam_archive_")
	f.GaugeFunc("lag_seconds", "Age of the latest moment that the archive can restore; 0 if it has all writes.", ifEnabled(a.lag))
	f.CounterFunc("failures_total", "Failed attempts to read, extend or expire the archive.",
		ifEnabled(func() float64 { return float64(a.failures.Load()) }))
	f.CounterFunc("holes_total", "Times that objects were found to be missing from the archive.",
		ifEnabled(func() float64 { return float64(a.holes.Load()) }))
	f.GaugeFunc("backup_timestamp_seconds", "Time of the archive's last base backup; 0 if there is none.",
		ifEnabled(func() float64 { return float64(a.newest.Load().BaseTime) / 1e6 }))
}

func (a *Archiver) lag() float64 {
	p := a.restorable.Load()
	// Of the groups that this node lacks, it only knows that the leader keeps advancing the time.
	unknown := a.o.lacksGroups() && a.age() > 3*a.o.heartbeat()
	if !unknown && a.newest.Load().BaseTime != 0 && p.position().Covers(a.o.Log.Position()) {
		return 0
	}
	return a.o.Clock.Now().Sub(time.UnixMicro(p.Time)).Abs().Seconds()
}
