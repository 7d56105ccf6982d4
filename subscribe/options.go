package subscribe

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// Options configures a Registry. Log and Materializer are required. Zero means the default for
// everything else.
type Options struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Clock        clock.Clock           // default: the machine's
	Logger       *slog.Logger          // default: none
	Registerer   prometheus.Registerer // gets the metrics kalam_subscribe_*; default: none
	Node         uint64                // number of this node, default 1

	// Cluster is the id of the cluster. Origin is the id of the cluster that made the tables, which
	// is another one after a restore. Positions of other clusters cause a reset.
	Cluster, Origin string

	// BufferBytes is about how much memory a subscription may hold between two calls of Next,
	// default 1 MiB. A single larger Raft entry is held all the same.
	BufferBytes int
	// TotalBytes is about how much memory the events that wait for all subscribers may take,
	// default 256 MiB.
	TotalBytes int
	// ResultBytes is about how much memory the result of one query with aggregates or ORDER BY may
	// take, default 16 MiB.
	ResultBytes int
	// Progress is how often a subscriber that gets no events is told how far the log is, default 5
	// s.
	Progress time.Duration

	// Select runs a query as the caller in ctx and calls row for each row. It reads the rows of
	// streams that have left the log. Without it these are left out.
	Select func(ctx context.Context, sql string, row func([]expr.Value) error) error

	// Writer writes the table system.live_queries. Without it live queries are not stored.
	Writer *materializer.Writer
	// StoreInterval is how far the stored positions may be behind, default 500 ms.
	StoreInterval time.Duration
	// StoreTimeout is how long Close may take to write the last positions, default 2 s.
	StoreTimeout time.Duration
	// ResumeWithin is how long unnamed live queries that an earlier run of this node has stored can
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
	o.Node = cmp.Or(o.Node, 1)
	o.StoreTimeout = cmp.Or(o.StoreTimeout, 2*time.Second)
	o.StoreInterval = cmp.Or(o.StoreInterval, 500*time.Millisecond)
	o.ResumeWithin = cmp.Or(o.ResumeWithin, 10*time.Minute)
	return o
}
