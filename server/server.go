package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	httpapi "kalamlog.dev/kalam/api/http"
	"kalamlog.dev/kalam/api/kafka"
	"kalamlog.dev/kalam/api/postgres"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/cluster"
	"kalamlog.dev/kalam/cluster/archiving"
	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/cluster/expiry"
	"kalamlog.dev/kalam/cluster/timekeeper"
	"kalamlog.dev/kalam/flusher"
	"kalamlog.dev/kalam/flusher/autorepair"
	"kalamlog.dev/kalam/flusher/lake"
	"kalamlog.dev/kalam/flusher/lake/upload"
	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/proxy"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/filestore"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/service/auth"
	"kalamlog.dev/kalam/service/auth/jwt"
	"kalamlog.dev/kalam/subscribe"
)

// Server is a running server. It is safe for concurrent use.
type Server struct {
	config      config.Config
	clock       clock.Clock
	logger      *slog.Logger
	version     string
	fileCommand []string
	publisher   *lake.Publisher
	uploader    *upload.Uploader
	hooks       Hooks
	metrics     *prometheus.Registry
	admission   *admission.Monitor
	scheduler   *admission.Scheduler
	memory      *admission.MemoryBudget
	notReady    readiness.Reasons
	certified   certificates
	peers       *peers
	timekeeper  *timekeeper.Keeper
	core        *core
	audit       *audit.Log
	local       *objstore.Dir    // the data files in the data directory
	store       *filestore.Store // all data files
	archive     *archive.Archive
	backups     *backup.Server
	archiver    *archiving.Archiver // nil without archive.url
	cluster     *cluster.Cluster
	expiry      *expiry.Control
	ids         *drafting.IDs
	engine      *query.Engine
	strategies  *shard.Registry
	flusher     *flusher.Flusher
	debts       atomic.Pointer[flusher.Flusher] // flusher, for the writers that start before it
	repairs     autorepair.Trigger
	disputed    atomic.Bool // see compare.Options.Disputed
	jobs        *cluster.Jobs
	registry    *subscribe.Registry
	proxy       *proxy.Proxy                    // nil on a single node
	callers     atomic.Pointer[callers.Watcher] // from registry; issuers use it once it is set
	issuers     *jwt.Verifier
	auth        *auth.Service
	schemas     *schemaregistry.Registry
	http        *httpapi.Server
	kafka       *kafka.Server    // nil without a listener
	postgres    *postgres.Server // nil without a listener
	profiler    *http.Server     // nil without a listener
	listeners   listeners
	httpPort    *sharedListener // wraps and replaces listeners.http
	stores      closers         // closers of the components that hold data, in opening order

	stopConnectors func() // it may be called again

	doors  sync.WaitGroup // goroutines that accept connections
	failed chan error     // errors from these goroutines
	stop   context.CancelFunc
	done   chan struct{}
	err    error // valid once done is closed
}

// Start starts a server. On return, the server accepts requests. It runs until ctx is done, Close
// is called, or a fatal error occurs.
func Start(ctx context.Context, o Options) (*Server, error) {
	s := &Server{
		config: o.Config, clock: o.Clock, logger: o.Logger, version: o.Version, fileCommand: o.FileCommand, strategies: o.Strategies, metrics: prometheus.NewRegistry(),
		listeners: listeners{http: o.HTTP, kafka: o.Kafka}, failed: make(chan error, 4), done: make(chan struct{}), hooks: o.Hooks,
	}
	began := s.clock.Now()
	ctx, s.stop = context.WithCancel(ctx)
	if err := s.open(ctx); err != nil {
		if cause := ctx.Err(); cause != nil {
			err = fmt.Errorf("stopped while starting: %w", cause)
		} else if s.core != nil && errors.Is(s.core.log.Err(), log.ErrDiverged) {
			err = s.core.log.Err()
		}
		s.stop()
		return nil, errors.Join(err, s.listeners.close(), s.stores.close())
	}
	s.serve()
	s.logger.Info("started", "took", o.Clock.Now().Sub(began))
	go s.run(ctx)
	return s, nil
}

// HTTPAddr returns the address of the HTTP listener.
func (s *Server) HTTPAddr() net.Addr { return s.listeners.http.Addr() }

// KafkaAddr returns the address of the Kafka listener, or nil if there is none.
func (s *Server) KafkaAddr() net.Addr {
	if s.listeners.kafka == nil {
		return nil
	}
	return s.listeners.kafka.Addr()
}

// SetupToken returns the token for setting root's first password, or "" if none is needed. The
// token is not logged, because it gives full control of the server.
func (s *Server) SetupToken() string { return s.auth.SetupToken() }

// Close shuts the server down and returns the same error as Wait.
func (s *Server) Close() error {
	s.stop()
	return s.Wait()
}

// Wait blocks until the server has stopped. It returns the fatal error that stopped the server,
// joined with any shutdown errors, or nil if there were none.
func (s *Server) Wait() error {
	<-s.done
	return s.err
}

// open opens all components in dependency order. The server rejects requests until serve is called.
func (s *Server) open(ctx context.Context) (err error) {
	if s.config, err = withAbsoluteData(s.config); err != nil {
		return err
	}
	if err := s.config.CheckPublic(""); err != nil {
		return err
	}
	s.logger.Info("starting", "version", s.version, "data", s.config.Server.Data)
	if exposed := s.config.Exposed(); len(exposed) > 0 && s.config.Server.Insecure {
		s.logger.Warn("INSECURE: everyone who reaches these addresses may read and change everything until root has a password",
			"addresses", strings.Join(exposed, ", "))
	}
	s.metrics.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	metric.New(s.metrics, "kalam_").Gauges("build_info", "Always 1; the labels tell the build.", "version", "go").
		WithLabelValues(s.version, runtime.Version()).Set(1)
	s.admission = admission.NewMonitor(s.logger.With("part", "admission"), s.metrics)
	s.memory = admission.NewMemoryBudget(s.admission, int64(s.config.RequestMemory()))
	s.memory.Register(s.metrics)
	if err := inOrder(ctx, s.openIssuers, s.listen, s.limitConnections, s.openCertificates, s.openProfiler); err != nil {
		return err
	}
	s.httpPort = newSharedListener(s.listeners.http)
	s.listeners.http = s.httpPort
	defer s.answerWhileStarting()()
	err = inOrder(ctx,
		s.openPeers, s.openClock, s.openCore, s.openCluster, s.openExpiry, s.openStore, s.openBackups, s.openArchiver, s.openSchemas, s.openEngine,
		s.openLake, s.openFlusher, s.startUploader, s.openSubscriptions, s.openAuth, s.openHTTP, s.openKafka, s.openPostgres,
		s.startConnectors, s.closeStoreFirst,
	)
	if err != nil {
		return err
	}
	return s.logFailure() // the first writes may have found damaged files
}

// inOrder runs the steps in order and stops at the first error.
func inOrder(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// serve starts accepting connections.
func (s *Server) serve() {
	s.engine.AcceptForwarded()
	s.doors.Go(func() { s.failed <- s.http.Serve(s.httpPort.borrow()) })
	s.http.AcceptForwarded()
	if s.kafka != nil {
		s.doors.Go(func() { s.failed <- s.kafka.Serve(s.listeners.kafka) })
	}
	if s.postgres != nil {
		s.doors.Go(func() { s.failed <- s.postgres.Serve(s.listeners.postgres) })
	}
	if s.profiler != nil {
		s.doors.Go(func() { s.failed <- s.profiler.Serve(s.listeners.pprof) })
	}
}

// run waits until ctx is done or a fatal error occurs, and then shuts the server down.
func (s *Server) run(ctx context.Context) {
	defer close(s.done)
	defer s.stop()
	failed := s.failure(ctx)
	s.logger.Info("shutting down")
	began := s.clock.Now()
	if errors.Is(failed, errLeaving) {
		failed = s.awaitRemoval(ctx)
	} else {
		_ = s.httpPort.Close() // it may be the listener that failed
		s.resign(context.WithoutCancel(ctx))
		s.stopServing()
	}
	s.err = errors.Join(failed, s.stores.close())
	if s.err == nil {
		s.logger.Info("stopped", "took", s.clock.Now().Sub(began))
	}
}

// resign transfers this node's Raft groups to other nodes. It precedes the wait for running
// requests, because Kafka clients can use no other node while this one leads.
func (s *Server) resign(ctx context.Context) {
	s.http.Drain()
	s.notReady.Set("shutdown", "the server is shutting down") // other nodes do not transfer groups back
	if s.core.log.Err() != nil {
		return
	}
	if err := s.core.log.Membership().Resign(ctx); err != nil {
		s.logger.Info("stopping without a leadership transfer", "reason", err)
	}
}

// failure blocks until a fatal error occurs and returns it. It returns nil if ctx is done first.
func (s *Server) failure(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-s.core.log.Failed():
		return s.logFailure()
	case <-s.cluster.Removed():
		return errRemoved
	case <-s.core.log.Membership().Leaving():
		return errLeaving
	case err := <-s.failed:
		return fmt.Errorf("a listener failed: %w", err)
	}
}

// errLeaving stops the client interfaces of a node that some Raft groups have removed.
var errLeaving = errors.New("this node is being removed")

// awaitRemoval lets the node vote until the remaining Raft groups have removed it or ctx is done.
// The node serves only health checks, so that an orchestrator keeps it running.
func (s *Server) awaitRemoval(ctx context.Context) error {
	defer func() { _ = s.httpPort.Close() }()
	defer s.answerWith(httpapi.LeavingHandler(&s.notReady, s.config.Server.CORSOrigins), 0)()
	s.stopServing()
	select {
	case <-ctx.Done():
		return nil
	case <-s.core.log.Failed():
		return s.logFailure()
	case <-s.cluster.Removed():
		return errRemoved
	}
}

// logFailure returns the fatal error of the log, or nil if it has none.
func (s *Server) logFailure() error {
	switch err := s.core.log.Err(); {
	case err == nil:
		return nil
	case errors.Is(err, log.ErrRemoved):
		return errRemoved
	case errors.Is(err, log.ErrDiverged):
		return err
	default:
		return fmt.Errorf("the log failed, nothing more can be stored: %w", err)
	}
}

// errRemoved stops a node that is no longer a cluster member.
var errRemoved = fmt.Errorf("%w; keep its data directory until the other nodes have restarted or a new backup has passed \"kalam backup verify\"",
	log.ErrRemoved)

// stopServing rejects new requests, closes subscriptions, and waits up to Server.ShutdownTimeout for
// requests in progress.
func (s *Server) stopServing() {
	s.http.Drain()
	s.stopConnectors()
	s.engine.Drain()
	ctx, cancel := context.WithTimeout(context.Background(), s.config.Server.ShutdownTimeout)
	defer cancel()
	var others sync.WaitGroup
	others.Go(func() {
		if err := s.registry.Close(); err != nil {
			s.logger.Warn("end subscriptions", "error", err)
		}
		if s.archiver != nil {
			s.archiver.Interrupt()
		}
		if err := s.backups.Close(); err != nil {
			s.logger.Warn("end backups", "error", err)
		}
		if s.kafka != nil {
			if err := s.kafka.Close(); err != nil {
				s.logger.Warn("close kafka", "error", err)
			}
		}
	})
	if s.postgres != nil {
		others.Go(func() { s.postgres.Shutdown(ctx) })
	}
	if err := s.http.Shutdown(ctx); err != nil {
		s.logger.Warn("requests were broken off", "error", err)
	}
	if s.profiler != nil {
		_ = s.profiler.Close() // interrupting a profile is harmless
	}
	others.Wait()
	s.doors.Wait()
}

// Options configures a server. All fields except HTTP and Kafka are required.
type Options struct {
	Config     config.Config // valid, as config.Load returns it
	Strategies *shard.Registry
	Clock      clock.Clock
	Logger     *slog.Logger
	Version    string // program version, reported in metrics, in backups and to other nodes

	// HTTP and Kafka are listeners to use instead of the addresses in Config. The server closes
	// them, even if Start fails.
	HTTP, Kafka net.Listener

	// FileCommand is the command that reads Parquet and Arrow files for the server. See FileProgram
	// in package api/http.
	FileCommand []string

	Hooks Hooks
}

// Hooks let tests hold a commit, as the fields of materializer.Options do. They may be nil.
type Hooks struct {
	BeforeLargeStep func(ctx context.Context, done, total int)
	BeforeCommit    func(log.GroupID)

	// Engine can change the options of the SQL engine.
	Engine func(*query.Options)
}

// withAbsoluteData returns c with the data directory as an absolute path. The query engine requires
// an absolute path, and messages display it.
func withAbsoluteData(c config.Config) (config.Config, error) {
	abs, err := filepath.Abs(c.Server.Data)
	if err != nil {
		return c, fmt.Errorf("find data directory: %w", err)
	}
	c.Server.Data = abs
	return c, nil
}

// closers is a list of cleanup functions. Its close method calls them in reverse order.
type closers []func() error

func (c *closers) add(f func() error) { *c = append(*c, f) }

func (c *closers) close() error {
	var errs []error
	for _, f := range slices.Backward(*c) {
		errs = append(errs, f())
	}
	*c = nil
	return errors.Join(errs...)
}
