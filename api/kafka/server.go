package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/kafka/acl"
	"kalamlog.dev/kalam/api/kafka/admin"
	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/fetch"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/kafka/offsets"
	"kalamlog.dev/kalam/api/kafka/produce"
	"kalamlog.dev/kalam/api/kafka/security"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/api/kafka/topicconfig"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/concurrent/leader"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
)

// Server speaks the Kafka protocol on any number of listeners. Safe for concurrent use.
type Server struct {
	o       Options
	keys    *registry
	metrics *metrics

	node         *node.Node
	topics       *topic.Directory
	offsets      *offsets.Service
	groups       *coordinator.Coordinator
	acls         *acl.Authorizer
	transactions *txn.Coordinator
	produce      *produce.Service
	fetch        *fetch.Service
	admin        *admin.Service
	security     *security.Service

	// ctx ends when the server drains: whatever waits for something to happen answers with what
	// there is.
	ctx   context.Context
	drain context.CancelFunc
	wg    sync.WaitGroup // connections and background work

	writes context.Context // ends hangUpGrace after ctx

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
	s.ctx, s.drain = context.WithCancel(context.Background())
	s.writes, _ = outlive(s.ctx)
	s.assemble()
	var err error
	if s.keys, err = newRegistry(s); err != nil {
		return nil, err
	}
	s.metrics = newMetrics(s)
	if o.Definitions != nil {
		o.Definitions.SetBroker(s.admin)
	}
	s.topics.WarnOfSharedNames(o.Logger)
	s.wg.Go(s.maintain)
	return s, nil
}

// assemble creates the parts of the server, each after those that it uses.
func (s *Server) assemble() {
	o := &s.o
	s.node = node.New(node.Options{
		NodeID: o.NodeID, ClusterID: o.ClusterID, AdvertisedAddress: o.AdvertisedAddress,
		Cluster: o.Cluster, Log: o.Log, Writer: o.Writer, Logger: o.Logger,
		Spreads: func() bool { return o.Spreads != nil && o.Spreads() },
	})
	s.topics = topic.NewDirectory(o.Materializer.Catalog, o.Origin, o.Log.End)
	s.offsets = offsets.New(s.ctx, offsets.Options{
		Node: s.node, Topics: s.topics, Log: o.Log, Materializer: o.Materializer, Archive: o.Archive, Remote: o.Remote, Logger: o.Logger,
	})
	s.groups = coordinator.New(coordinator.Options{
		Node: s.node, Topics: s.topics, Offsets: s.offsets, Log: o.Log, Materializer: o.Materializer,
		KeepsOffsets: o.KeepsOffsets, MaxGroups: o.MaxGroups, Clock: o.Clock, Logger: o.Logger,
	})
	s.acls = acl.New(o.Materializer.Catalog, s.topics, s.groups)
	s.produce, s.transactions = produce.New(produce.Options{
		Node: s.node, Topics: s.topics, Offsets: s.offsets, ACLs: s.acls, Log: o.Log, Materializer: o.Materializer,
		Definitions: o.Definitions, Rows: o.Rows, Schemas: o.Schemas, IDs: o.IDs, Clock: o.Clock, Logger: o.Logger,
		BeginLarge: o.BeginLarge, Registerer: o.Registerer, Drafts: o.Drafts,
	}, txn.Options{
		Node: s.node, Groups: s.groups, Log: o.Log, Materializer: o.Materializer,
		IDs: o.IDs, MaxTimeout: o.MaxTransactionTimeout, Clock: o.Clock, Logger: o.Logger,
	})
	s.fetch = fetch.New(s.ctx, fetch.Options{
		Node: s.node, Topics: s.topics, Offsets: s.offsets, Log: o.Log, Materializer: o.Materializer,
		Archive: o.Archive, Remote: o.Remote, Schemas: o.Schemas, Clock: o.Clock, Logger: o.Logger,
		MaxBytes: o.MaxFetchBytes, Memory: o.FetchMemory, SessionBytes: o.SessionBytes,
	})
	s.admin = admin.New(admin.Options{
		Node: s.node, Topics: s.topics, Offsets: s.offsets, ACLs: s.acls, Groups: s.groups, Transactions: s.transactions,
		Log: o.Log, Materializer: o.Materializer, Definitions: o.Definitions, Schemas: o.Schemas,
		Clock: o.Clock, Logger: o.Logger, NoAutoCreation: o.NoAutoCreation, DefaultPartitions: o.DefaultPartitions,
		Defaults: topicconfig.Defaults{Retention: o.Retention, TTL: o.TopicTTL}, MaxTransactionTimeout: o.MaxTransactionTimeout,
		DiskSpace: o.DiskSpace,
	})
	s.security = security.New(security.Options{
		Node: s.node, Topics: s.topics, Log: o.Log, Materializer: o.Materializer,
		Auth: o.Auth, SQL: o.SQL, Clock: o.Clock, Logger: o.Logger,
	})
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
		case err != nil && !errors.Is(err, net.ErrClosed): // out of descriptors, or the client has left
			s.o.Logger.Warn("kafka: accept failed, retrying", "error", err)
			clock.Sleep(s.ctx, acceptPause)
		case err != nil:
			return fmt.Errorf("accept Kafka connection: %w", err)
		default:
			s.start(nc)
		}
	}
}

// acceptPause keeps a server that is out of file descriptors from spinning.
const acceptPause = 50 * time.Millisecond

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
	s.fetch.Close()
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

// maintenanceInterval is how often the coordinators do their periodic work.
const maintenanceInterval = time.Second

// maintain runs the periodic work of both coordinators while this node leads. It returns when the
// server drains.
func (s *Server) maintain() {
	ticker := time.NewTicker(maintenanceInterval)
	defer ticker.Stop()
	leader.Loop{
		Await: leader.Receive(ticker.C),
		Leads: s.node.Leads,
		Step: func(ctx context.Context) bool {
			s.groups.Step(ctx)
			s.transactions.Step(ctx)
			return true
		},
	}.Run(identity.NewContext(s.ctx, identity.Root))
}
