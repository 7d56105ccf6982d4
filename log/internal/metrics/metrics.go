// Package metrics defines the kalam_log_* metrics, which all parts of the log share.
package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/system/metric"
)

// Metrics holds the instruments of one node. New describes each of them.
type Metrics struct {
	metric.Factory

	Proposals, Refused, Entries, Proposed, Written, Spooled prometheus.Counter
	Batches, Commit, Apply                                  prometheus.Observer
	Checkpoints, SyncErrors, Deleted, Freed                 prometheus.Counter
	RefusedFull, Postponed                                  prometheus.Counter
	Received, Unsent, ReceivedBytes, Diverged, Repeated     prometheus.Counter
	Free, Full, MissingBytes                                prometheus.Gauge
}

// New makes the metrics and registers them with r unless it is nil.
func New(r prometheus.Registerer) *Metrics {
	f := metric.New(r, "kalam_log_")
	latency := prometheus.ExponentialBuckets(50e-6, 2, 16)
	return &Metrics{
		Factory:     f,
		Proposals:   f.Counter("proposals_total", "Batches given to Propose."),
		Refused:     f.Counter("proposals_refused_total", "Batches that Propose answered with an error."),
		Entries:     f.Counter("entries_total", "Raft entries proposed by this node."),
		Batches:     f.Histograms("entry_batches", "Batches that shared one Raft entry.", prometheus.ExponentialBuckets(1, 2, 12)).WithLabelValues(),
		Proposed:    f.Counter("proposed_bytes_total", "Bytes of the Raft entries proposed by this node."),
		Written:     f.Counter("segment_bytes_total", "Bytes appended to segments."),
		Spooled:     f.Counter("spooled_bytes_total", "Bytes of large batches that went to spools instead of the Raft log."),
		Commit:      f.Histograms("commit_seconds", "From proposing an entry to its result.", latency).WithLabelValues(),
		Apply:       f.Histograms("apply_seconds", "Applying one Raft update.", latency).WithLabelValues(),
		Checkpoints: f.Counter("checkpoints_total", "Durable checkpoints."),
		SyncErrors:  f.Counter("sync_errors_total", "Syncs that failed. The node stops after one."),
		Deleted:     f.Counter("segments_deleted_total", "Segments that retention has deleted."),
		Freed:       f.Counter("segments_deleted_bytes_total", "Bytes of the segments that retention has deleted."),
		RefusedFull: f.Counter("writes_refused_disk_full_total", "Batches refused because a disk is nearly full."),
		Postponed:   f.Counter("checkpoints_postponed_total", "Times that a checkpoint was due and put off because it might not fit on the disk."),
		Free:        f.Gauge("disk_free_bytes", "Free space of the data directory's disk."),
		Full:        f.Gauge("disk_full", "1 while writes are refused because the disk is nearly full."),
		Received:    f.Counter("replicas_received_total", "Whole replicas received from another node, because its log no longer had what was missing here."),
		Unsent:      f.Counter("replicas_unsent_total", "Whole replicas that could not be sent to another node because of damage here."),

		ReceivedBytes: f.Counter("replica_received_bytes_total", "Bytes of whole replicas received from other nodes."),
		Diverged:      f.Counter("partitions_diverged_total", "Partitions whose changes differed from the leader's, and were replaced by a transfer."),
		Repeated:      f.Counter("heartbeats_repeated_total", "Raft heartbeats and responses that were repeated because a sync or the processors delayed the next one."),
		MissingBytes:  f.Gauge("replica_missing_bytes", "Bytes that this node still lacks of the replicas that it is receiving."),
	}
}
