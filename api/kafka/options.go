package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/api/kafka/admin"
	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/fetch"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/kafka/offsets"
	"kalamlog.dev/kalam/api/kafka/produce"
	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/api/kafka/rowrecord"
	"kalamlog.dev/kalam/api/kafka/security"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/tier"
	"kalamlog.dev/kalam/query/admin/broker"
)

// Log is the part of *log.Log that the server and its packages use.
type Log interface {
	node.Log
	admin.Log
	coordinator.Log
	fetch.Log
	offsets.Log
	security.Log
	Lease
	Isolated() *problem.Error
}

// Lease is the part of log.Lease that the server uses.
type Lease interface {
	HasLease() bool
	LeaseHolds() bool
	RenewLease(ctx context.Context) error
}

// Materializer is the part of *materializer.Materializer that the server's packages use.
type Materializer interface {
	admin.Materializer
	fetch.Materializer
	offsets.Materializer
	produce.Materializer
	txn.Materializer
}

// Definitions changes topics on behalf of the caller in ctx: *query.Engine.
type Definitions interface {
	admin.Definitions
	// SetBroker receives the implementation of SQL statements about topics and groups.
	SetBroker(b broker.Broker)
}

// Schemas encodes and decodes records with registered schemas: *schemaregistry.Registry.
type Schemas interface {
	admin.Schemas
	fetch.Schemas
	rowrecord.Payloads
}

// Options configures a Server. Zero means the default.
type Options struct {
	Log          Log                                  // required
	Lease        Lease                                // on the privileges; default Log
	Materializer Materializer                         // required
	Writer       node.Writer                          // required
	Archive      *archive.Archive                     // nil: the topics of tables begin where their log does
	Remote       *tier.Reader                         // nil: topics have no remote segments
	Definitions  Definitions                          // nil: topics cannot be made or changed
	Schemas      Schemas                              // required: those of tables
	Rows         node.Writer                          // of tables; default Writer, which knows no row policies
	IDs          *drafting.IDs                        // of producers; default those of NodeID
	Spreads      func() bool                          // see node.Options; default false
	Cluster      node.Cluster                         // required, also of one node
	Auth         Auth                                 // signs clients in; nil: everybody is root
	Callers      *callers.Watcher                     // reports ended logins; nil: only requests detect them
	SQL          func(context.Context, string) error  // required: runs a statement for the caller of the context
	Throttle     func(*identity.Caller) time.Duration // how long a client waits before its next request; nil: it does not
	ByteRates    ByteRates                            // nil: there are none
	BeginLarge   produce.BeginLarge                   // nil: transactions of more than one log entry cannot commit
	// counts a connection as its caller's until release is called, or says why there are too many;
	// nil: there may be any number
	Connect    func(*identity.Caller) (release func(), err error)
	Clock      clock.Clock  // default the machine's
	Logger     *slog.Logger // default none
	Registerer prometheus.Registerer
	// host:port that clients are told; default the address each of them connected to
	AdvertisedAddress string
	NodeID            int32  // default 1
	ClusterID         string // default "kalam"
	// id of the cluster that the tables were made in, default ClusterID; topic ids are made from it
	Origin          string
	MaxFrameBytes   int // of a request without records, default 1 MiB
	MaxProduceBytes int // of a request with records or assignments, default 32 MiB
	// of records in one response, default 8 MiB; a larger single record still comes whole
	MaxFetchBytes int
	FetchMemory   int           // of records in the responses to all consumers, default 1 GiB
	SessionBytes  int           // of all fetch sessions, default 32 MiB
	MaxGroups     int           // that have members, default 10,000
	IdleTimeout   time.Duration // without a request, default 10 minutes: clients close after 9
	WriteTimeout  time.Duration // for each megabyte of a response, default 1 minute
	DrainTimeout  time.Duration // for requests in progress on Close, default 5 seconds

	Memory *admission.MemoryBudget // has the requests with records; nil: no limit
	Drafts *admission.Gate         // has the bytes of the rows that are made of them; nil: no limit

	// MaxTransactionTimeout limits what producers may ask for, default 15 minutes. It must be less than
	// kafkastate.IdleProducers.
	MaxTransactionTimeout time.Duration

	NoAutoCreation    bool // a Metadata request does not create the topics that it names
	DefaultPartitions int  // of a topic whose creator names no number, default 1

	Retention limit.Retention // of tables that set none, for DescribeConfigs; default 7 days and any size
	TopicTTL  limit.Duration  // of topics that set none, for DescribeConfigs; default unlimited
	// DiskSpace returns the size of the disk and its free bytes, or -1 if they are unknown. It may be nil.
	DiskSpace func() (total, usable int64)
	// KeepsOffsets reports whether the expiry of committed offsets is paused. It may be nil.
	KeepsOffsets func() bool
}

func (o *Options) setDefaults() {
	o.Clock = cmp.Or(o.Clock, clock.Clock(clock.System{}))
	o.Lease = cmp.Or[Lease](o.Lease, o.Log)
	o.Rows = cmp.Or(o.Rows, o.Writer)
	o.NodeID = cmp.Or(o.NodeID, 1)
	o.DefaultPartitions = cmp.Or(o.DefaultPartitions, 1)
	o.MaxTransactionTimeout = cmp.Or(o.MaxTransactionTimeout, 15*time.Minute)
	o.Retention = o.Retention.Or(limit.Retention{Age: limit.Duration(7 * 24 * time.Hour), Bytes: limit.Unlimited})
	o.ClusterID = cmp.Or(o.ClusterID, "kalam")
	o.Origin = cmp.Or(o.Origin, o.ClusterID)
	o.IDs = cmp.Or(o.IDs, drafting.NewIDs(uint64(o.NodeID)))
	o.MaxFrameBytes = cmp.Or(o.MaxFrameBytes, 1<<20)
	o.MaxProduceBytes = cmp.Or(o.MaxProduceBytes, 32<<20)
	o.MaxFetchBytes = cmp.Or(o.MaxFetchBytes, 8<<20)
	o.FetchMemory = cmp.Or(o.FetchMemory, 1<<30)
	o.SessionBytes = cmp.Or(o.SessionBytes, 32<<20)
	o.IdleTimeout = cmp.Or(o.IdleTimeout, 10*time.Minute)
	o.WriteTimeout = cmp.Or(o.WriteTimeout, time.Minute)
	o.DrainTimeout = cmp.Or(o.DrainTimeout, 5*time.Second)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

func (o *Options) validate() error {
	var faults []error
	if o.Log == nil || o.Materializer == nil || o.Writer == nil || o.Cluster == nil || o.SQL == nil || o.Schemas == nil {
		faults = append(faults, errors.New("kafka: Log, Materializer, Writer, Cluster, SQL and Schemas are required"))
	}
	if o.MaxFrameBytes < protocol.HeaderBytes || o.MaxFetchBytes < 1 {
		faults = append(faults, errors.New("kafka: MaxFrameBytes and MaxFetchBytes are too small"))
	}
	if o.AdvertisedAddress != "" {
		if _, _, err := node.SplitAddress(o.AdvertisedAddress); err != nil {
			faults = append(faults, fmt.Errorf("kafka: advertised address %q: %w", o.AdvertisedAddress, err))
		}
	}
	return errors.Join(faults...)
}
