package http

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/api/http/admin"
	"kalamlog.dev/kalam/api/http/fileprogram"
	"kalamlog.dev/kalam/api/http/forward"
	"kalamlog.dev/kalam/api/http/hijack"
	"kalamlog.dev/kalam/api/http/live"
	"kalamlog.dev/kalam/api/http/metrics"
	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/rowapi"
	"kalamlog.dev/kalam/api/http/sqlapi"
	"kalamlog.dev/kalam/api/http/ws"
	"kalamlog.dev/kalam/api/iceberg"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/net/fastlane"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/proxy"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/session/profile"
	"kalamlog.dev/kalam/query/write/scratch"
	"kalamlog.dev/kalam/service/auth"
	"kalamlog.dev/kalam/service/quota"
	"kalamlog.dev/kalam/service/sessions"
	"kalamlog.dev/kalam/service/slots"
	"kalamlog.dev/kalam/subscribe"
)

// Options configures a Server. A zero field selects the default.
type Options struct {
	Admission *admission.Monitor // receives the waits of requests; may be nil

	Engine       *query.Engine              // required
	Registry     *subscribe.Registry        // required
	Log          *log.Log                   // required
	Materializer *materializer.Materializer // required
	Writer       *materializer.Writer       // required
	IDs          *drafting.IDs              // required: the node's generator, for column defaults
	Auth         *auth.Service              // required: authenticates callers
	Audit        *audit.Log                 // records administrative actions; may be nil
	Memory       *admission.MemoryBudget    // default: no limit
	Disk         scratch.Disk               // for the data of slow clients; default: it stays in memory
	Clock        clock.Clock                // default: the system clock
	Logger       *slog.Logger               // default: no logging
	Registerer   prometheus.Registerer      // registers kalam_http_*; may be nil
	Gatherer     prometheus.Gatherer        // serves /metrics; may be nil
	Comparer     admin.Comparer             // serves /v1/cluster/verify; may be nil
	Cluster      admin.Cluster              // serves /v1/cluster; may be nil
	Backups      admin.Backups              // serves /v1/backup; may be nil
	Schemas      *schemaregistry.Registry   // required: the schemas of payloads
	Proxy        *proxy.Proxy               // reaches the Raft groups of other nodes; may be nil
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
	Files   fileprogram.Program // reads Parquet and Arrow bodies; they are rejected if it has no command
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
	// Capacity returns a further limit of connections, which changes with those of other protocols. It
	// may be nil.
	Capacity func() int
	// User limits each user, and Address each unauthenticated address. The default is no limit.
	User, Address rights.Limits
	Total         rights.Limits // limits each address across all callers; default no limit
	Sessions      sessions.Limits
}

func (o *Options) setDefaults() {
	o.Clock = cmp.Or(o.Clock, clock.Clock(clock.System{}))
	o.Limits.Body = cmp.Or(o.Limits.Body, 64<<20)
	o.Limits.Row = cmp.Or(o.Limits.Row, 4<<20)
	o.Limits.InFlight = cmp.Or(o.Limits.InFlight, 512)
	o.Limits.SlotWait = cmp.Or(o.Limits.SlotWait, 10*time.Second)
	o.Limits.ClientTimeout = cmp.Or(o.Limits.ClientTimeout, time.Minute)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Gatherer == nil {
		o.Gatherer = prometheus.NewRegistry()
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
	options Options
	guard   *originGuard
	quotas  *quota.Quotas
	slots   *slots.Pool
	reader  *request.Reader
	metrics *metrics.Set

	rows    *rowapi.Handler
	sql     *sqlapi.Handler
	live    *live.Handler
	sockets *ws.Handler

	forwarder *forward.Forwarder
	guests    *echo.Echo // the routes for other nodes

	echo      *echo.Echo
	http      *fastlane.Front
	boot      string        // prefix of this process's request IDs
	requests  atomic.Uint64 // sequence number of request IDs
	sessions  sync.Map      // *query.ClientSession by net.Conn
	httpConns atomic.Int64  // number of connections that are not hijacked
	hijacked  hijack.Conns
	draining  atomic.Bool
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
	s := &Server{options: o, guard: guard, boot: bootID(), echo: echo.New()}
	s.quotas = quota.New(quota.Options{
		Clock: o.Clock, Rights: func() *rights.Rights { return o.Materializer.Catalog().Rights() },
		User: o.Limits.User, Address: o.Limits.Address, Total: o.Limits.Total,
		DefaultRates: func() rights.ByteRates { return profile.DefaultRates(o.Materializer.Catalog()) },
	})
	s.metrics = metrics.New(o.Registerer, s.connections)
	s.slots = slots.New(o.Limits.InFlight, o.Limits.SlotWait, s.quotas, o.Registry.Callers(), o.Admission)
	o.Log.OnIsolated(s.hijacked.Dismiss)
	s.createHandlers()
	s.addRoutes()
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
	s.http = fastlane.New(server, "GET "+rowapi.Prefix, "POST "+rowapi.Prefix)
	return s, nil
}

func (s *Server) createHandlers() {
	o, timeout := &s.options, s.options.Limits.ClientTimeout
	s.reader = &request.Reader{
		Log: o.Log, Positions: o.Engine.Positions(), Auth: o.Auth, Quotas: s.quotas, Memory: o.Memory, Disk: o.Disk, Clock: o.Clock, ClientTimeout: timeout,
	}
	s.forwarder = &forward.Forwarder{Proxy: o.Proxy, Log: o.Log, Materializer: o.Materializer, Reader: s.reader, ClientTimeout: timeout}
	s.guests = s.newGuests()
	s.rows = &rowapi.Handler{
		Engine: o.Engine, Log: o.Log, Proxy: o.Proxy, Materializer: o.Materializer, Writer: o.Writer, IDs: o.IDs, Quotas: s.quotas, Slots: s.slots,
		Files: &fileprogram.Runner{Program: o.Files, MaxRow: o.Limits.Row}, Reader: s.reader, Metrics: s.metrics,
		Clock: o.Clock, ClientTimeout: timeout, MaxBody: o.Limits.RowsBody, MaxRow: o.Limits.Row,
	}
	s.sql = &sqlapi.Handler{
		Engine: o.Engine, Sessions: sessions.New(o.Engine, o.Registry.Callers(), o.Limits.Sessions), Auth: o.Auth, Quotas: s.quotas,
		Reader: s.reader, Clock: o.Clock, ClientTimeout: timeout, MaxBody: o.Limits.Body, MaxResult: o.Limits.Result,
	}
	s.live = &live.Handler{
		Engine: o.Engine, Registry: o.Registry, Log: o.Log, Quotas: s.quotas, Reader: s.reader, Conns: &s.hijacked, Metrics: s.metrics,
		Clock: o.Clock, Logger: o.Logger, ClientTimeout: timeout, MaxBody: o.Limits.Body,
	}
	s.sockets = ws.New(ws.Options{
		Router: s.echo, Rows: s.rows, Live: s.live, Engine: o.Engine, Sessions: s.sql.Sessions, Log: o.Log, Auth: o.Auth,
		Reader: s.reader, Conns: &s.hijacked, Metrics: s.metrics, ClientTimeout: timeout, MaxAnswer: o.Limits.Body,
	})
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
	defer s.sockets.Close()
	defer s.sql.Sessions.Close(ctx)
	s.slots.Stop()
	s.hijacked.Shutdown()
	if s.options.Proxy != nil {
		defer s.options.Proxy.Drain(ctx)
	}
	if err := s.http.Shutdown(ctx); err != nil {
		return errors.Join(fmt.Errorf("shut down http: %w", err), s.http.Close(), s.hijacked.Wait(ctx))
	}
	return s.hijacked.Wait(ctx)
}

// Close aborts every connection.
func (s *Server) Close() error {
	s.Drain()
	s.hijacked.Abort()
	s.slots.Stop()
	err := s.http.Close()
	s.sql.Sessions.Close(context.Background())
	s.sockets.Close()
	return err
}

// Admit acquires a slot for a statement of another protocol. The statement must run in the returned
// context, and pass its error to done.
func (s *Server) Admit(ctx context.Context) (_ context.Context, done func(error), err error) {
	ctx, slot, err := s.slots.Hold(ctx, s.slots.StatementUnits(ctx))
	return ctx, slot.End, err
}
