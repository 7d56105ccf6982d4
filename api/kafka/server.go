package kafka

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/broker"
)

// Log is what the server needs of the log: *log.Log.
type Log interface {
	materializer.Progress
	Read(p log.Partition, from log.Offset, maxBytes int) ([]log.Record, error)
	AfterEnd(p log.Partition, end log.Offset, f func()) (stop func(), err error)
	Start(p log.Partition) log.Offset
	End(p log.Partition) log.Offset
	OffsetAtTime(p log.Partition, micros int64) (log.Offset, int64, error)
	ResetAt() int64
	Corrected(stored int64) int64
	Barrier(ctx context.Context) (log.Position, error)
	Isolated() *problem.Error
	HasLease() bool
	LeaseHolds() bool
	RenewLease(ctx context.Context) error
	AwaitLeases(ctx context.Context)
	Segments(p log.Partition) ([]log.SegmentInfo, error)
	Scan(p log.Partition, from, end log.Offset) (*log.Scan, error)
}

// Materializer is what the server needs of the materializer: *materializer.Materializer.
type Materializer interface {
	Catalog() *catalog.Catalog
	OnCatalogChange(f func(*catalog.Catalog))
	View() (*materializer.View, error)
	Row(t *catalog.Table, p log.PartitionID, key []byte) (materializer.KeyedRow, log.Position, error)
	AccessFence(caller *identity.Caller) (log.Position, bool)
	AwaitAccess(ctx context.Context, l materializer.Progress, caller *identity.Caller) error
	StableEnd(p log.Partition) (log.Offset, error)
	OpenTransactions(p log.Partition, f func(kafkastate.Producer)) error
	Deleted(p log.Partition) (log.Offset, error)
	Producers(p log.Partition, f func(kafkastate.Producer)) error
	Held(p log.Partition, producer int64, f func(log.BatchAt)) error
	Preview(b *mutation.Batch, now int64) (*materializer.Preview, error)
	Aborted(p log.Partition, from log.Offset, f func(kafkastate.EndedTransaction)) error
}

// Definitions changes topics on behalf of the caller in ctx: *query.Engine.
type Definitions interface {
	CreateTopic(ctx context.Context, t catalog.TopicChange) error
	AlterTopic(ctx context.Context, name string, dryRun bool, change func(*catalog.TopicChange) error) error
	DropTopic(ctx context.Context, name string) error
	// SetBroker receives the server, for SQL statements about topics and groups.
	SetBroker(b broker.Broker)
}

// Writer stores committed offsets: *materializer.Writer.
type Writer interface {
	Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error)
}

// Options configures a Server. Zero means the default.
type Options struct {
	Log          Log                                  // required
	Materializer Materializer                         // required
	Writer       Writer                               // required
	Archive      *archive.Archive                     // nil: the topics of tables begin where their log does
	Definitions  Definitions                          // nil: topics cannot be made or changed
	Schemas      Schemas                              // required: those of tables
	Rows         RowWriter                            // of tables; default Writer, which knows no row policies
	IDs          *drafting.IDs                        // of producers; default those of NodeID
	Cluster      Cluster                              // required, also of one node
	Auth         Auth                                 // signs clients in; nil: everybody is root
	Callers      *callers.Watcher                     // reports ended logins; nil: only requests detect them
	SQL          func(context.Context, string) error  // required: runs a statement for the caller of the context
	Throttle     func(*identity.Caller) time.Duration // how long a client waits before its next request; nil: it does not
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
	MaxProduceBytes int // of a request with records, default 32 MiB
	// of records in one response, default 8 MiB; a larger single record still comes whole
	MaxFetchBytes int
	FetchMemory   int           // of records in the responses to all consumers, default 1 GiB
	SessionBytes  int           // of all fetch sessions, default 32 MiB
	IdleTimeout   time.Duration // without a request, default 10 minutes: clients close after 9
	WriteTimeout  time.Duration // for each megabyte of a response, default 1 minute
	DrainTimeout  time.Duration // for requests in progress on Close, default 5 seconds

	// MaxTransactionTimeout limits what producers may ask for, default 15 minutes. It must be less than
	// kafkastate.IdleProducers.
	MaxTransactionTimeout time.Duration

	NoAutoCreation    bool // a Metadata request does not create the topics that it names
	DefaultPartitions int  // of a topic whose creator names no number, default 1

	Retention limit.Retention // of tables that set none, for DescribeConfigs; default 7 days and any size
}

func (o *Options) setDefaults() {
	setDefault(&o.Clock, clock.Clock(clock.System{}))
	setDefault(&o.Rows, RowWriter(o.Writer))
	setDefault(&o.NodeID, 1)
	setDefault(&o.DefaultPartitions, 1)
	setDefault(&o.MaxTransactionTimeout, 15*time.Minute)
	o.Retention = o.Retention.Or(limit.Retention{Age: limit.Duration(7 * 24 * time.Hour), Bytes: limit.Unlimited})
	setDefault(&o.ClusterID, "kalam")
	setDefault(&o.Origin, o.ClusterID)
	setDefault(&o.IDs, drafting.NewIDs(uint64(o.NodeID)))
	setDefault(&o.MaxFrameBytes, 1<<20)
	setDefault(&o.MaxProduceBytes, 32<<20)
	setDefault(&o.MaxFetchBytes, 8<<20)
	setDefault(&o.FetchMemory, 1<<30)
	setDefault(&o.SessionBytes, 32<<20)
	setDefault(&o.IdleTimeout, 10*time.Minute)
	setDefault(&o.WriteTimeout, time.Minute)
	setDefault(&o.DrainTimeout, 5*time.Second)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

func (o *Options) validate() error {
	var faults []error
	if o.Log == nil || o.Materializer == nil || o.Writer == nil || o.Cluster == nil || o.SQL == nil || o.Schemas == nil {
		faults = append(faults, errors.New("kafka: Log, Materializer, Writer, Cluster, SQL and Schemas are required"))
	}
	if o.MaxFrameBytes < headerBytes || o.MaxFetchBytes < 1 {
		faults = append(faults, errors.New("kafka: MaxFrameBytes and MaxFetchBytes are too small"))
	}
	if o.AdvertisedAddress != "" {
		if _, _, err := splitAddress(o.AdvertisedAddress); err != nil {
			faults = append(faults, fmt.Errorf("kafka: advertised address %q: %w", o.AdvertisedAddress, err))
		}
	}
	return errors.Join(faults...)
}

// Server speaks the Kafka protocol on any number of listeners. Safe for concurrent use.
type Server struct {
	o            Options
	keys         *registry
	topics       topicCache
	nextCatalog  atomic.Pointer[chan struct{}] // closed and replaced when the catalog changes
	groups       *coordinator.Coordinator
	transactions *txn.Coordinator
	metrics      *metrics

	// ctx ends when the server drains: whatever waits for something to happen answers with what
	// there is.
	ctx   context.Context
	drain context.CancelFunc
	wg    sync.WaitGroup // connections, and what is gathered for them

	ahead    atomic.Int64 // bytes that are gathered for requests to come
	shares   fetchShares
	shared   sharedBatches
	sessions *fetchSessions

	// mu guards what follows. It is not held while anything blocks.
	mu        sync.Mutex
	draining  bool
	listeners map[net.Listener]struct{}
	conns     map[*conn]struct{}
}

// New returns a Server that serves nothing yet.
func New(o Options) (*Server, error) {
	o.setDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	s := &Server{o: o, listeners: make(map[net.Listener]struct{}), conns: make(map[*conn]struct{})}
	s.groups = coordinator.New(coordinator.Options{
		Node: localNode{s}, NodeID: o.NodeID, Log: o.Log, Materializer: o.Materializer,
		Clock: o.Clock, Logger: o.Logger,
	})
	s.transactions = txn.New(txn.Options{
		Node: localNode{s}, Groups: s.groups, Rows: stagedRows{s}, Log: o.Log, Materializer: o.Materializer,
		IDs: o.IDs, MaxTimeout: o.MaxTransactionTimeout, Clock: o.Clock, Logger: o.Logger,
	})
	var err error
	if s.keys, err = newRegistry(s); err != nil {
		return nil, err
	}
	if s.metrics, err = newMetrics(o.Registerer); err != nil {
		return nil, err
	}
	s.sessions = newFetchSessions(o.Clock, o.SessionBytes, s.metrics)
	s.ctx, s.drain = context.WithCancel(context.Background())
	if o.Registerer != nil {
		if err := o.Registerer.Register(lagCollector{s}); err != nil {
			return nil, fmt.Errorf("register Kafka metrics: %w", err)
		}
	}
	if o.Definitions != nil {
		o.Definitions.SetBroker(sqlBroker{s})
	}
	s.watchCatalog()
	s.warnOfSharedNames()
	s.wg.Go(s.maintain)
	return s, nil
}

// Serve accepts connections until Close, then returns nil. It owns l.
func (s *Server) Serve(l net.Listener) error {
	if !s.addListener(l) {
		return l.Close()
	}
	for {
		nc, err := l.Accept()
		switch {
		case s.ctx.Err() != nil:
			if err == nil {
				_ = nc.Close()
			}
			return nil
		case err != nil && temporary(err):
			s.o.Logger.Warn("kafka: accept failed, retrying", "error", err)
			s.pause(acceptPause)
		case err != nil:
			return fmt.Errorf("accept Kafka connection: %w", err)
		default:
			s.start(nc)
		}
	}
}

// acceptPause keeps a server that is out of file descriptors from spinning.
const acceptPause = 50 * time.Millisecond

// temporary reports whether an Accept may succeed when tried again: out of descriptors, or a client
// that hung up at once.
func temporary(err error) bool { return !errors.Is(err, net.ErrClosed) }

func (s *Server) pause(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-s.ctx.Done():
	}
}

func (s *Server) addListener(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining {
		return false
	}
	s.listeners[l] = struct{}{}
	return true
}

// start serves nc in its own goroutine, or refuses it. As Kafka does, it then closes the connection
// without a word: the client has asked nothing that could be answered.
func (s *Server) start(nc net.Conn) {
	c := newConn(s, nc)
	err := s.count(&c.peer, s.callerOf(&c.peer))
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || s.draining {
		s.metrics.refused.Inc()
		c.peer.release()
		_ = nc.Close()
		return
	}
	s.conns[c] = struct{}{}
	s.metrics.connections.Inc()
	s.wg.Go(func() {
		c.serve()
		c.peer.release()
		s.metrics.connections.Dec()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.conns, c)
	})
}

// Close stops accepting, lets requests in progress answer, and returns when every connection is
// closed. What waits (a long poll, a member joining a group) answers at once. It is idempotent.
func (s *Server) Close() error {
	s.drain()
	errs := s.stopIntake()
	s.groups.Stop()
	force := time.AfterFunc(s.o.DrainTimeout, s.closeConns)
	defer force.Stop()
	s.wg.Wait()
	s.groups.Wait()
	s.sessions.close()
	return errs
}

func (s *Server) stopIntake() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.draining = true
	var errs []error
	for l := range s.listeners {
		if err := l.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
		delete(s.listeners, l)
	}
	for c := range s.conns {
		c.stopReading()
	}
	return errors.Join(errs...)
}

func (s *Server) closeConns() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		_ = c.net.Close()
	}
}

// address is the host and port that p is told to reach this node at.
func (s *Server) address(p *peer) (string, int32) {
	advertised := s.o.AdvertisedAddress
	if advertised == "" {
		advertised = p.local
	}
	host, port, err := splitAddress(advertised)
	if err != nil { // a listener without host and port, such as a pipe
		return advertised, 0
	}
	return host, port
}

func splitAddress(address string) (string, int32, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, err
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return host, int32(n), err
}
