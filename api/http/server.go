package http

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/labstack/echo/v4"
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/api/auth"
	"kalamlog.dev/kalam/api/quota"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/fastlane"
	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/internal/remote"
	"kalamlog.dev/kalam/internal/share"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/subscribe"
)

// Options wires a Server. Zero means the default.
type Options struct {
	Engine       *query.Engine              // required
	Registry     *subscribe.Registry        // required
	Log          *log.Log                   // required
	Materializer *materializer.Materializer // required
	Writer       *materializer.Writer       // required
	IDs          *materializer.IDs          // required: the node's generator, for column defaults
	Auth         *auth.Service              // required: who the callers are
	Audit        *audit.Log                 // is told who does what to the cluster; nil: nobody is
	Clock        clock.Clock                // default the machine's
	Logger       *slog.Logger               // default none
	Registerer   prometheus.Registerer      // metrics kalam_http_*; nil: none
	Gatherer     prometheus.Gatherer        // what /metrics shows; nil: nothing
	Comparer     Comparer                   // answers /v1/cluster/verify; nil: nothing does
	Cluster      Cluster                    // what /v1/cluster shows and changes; nil: nothing
	Backups      Backups                    // what /v1/backup gives; nil: nothing
	Schemas      *schemaregistry.Registry   // required: the schemas of payloads
	NotReady     *readiness.Reasons         // /ready fails while it has a reason; may be nil
	// the listeners are loopback: while nobody signs in, requests by other names are refused
	LoopbackOnly bool
	// sites whose pages may use the server from a browser, as "https://app.example"
	CORSOrigins []string
	// proxies that say who the client of a request is
	Proxies remote.Proxies
	Limits  RequestLimits
	Files   FileProgram // reads rows that come as Parquet or Arrow; without a command they are refused
}

// RequestLimits bound what requests may take of the server. Zero means the default.
type RequestLimits struct {
	Body int64 // bytes of a request that is read as a whole, default 64 MiB
	// bytes of a streamed body of rows, default no limit: it is never held as a whole
	RowsBody int64
	// bytes of a reply of results as one JSON document, default no limit: it is streamed
	Result int64
	Row    int // bytes of one row in a body, default 4 MiB
	// statements and writes at once, default 512; more wait for SlotWait
	InFlight int
	SlotWait time.Duration // default 10 s, then the request is refused as overloaded
	// how long a client may neither send nor take a byte, default 1 minute
	ClientTimeout time.Duration
	// streams and WebSockets included, default no limit; requests on more are refused
	Connections int
	// of each user, and of each address without signing in; default none
	User, Address rights.Limits
	Total         rights.Limits // of each address, whoever the callers are; default none
}

func (o *Options) setDefaults() {
	setDefault(&o.Clock, clock.Clock(clock.System{}))
	setDefault(&o.Limits.Body, 64<<20)
	setDefault(&o.Limits.Row, 4<<20)
	setDefault(&o.Limits.InFlight, 512)
	setDefault(&o.Limits.SlotWait, 10*time.Second)
	setDefault(&o.Limits.ClientTimeout, time.Minute)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Gatherer == nil {
		o.Gatherer = prometheus.NewRegistry()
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
	for name, missing := range map[string]bool{
		"Engine": o.Engine == nil, "Registry": o.Registry == nil, "Log": o.Log == nil,
		"Materializer": o.Materializer == nil, "Writer": o.Writer == nil, "IDs": o.IDs == nil, "Auth": o.Auth == nil,
		"Schemas": o.Schemas == nil,
	} {
		if missing {
			faults = append(faults, fmt.Errorf("api: Options.%s is required", name))
		}
	}
	return errors.Join(faults...)
}

// Server answers HTTP requests. It is safe for concurrent use.
type Server struct {
	engine       *query.Engine
	registry     *subscribe.Registry
	log          *log.Log
	materializer *materializer.Materializer
	writer       *materializer.Writer
	ids          *materializer.IDs
	auth         *auth.Service
	schemas      *schemaregistry.Registry
	audit        *audit.Log
	quotas       *quota.Quotas
	clock        clock.Clock
	logger       *slog.Logger
	gatherer     prometheus.Gatherer
	cluster      Cluster
	comparer     Comparer
	backups      Backups
	limits       RequestLimits
	guard        *originGuard
	proxies      remote.Proxies

	echo      *echo.Echo
	http      *fastlane.Front
	metrics   *metrics
	boot      string        // begins every request id of this process
	requests  atomic.Uint64 // numbers them
	slots     chan struct{} // one for each statement or write in progress
	shares    *share.Gate   // of the slots
	files     FileProgram
	fileSlots fileSlots
	buffers   sync.Pool    // *[]byte, first buffers of bodies and replies
	zippers   sync.Pool    // *gzip.Writer
	sessions  sync.Map     // *query.ClientSession by net.Conn
	plain     atomic.Int64 // connections that net/http has
	hijacked  hijackedConns
	workers   *workers // of the WebSockets
	draining  atomic.Bool
	notReady  *readiness.Reasons
}

// New returns a Server that answers once it is given listeners. The caller closes what is in o
// after the Server.
func New(o Options) (*Server, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	o.setDefaults()
	guard, err := newOriginGuard(func() bool { return o.LoopbackOnly && o.Auth.IsOpen() }, o.CORSOrigins)
	if err != nil {
		return nil, err
	}
	s := &Server{
		engine: o.Engine, registry: o.Registry, log: o.Log, materializer: o.Materializer, writer: o.Writer, ids: o.IDs,
		auth: o.Auth, schemas: o.Schemas, audit: o.Audit, clock: o.Clock, logger: o.Logger, gatherer: o.Gatherer, cluster: o.Cluster, comparer: o.Comparer, backups: o.Backups, limits: o.Limits,
		guard: guard, proxies: o.Proxies, notReady: o.NotReady,
		boot: bootID(), slots: make(chan struct{}, o.Limits.InFlight), workers: newWorkers(),
		files: o.Files, shares: share.NewGate(o.Limits.InFlight / userShare),
	}
	s.quotas = quota.New(quota.Options{
		Clock: o.Clock, Rights: func() *rights.Rights { return o.Materializer.Catalog().Rights() },
		User: o.Limits.User, Address: o.Limits.Address, Total: o.Limits.Total,
	})
	s.metrics = newMetrics(o.Registerer, s.connections)
	s.buffers.New = func() any { b := make([]byte, 0, bufferBytes); return &b }
	s.zippers.New = func() any {
		w, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level exists
		return w
	}
	s.echo = s.router()
	if len(o.CORSOrigins) > 0 {
		s.echo.Pre(crossOriginHeaders(o.CORSOrigins))
	}
	s.echo.Pre(s.withCaller) // behind the headers, without which a page could not read a refusal
	server := &http.Server{
		Handler:           http.HandlerFunc(s.serveConnected),
		ConnContext:       s.beginSession,
		ConnState:         s.endSession,
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		ErrorLog:          slog.NewLogLogger(o.Logger.Handler(), slog.LevelDebug),
	}
	s.http = fastlane.New(server, "GET "+rowsPrefix, "POST "+rowsPrefix)
	return s, nil
}

// ServeHTTP answers one request, for tests and for servers that embed this one.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.echo.ServeHTTP(w, r) }

// Quotas counts what callers take of the server, at its other doors too.
func (s *Server) Quotas() *quota.Quotas { return s.quotas }

// Serve accepts connections until Shutdown or Close, then returns nil.
func (s *Server) Serve(l net.Listener) error {
	if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve http: %w", err)
	}
	return nil
}

// Drain makes /health say 503, so that load balancers send new requests elsewhere. Requests are
// still answered.
func (s *Server) Drain() { s.draining.Store(true) }

// Shutdown drains, takes no more connections and returns when every request has been answered, or
// with an error when ctx is done. Subscriptions end when their registry closes, which the caller
// does at the same time.
func (s *Server) Shutdown(ctx context.Context) error {
	s.Drain()
	defer s.workers.close()
	s.hijacked.leave()
	if err := s.http.Shutdown(ctx); err != nil {
		return errors.Join(fmt.Errorf("shut down http: %w", err), s.http.Close(), s.hijacked.wait(ctx))
	}
	return s.hijacked.wait(ctx)
}

// Close breaks off every connection.
func (s *Server) Close() error {
	s.Drain()
	s.hijacked.breakOff()
	err := s.http.Close()
	s.workers.close()
	return err
}

// reply writes v as the whole JSON body.
func (s *Server) reply(c echo.Context, status int, v any) {
	s.replyJSON(c, status, append(encode(v), '\n'))
}

// encode returns a wire type as JSON, without the escapes that embedding in HTML would need. Wire
// types always encode.
func encode(v any) []byte {
	var body bytes.Buffer
	enc := json.NewEncoder(&body)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		panic(fmt.Errorf("encode %T: %w", v, err))
	}
	return bytes.TrimSuffix(body.Bytes(), []byte{'\n'})
}

var jsonType = []string{echo.MIMEApplicationJSON}

// replyJSON writes body, which is JSON. That the client may be gone is no concern of the server.
func (s *Server) replyJSON(c echo.Context, status int, body []byte) {
	h := c.Response().Header()
	h[echo.HeaderContentType] = jsonType
	if status == http.StatusServiceUnavailable {
		h.Set(echo.HeaderRetryAfter, "1")
	}
	c.Response().WriteHeader(status)
	if _, err := c.Response().Write(body); err != nil {
		s.logger.Debug("write reply", "error", err)
	}
}
