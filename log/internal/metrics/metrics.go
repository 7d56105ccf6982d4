// Package metrics defines the kalam_log_* metrics, which all parts of the log share.
package metrics

import (
	"errors"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/log/internal/types"
)

// Metrics holds the instruments of one node. New describes each of them.
type Metrics struct {
	registerer prometheus.Registerer

	Proposals, Refused, Entries, Proposed, Written, Spooled prometheus.Counter
	Batches, Commit, Apply                                  prometheus.Histogram
	Checkpoints, SyncErrors, Deleted, Freed                 prometheus.Counter
	RefusedFull, Postponed                                  prometheus.Counter
	Received, Unsent, ReceivedBytes                         prometheus.Counter
	Free, Full, MissingBytes                                prometheus.Gauge
}

// New makes the metrics and registers them with r unless it is nil.
func New(r prometheus.Registerer) (*Metrics, error) {
	var errs []error
	if r == nil {
		r = prometheus.NewRegistry()
	}
	r = prometheus.WrapRegistererWithPrefix("kalam_log_", r)
	counter := func(name, help string) prometheus.Counter {
		return register(r, &errs, prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help}))
	}
	histogram := func(name, help string, buckets []float64) prometheus.Histogram {
		return register(r, &errs, prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}))
	}
	gauge := func(name, help string) prometheus.Gauge {
		return register(r, &errs, prometheus.NewGauge(prometheus.GaugeOpts{Name: name, Help: help}))
	}
	latency := prometheus.ExponentialBuckets(50e-6, 2, 16)
	m := &Metrics{
		registerer:  r,
		Proposals:   counter("proposals_total", "Batches given to Propose."),
		Refused:     counter("proposals_refused_total", "Batches that Propose answered with an error."),
		Entries:     counter("entries_total", "Raft entries proposed by this node."),
		Batches:     histogram("entry_batches", "Batches that shared one Raft entry.", prometheus.ExponentialBuckets(1, 2, 12)),
		Proposed:    counter("proposed_bytes_total", "Bytes of the Raft entries proposed by this node."),
		Written:     counter("segment_bytes_total", "Bytes appended to segments."),
		Spooled:     counter("spooled_bytes_total", "Bytes of large batches that went to spools instead of the Raft log."),
		Commit:      histogram("commit_seconds", "From proposing an entry to its result.", latency),
		Apply:       histogram("apply_seconds", "Applying one Raft update.", latency),
		Checkpoints: counter("checkpoints_total", "Durable checkpoints."),
		SyncErrors:  counter("sync_errors_total", "Syncs that failed. The node stops after one."),
		Deleted:     counter("segments_deleted_total", "Segments that retention has deleted."),
		Freed:       counter("segments_deleted_bytes_total", "Bytes of the segments that retention has deleted."),
		RefusedFull: counter("writes_refused_disk_full_total", "Batches refused because a disk is nearly full."),
		Postponed:   counter("checkpoints_postponed_total", "Times that a checkpoint was due and put off because it might not fit on the disk."),
		Free:        gauge("disk_free_bytes", "Free space of the data directory's disk."),
		Full:        gauge("disk_full", "1 while writes are refused because the disk is nearly full."),
		Received:    counter("replicas_received_total", "Whole replicas received from another node, because its log no longer had what was missing here."),
		Unsent:      counter("replicas_unsent_total", "Whole replicas that could not be sent to another node because of damage here."),

		ReceivedBytes: counter("replica_received_bytes_total", "Bytes of whole replicas received from other nodes."),
		MissingBytes:  gauge("replica_missing_bytes", "Bytes that this node still lacks of the replicas that it is receiving."),
	}
	return m, errors.Join(errs...)
}

func register[C prometheus.Collector](r prometheus.Registerer, errs *[]error, c C) C {
	*errs = append(*errs, r.Register(c))
	return c
}

// Watch registers a gauge that calls value.
func (m *Metrics) Watch(name, help string, labels prometheus.Labels, value func() float64) error {
	return m.registerer.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels}, value))
}

// WatchFlag registers a gauge of a group that is 1 while isSet returns true.
func (m *Metrics) WatchFlag(g types.GroupID, name, help string, isSet func() bool) error {
	return m.Watch(name, help, prometheus.Labels{"group": fmt.Sprint(g)}, func() float64 {
		if isSet() {
			return 1
		}
		return 0
	})
}
