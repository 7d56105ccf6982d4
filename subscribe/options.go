package subscribe

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/proxy"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/query/read/atleast"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/rerun"
)

// Options configures a Registry. Log and Materializer are required. For all other fields, zero
// selects the default.
type Options struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Clock        clock.Clock           // default: the system clock
	Logger       *slog.Logger          // default: none
	Registerer   prometheus.Registerer // for the kalam_subscribe_* metrics; default: none
	Node         uint64                // number of this node, default 1

	// Cluster is the ID of the cluster. Origin is the ID of the cluster that created the tables,
	// which differs after a restore. Positions from other clusters cause a reset.
	Cluster, Origin string

	// BufferBytes is the approximate memory limit of a subscription between calls of Next, default
	// 1 MiB. A single Raft entry is held even if it is larger.
	BufferBytes int
	// TotalBytes is the approximate memory limit for the pending events of all subscribers, default
	// 256 MiB.
	TotalBytes int
	// ResultBytes is the approximate memory limit for the result of one query, default 16 MiB.
	ResultBytes int
	// Memory limits the results of all queries together. If it is nil, there is no limit.
	Memory *admission.MemoryBudget
	// Admission receives the waits of scans. It may be nil.
	Admission *admission.Monitor
	// Progress is the interval at which a subscriber without events receives the log's position,
	// default 5 s.
	Progress time.Duration

	// Scheduler makes long scans take turns. If it is nil, they never wait.
	Scheduler *admission.Scheduler

	// Select runs a query as the caller in ctx and calls row for each row. It is used to read
	// stream rows that are no longer in the log. If it is nil, those rows are omitted.
	Select func(ctx context.Context, sql string, row func([]datum.Value) error) error

	// Evaluate runs the queries that cannot be maintained incrementally. If it is nil, they are rejected.
	Evaluate rerun.Evaluator
	// Agree lets users who see the same rows share those executions. It may be nil.
	Agree rerun.Comparer
	// UserCores limits the processor time of one user's executions, as a number of cores; default 1.
	UserCores float64

	// Proxy reaches the nodes that serve other Raft groups. If it is not nil, Positions is required.
	Proxy     *proxy.Proxy
	Positions *atleast.Waiter

	// Archive provides the changes that have left the log. If it is nil, Earliest starts in the log.
	Archive *archive.Archive

	// Writer writes the table system.live_queries. If it is nil, live queries are not stored.
	Writer *materializer.Writer
	// StoreInterval is the maximum lag of the stored positions, default 500 ms.
	StoreInterval time.Duration
	// StoreTimeout is how long Close may take to write the last positions, default 2 s.
	StoreTimeout time.Duration
	// ResumeWithin is how long the unnamed live queries that a previous run of this node stored can
	// be resumed, default 10 min.
	ResumeWithin time.Duration
}

func (o Options) withDefaults() Options {
	if o.Clock == nil {
		o.Clock = clock.System{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.BufferBytes = cmp.Or(o.BufferBytes, 1<<20)
	o.TotalBytes = cmp.Or(o.TotalBytes, 256<<20)
	o.ResultBytes = cmp.Or(o.ResultBytes, 16<<20)
	o.Progress = cmp.Or(o.Progress, 5*time.Second)
	o.UserCores = cmp.Or(o.UserCores, 1)
	o.Node = cmp.Or(o.Node, 1)
	o.StoreTimeout = cmp.Or(o.StoreTimeout, 2*time.Second)
	o.StoreInterval = cmp.Or(o.StoreInterval, 500*time.Millisecond)
	o.ResumeWithin = cmp.Or(o.ResumeWithin, 10*time.Minute)
	return o
}

// metrics holds the kalam_subscribe_* metrics.
type metrics struct {
	active   prometheus.Gauge
	attached prometheus.Gauge
	behind   prometheus.Gauge
	errors   prometheus.Counter
	rowsRead prometheus.Counter
	events   event.Counters
}

// newMetrics creates the metrics and registers them with registerer, if it is not nil.
func newMetrics(registerer prometheus.Registerer) *metrics {
	f := metric.New(registerer, "kalam_subscribe_")
	return &metrics{
		active:   f.Gauge("active", "Open subscriptions."),
		attached: f.Gauge("attached", "Subscriptions that are told changes as they happen, by the feed of their table."),
		behind:   f.Gauge("behind", "Subscriptions that read the log by themselves until they have caught up."),
		errors:   f.Counter("errors_total", "Subscriptions that were refused or ended by an error."),
		rowsRead: f.Counter("rows_read_total", "Rows that live queries have read from keyed tables."),
		events:   event.NewCounters(f.Counters("events_total", "Events told to subscribers.", "type")),
	}
}
