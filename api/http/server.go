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

	"kalamlog.dev/kalam/api/iceberg"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/internal/concurrent/share"
	"kalamlog.dev/kalam/internal/net/fastlane"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/service/auth"
	"kalamlog.dev/kalam/service/quota"
	"kalamlog.dev/kalam/service/sessions"
	"kalamlog.dev/kalam/subscribe"
)

// Options configures a Server. A zero field selects the default.
type Options struct {
	Engine       *query.Engine              // required
	Registry     *subscribe.Registry        // required
	Log          *log.Log                   // required
	Materializer *materializer.Materializer // required
	Writer       *materializer.Writer       // required
	IDs          *drafting.IDs              // required: the node's generator, for column defaults
	Auth         *auth.Service              // required: authenticates callers
	Audit        *audit.Log                 // records administrative actions; may be nil
	Clock        clock.Clock                // default: the system clock
	Logger       *slog.Logger               // default: no logging
	Registerer   prometheus.Registerer      // registers kalam_http_*; may be nil
	Gatherer     prometheus.Gatherer        // serves /metrics; may be nil
	Comparer     Comparer                   // serves /v1/cluster/verify; may be nil
	Cluster      Cluster                    // serves /v1/cluster; may be nil
	Backups      Backups                    // serves /v1/backup; may be nil
	Schemas      *schemaregistry.Registry   // required: the schemas of payloads
	Iceberg      *iceberg.Catalog           // serves /iceberg; may be nil
	NotReady     *readiness.Reasons         // /ready fails while it has a reason; may be nil
	// LoopbackOnly indicates that all listeners are on loopback. While authentication is not
	// required, requests for other host names are rejected.
	LoopbackOnly bool
	// CORSOrigins lists the sites whose pages may use the server, such as "https://app.example".
	CORSOrigins []string
	// Public is the directory that is served at /. If it is empty, / redirects to the console.
	Public string
	// CheckPublic fails if Public must not be served now. It is required with Public.
	CheckPublic func() error
	// PostgresPort is reported to clients, unless it is 0.
	PostgresPort int
	// Proxies lists the proxies that are trusted to report the client of a request.
	Proxies remote.Proxies
	Limits  RequestLimits
	Files   FileProgram // reads Parquet and Arrow bodies; they are rejected if it has no command
}

// RequestLimits limits the server resources that requests may use. A zero field selects the
// default.
type RequestLimits struct {
	Body int64 // maximum bytes of a fully buffered request, default 64 MiB
	// RowsBody is the maximum size in bytes of a body of rows. It is unlimited by default, because
	// the body is streamed.
	RowsBody int64
	// Result is the maximum size in bytes of results sent as one JSON document. It is unlimited by
	// default, because the response is streamed.
	Result int64
	Row    int // maximum bytes of one row in a body, default 4 MiB
	// InFlight is the maximum number of concurrent statements and writes, default 512. Further
	// requests wait for up to SlotWait.
	InFlight int
	SlotWait time.Duration // default 10 s, after which the request is rejected as overloaded
	// ClientTimeout is how long a client may stall while sending or reading, default 1 minute.
	ClientTimeout time.Duration
	// Connections is the maximum number of connections, including streams and WebSockets. It is
	// unlimited by default. Requests on excess connections are rejected.
	Connections int
	// User limits each user, and Address each unauthenticated address. The default is no limit.
	User, Address rights.Limits
	Total         rights.Limits // limits each address across all callers; default no limit
	Sessions      sessions.Limits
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
	var errs []error
	for name, missing := range map[string]bool{
		"Engine": o.Engine == nil, "Registry": o.Registry == nil, "Log": o.Log == nil,
		"Materializer": o.Materializer == nil, "Writer": o.Writer == nil, "IDs": o.IDs == nil, "Auth": o.Auth == nil,
		"Schemas": o.Schemas == nil,
	} {
		if missing {
			errs = append(errs, fmt.Errorf("api: Options.%s is required", name))
		}
	}
	return errors.Join(errs...)
}

// Server serves HTTP requests. It is safe for concurrent use.
type Server struct {
	postgresPort int

	engine       *query.Engine
	registry     *subscribe.Registry
	log          *log.Log
	materializer *materializer.Materializer
	writer       *materializer.Writer
	ids          *drafting.IDs
	auth         *auth.Service
	schemas      *schemaregistry.Registry
	iceberg      *iceberg.Catalog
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

	echo        *echo.Echo
	http        *fastlane.Front
	metrics     *metrics
	boot        string        // prefix of this process's request IDs
	requests    atomic.Uint64 // sequence number of request IDs
	slots       chan struct{} // one for each statement or write in progress
	shares      *share.Gate   // each user's share of the slots
	files       FileProgram
	fileSlots   fileSlots
	buffers     sync.Pool    // *[]byte, initial buffers for bodies and responses
	compressors sync.Pool    // *gzip.Writer
	sessions    sync.Map     // *query.ClientSession by net.Conn
	httpConns   atomic.Int64 // number of connections that are not hijacked
	hijacked    hijackedConns
	sqlSessions *sessions.Registry
	lockWaits   lockWaits
	workers     *workers // run WebSocket requests
	draining    atomic.Bool
	notReady    *readiness.Reasons
}

// New returns a Server, which starts serving when Serve is called. The caller must close the
// components in o after the Server.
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
		guard: guard, proxies: o.Proxies, notReady: o.NotReady, iceberg: o.Iceberg,
		boot: bootID(), slots: make(chan struct{}, o.Limits.InFlight), workers: newWorkers(), postgresPort: o.PostgresPort,
		files: o.Files, shares: share.NewGate(o.Limits.InFlight / userShare),
		sqlSessions: sessions.New(o.Engine, o.Registry.Callers(), o.Limits.Sessions),
	}
	s.quotas = quota.New(quota.Options{
		Clock: o.Clock, Rights: func() *rights.Rights { return o.Materializer.Catalog().Rights() },
		User: o.Limits.User, Address: o.Limits.Address, Total: o.Limits.Total,
	})
	s.metrics = newMetrics(o.Registerer, s.connections)
	s.buffers.New = func() any { b := make([]byte, 0, bufferBytes); return &b }
	s.compressors.New = func() any {
		w, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
		return w
	}
	o.Log.OnIsolated(s.hijacked.dismissSockets)
	s.echo = s.router()
	if len(o.CORSOrigins) > 0 {
		s.echo.Pre(crossOriginHeaders(o.CORSOrigins))
	}
	s.echo.Pre(s.withPages(o.Public, o.CheckPublic))
	s.echo.Pre(s.withCaller) // after CORS, so that a page can read an authentication error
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

// ServeHTTP serves one request. It is used by tests and by servers that embed this one.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.echo.ServeHTTP(w, r) }

// Quotas returns the callers' resource quotas, which the server's other interfaces share.
func (s *Server) Quotas() *quota.Quotas { return s.quotas }

// Serve accepts connections until Shutdown or Close, then returns nil.
func (s *Server) Serve(l net.Listener) error {
	if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve http: %w", err)
	}
	return nil
}

// Drain makes /health return 503, so that load balancers send new requests elsewhere. Requests are
// still served.
func (s *Server) Drain() { s.draining.Store(true) }

// Shutdown drains the server, stops accepting connections and returns when every request has been
// answered, or with an error when ctx is done. Subscriptions end when their registry closes, which
// the caller must do concurrently.
func (s *Server) Shutdown(ctx context.Context) error {
	s.Drain()
	defer s.workers.close()
	defer s.sqlSessions.Close(ctx)
	s.lockWaits.stop()
	s.hijacked.shutdown()
	if err := s.http.Shutdown(ctx); err != nil {
		return errors.Join(fmt.Errorf("shut down http: %w", err), s.http.Close(), s.hijacked.wait(ctx))
	}
	return s.hijacked.wait(ctx)
}

// Close aborts every connection.
func (s *Server) Close() error {
	s.Drain()
	s.hijacked.abort()
	s.lockWaits.stop()
	err := s.http.Close()
	s.sqlSessions.Close(context.Background())
	s.workers.close()
	return err
}

// reply writes v as the JSON response body.
func (s *Server) reply(c echo.Context, status int, v any) {
	s.replyJSON(c, status, append(encode(v), '\n'))
}

// encode returns a wire type as JSON without HTML escaping. Encoding a wire type cannot fail.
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

// replyJSON writes an encoded JSON body. A write error means that the client has disconnected, and
// is only logged.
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
