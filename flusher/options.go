package flusher

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/purge"
	"kalamlog.dev/kalam/flusher/repair"
	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// Options configures a Flusher. Zero means default.
type Options struct {
	Log        host.Log              // required
	State      host.State            // required
	Spans      host.Spans            // default State.Readiness
	Writer     host.Writer           // required
	Store      objstore.Store        // required: the data files
	Strategies *shard.Registry       // required
	Clock      clock.Clock           // default the system's
	Logger     *slog.Logger          // default none
	Registerer prometheus.Registerer // gets the metrics kalam_flush_*; nil: none

	// Held reports whether nothing may be deleted for its age from a table that was created at a time,
	// because expiry is paused. Default: false.
	Held func(created int64) bool
	// ExpiryTime returns the time in microseconds up to which UndoPeriod is counted. It stands
	// still while expiry is paused. Default: that of Clock.
	ExpiryTime func() int64
	// Room returns why there is no disk space for a flush now, nil if there is. Default: there
	// always is.
	Room func() error
	// Spare returns how many bytes a flush that frees space may write even without Room. Default 0.
	Spare func() int64
	// Leads reports whether this node leads the first Raft group. Default: it does. Two nodes that
	// both believe it do no harm: of two commits of the same changes one is refused.
	Leads func() bool
	// Leaders divides the tables among the nodes; see host.Duties. Default: Leads decides for all.
	Leaders host.Leaders
	// Replicate copies new data files to other nodes. It returns when enough of them have each file
	// durably. Default: none is needed.
	Replicate func(ctx context.Context, files []manifest.File) error
	// Ensure fetches the data files that this node lacks. Default: it has all of them.
	Ensure func(ctx context.Context, files []manifest.File) error
	// RestoreFile verifies a data file, and replaces it with an intact copy if necessary. Default: all
	// files are intact.
	RestoreFile func(context.Context, manifest.File) (repair.FileState, error)
	// Purges enables Purge and Erase.
	Purges purge.Cluster

	// DefaultStrategy is the sharding strategy of tables that name none. Default shard.Default.
	DefaultStrategy string
	// FileRows is how many rows a file of such a table has at least, as far as several shards can
	// share one. Default 250,000, two full row groups.
	FileRows int64
	// CompactAfter is the number of consecutive runs with fewer rows than FileRows at which they are
	// merged. Default 8.
	CompactAfter int
	// Bandwidth limits the bytes per second that compaction reads and writes. Default 64 MiB.
	Bandwidth limit.Bytes

	Cluster  string // ID of the cluster, which determines its folder in each storage
	Node     uint64 // in system.jobs, default 1
	Jobs     int    // run at the same time for each storage, default 1
	KeepJobs int    // ended jobs that stay in system.jobs, default 1,000
	Mailbox  int    // messages that wait for the actor, default 64
	Memory   int64  // bytes of encoded rows that a job holds at most, default 64 MiB

	// A table is flushed when it has so many unflushed changes, so many bytes of them, or any that
	// have waited for Interval. Default 1,000,000, 256 MiB and 5 min.
	Rows     limit.Count
	Bytes    limit.Bytes
	Interval limit.Duration
	// CheckInterval is how often the scheduler looks for such tables. Default 5 s; negative: there
	// is no scheduler.
	CheckInterval time.Duration

	// Retention limits the flushed changes in the log of tables that do not say. Default 7 days and
	// any size.
	Retention limit.Retention
	// TopicTTL is the TTL of topics that have none, and may be limit.WithRetention. It never shortens
	// their retention. Default: unlimited.
	TopicTTL limit.Duration
	// RetentionInterval is the longest pause between two looks for changes to remove. Default 1
	// min.
	RetentionInterval time.Duration
	// UndoPeriod is how long dropped tables and columns stay restorable. Default 0.
	UndoPeriod time.Duration
	// AnyDiskFull reports whether a voter has a full disk, which ends that period. Default: none
	// has.
	AnyDiskFull func() bool
	// AuditAge and AuditRows limit what stays in system.audit_log. The rows count separately for what
	// was done and for what was refused. Default 90 days and 100,000.
	AuditAge  limit.Duration
	AuditRows limit.Count
	// FileGrace is how long a data file stays that no manifest names any more, for queries that
	// still read it. Default 10 min; negative: it is removed at once.
	FileGrace time.Duration

	leastBytes limit.Bytes // default leastFlushBytes; tests lower it
}

func (o *Options) setDefaults() {
	o.Clock = cmp.Or[clock.Clock](o.Clock, clock.System{})
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Leads == nil {
		o.Leads = func() bool { return true }
	}
	if o.Ensure == nil {
		o.Ensure = func(context.Context, []manifest.File) error { return nil }
	}
	if o.RestoreFile == nil {
		o.RestoreFile = func(context.Context, manifest.File) (repair.FileState, error) { return repair.FileIntact, nil }
	}
	if o.Replicate == nil {
		o.Replicate = func(context.Context, []manifest.File) error { return nil }
	}
	if o.Held == nil {
		o.Held = func(int64) bool { return false }
	}
	if o.ExpiryTime == nil {
		o.ExpiryTime = func() int64 { return clock.Micros(o.Clock) }
	}
	if o.AnyDiskFull == nil {
		o.AnyDiskFull = func() bool { return false }
	}
	if o.Room == nil {
		o.Room = func() error { return nil }
	}
	if o.Spare == nil {
		o.Spare = func() int64 { return 0 }
	}
	o.DefaultStrategy = cmp.Or(o.DefaultStrategy, shard.Default)
	o.FileRows = cmp.Or(o.FileRows, 250_000)
	o.CompactAfter = cmp.Or(o.CompactAfter, 8)
	o.Bandwidth = cmp.Or(o.Bandwidth, 64<<20)
	o.Node = cmp.Or(o.Node, 1)
	o.Jobs = cmp.Or(o.Jobs, 1)
	o.KeepJobs = cmp.Or(o.KeepJobs, 1000)
	o.Mailbox = cmp.Or(o.Mailbox, 64)
	o.Memory = cmp.Or(o.Memory, 64<<20)
	o.Rows = cmp.Or(o.Rows, 1_000_000)
	o.Bytes = cmp.Or(o.Bytes, 256<<20)
	o.leastBytes = cmp.Or(o.leastBytes, leastFlushBytes)
	o.Interval = cmp.Or(o.Interval, limit.Duration(5*time.Minute))
	o.CheckInterval = cmp.Or(o.CheckInterval, 5*time.Second)
	o.Retention = o.Retention.Or(limit.Retention{Age: limit.Duration(7 * 24 * time.Hour), Bytes: limit.Unlimited})
	o.RetentionInterval = cmp.Or(o.RetentionInterval, time.Minute)
	o.FileGrace = cmp.Or(o.FileGrace, manifest.Grace)
	o.AuditAge = cmp.Or(o.AuditAge, limit.Duration(90*24*time.Hour))
	o.AuditRows = cmp.Or(o.AuditRows, 100_000)
}

func (o *Options) validate() error {
	var errs []error
	if o.Log == nil || o.State == nil || o.Writer == nil || o.Store == nil || o.Strategies == nil {
		errs = append(errs, errors.New("flusher: Log, State, Writer, Store and Strategies are required"))
	} else if _, err := o.Strategies.Strategy(o.DefaultStrategy); err != nil {
		errs = append(errs, err)
	}
	if o.Jobs < 1 || o.KeepJobs < 1 || o.Mailbox < 1 || o.Memory < 1 || o.FileRows < 1 || o.CompactAfter < 1 {
		errs = append(errs, errors.New("flusher: Jobs, KeepJobs, Mailbox, Memory, FileRows and CompactAfter must not be negative"))
	}
	return errors.Join(errs...)
}
