// Package sqlapi serves POST /v1/sql and the SQL sessions of HTTP clients.
package sqlapi

import (
	"context"
	"net/http"
	"runtime"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/http/sink"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/service/auth"
	"kalamlog.dev/kalam/service/quota"
	"kalamlog.dev/kalam/service/sessions"
)

// Handler serves the routes. It is safe for concurrent use.
type Handler struct {
	Engine        *query.Engine
	Sessions      *sessions.Registry
	Auth          *auth.Service
	Quotas        *quota.Quotas
	Reader        *request.Reader
	Clock         clock.Clock
	ClientTimeout time.Duration
	MaxBody       int64 // bytes of a request
	MaxResult     int64 // bytes of a JSON response; 0 means no limit
}

// FailureKey is the key in the echo.Context of the error of a failed statement. Run may report that
// error in the response instead of returning it.
const FailureKey = "failure"

type (
	sessionKey    struct{} // of the engine session of a request's connection
	connectionKey struct{} // of a context that ends with the WebSocket of a request
	onAppliedKey  struct{} // of the OnApplied function of a request
)

// WithSession returns the context for the requests of a connection that has an engine session.
func WithSession(ctx context.Context, session *query.ClientSession) context.Context {
	return context.WithValue(ctx, sessionKey{}, session)
}

// WithSocket returns the context for the requests of a WebSocket. Their sessions end with ctx.
func WithSocket(ctx context.Context) context.Context {
	return context.WithValue(ctx, connectionKey{}, ctx)
}

// WithOnApplied returns the context for a request that has f as its query.Request.OnApplied.
func WithOnApplied(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, onAppliedKey{}, f)
}

// Run runs one or more statements. Small results are sent in one piece with their length. Larger
// results are streamed while the statement runs, so the server buffers only a part of them.
func (s *Handler) Run(c echo.Context) error {
	var w wire.SQLRequest
	release, err := s.read(c, &w)
	defer release()
	if err != nil {
		return s.rejectSQL(c, &w, err)
	}
	q, err := s.sqlRequest(c, w)
	if err != nil {
		return s.rejectSQL(c, &w, err)
	}
	out := response.NewWriter(c, s.ClientTimeout)
	defer out.Close()
	results, err := sink.New(out, c.Request().Header.Get(echo.HeaderAccept), s.Clock, s.MaxResult)
	if err != nil {
		return s.rejectSQL(c, &w, err)
	}
	if w.Session == "" {
		err = s.Engine.Run(c.Request().Context(), q, results)
	} else {
		err = s.runInSession(c, w.Session, q, results)
	}
	if err != nil {
		c.Set(FailureKey, err)
		return results.Fail(err)
	}
	return results.Finish()
}

// read decodes a request once it has the memory to run. release must be called even after an error.
func (s *Handler) read(c echo.Context, w *wire.SQLRequest) (release func(), err error) {
	ctx, release := c.Request().Context(), func() {}
	raw, done, err := s.Reader.Buffer(c, s.Reader.BodyLimit(ctx, s.MaxBody))
	if err != nil {
		return release, err
	}
	defer done()
	if bytes := admission.StatementMemory(raw); bytes > admission.Negligible {
		id := gjson.GetBytes(raw, "session").Str
		if session, err := s.Sessions.Find(ctx, id); err == nil && session.HoldsLocks() {
			ctx = admission.WithLocks(ctx)
		}
		if release, err = s.Reader.Reserve(ctx, bytes); err != nil {
			w.Session = id
			return func() {}, err
		}
	}
	return release, request.ParseJSON(raw, w, "body", sqlShape)
}

func (s *Handler) sqlRequest(c echo.Context, w wire.SQLRequest) (q query.Request, err error) {
	caller, _ := identity.FromContext(c.Request().Context())
	own := s.Quotas.Of(&caller)
	session, _ := c.Request().Context().Value(sessionKey{}).(*query.ClientSession) // nil without a connection
	q = query.Request{Session: session, SQL: w.SQL, Namespace: w.Namespace, NotAtomic: w.Atomic != nil && !*w.Atomic, Describe: w.Describe}
	q.Interface = "http"
	if c.Request().Context().Value(connectionKey{}) != nil {
		q.Interface = "websocket"
	}
	if q.Postgres, err = request.IsPostgres(w.Dialect); err != nil {
		return q, err
	}
	const longest = int64(time.Duration(1<<63-1) / time.Millisecond)
	if w.TimeoutMS < 0 || w.TimeoutMS > longest {
		return q, problem.New(problem.BadRequest, "timeout_ms is no time: %d", w.TimeoutMS)
	}
	q.Timeout = request.Stricter(time.Duration(w.TimeoutMS)*time.Millisecond, own.Statement)
	if q.Quota, err = queryQuota(w); err != nil {
		return q, err
	}
	q.Quota, q.UserMemory = q.Quota.Within(query.Quota{Memory: own.QueryMemory}), own.QueryMemory
	if q.Function, err = functionOf(&w); err != nil {
		return q, err
	}
	if q.Params, err = request.SQLParams(w.Params); err != nil {
		return q, err
	}
	if q.AtLeast, err = s.Reader.Position(c.Request().Context(), w.AtLeast); err != nil {
		return q, err
	}
	q.Token = w.AtLeast
	q.IdempotencyKey = c.Request().Header.Get("Idempotency-Key")
	if q.IdempotencyKey != "" {
		q.OnReplay = func() { c.Response().Header().Set("Idempotency-Replayed", "true") }
		q.OnApplied, _ = c.Request().Context().Value(onAppliedKey{}).(func())
	}
	q.Renew = func(caller identity.Caller) (identity.Caller, error) {
		if _, _, basic := c.Request().BasicAuth(); basic { // the password may have changed
			return s.Auth.FromRequest(c.Request())
		}
		return s.Auth.Renew(caller)
	}
	return q, request.CheckIdempotencyKey(q.IdempotencyKey)
}

// minQueryMemory is the minimum memory in bytes that a query needs.
const minQueryMemory = 16 << 20

// queryQuota returns the resource limits for each query of a request.
func queryQuota(w wire.SQLRequest) (own query.Quota, err error) {
	if w.Threads < 0 {
		return own, problem.New(problem.BadRequest, "threads is no number of threads: %d", w.Threads)
	}
	own.Threads = min(w.Threads, runtime.NumCPU()) // each is an operating system thread
	if w.MemoryLimit == "" {
		return own, nil
	}
	if own.Memory, err = size.Parse(w.MemoryLimit); err != nil {
		return own, problem.New(problem.BadRequest, "memory_limit: %s", err)
	}
	if own.Memory < minQueryMemory {
		return own, problem.New(problem.BadRequest, "memory_limit is too small: %s", w.MemoryLimit).WithHint("a query needs at least %s", size.Bytes(minQueryMemory))
	}
	return own, nil
}

// sqlShape is an example of an SQL request, for error hints.
const sqlShape = `{"sql": "...", "params": [...], "at_least": "...", "namespace": "...", "timeout_ms": 1000, "memory_limit": "256MiB", "threads": 1, "atomic": true}`

// runInSession runs a request in the session with an ID, and sets the headers that describe it.
func (s *Handler) runInSession(c echo.Context, id string, r query.Request, out query.Sink) (err error) {
	ctx, header := c.Request().Context(), c.Response().Header()
	r.SessionName = id
	if id == wire.NewSession {
		connection, _ := ctx.Value(connectionKey{}).(context.Context)
		if id, err = s.Sessions.Open(ctx, connection, r.IdempotencyKey); err != nil {
			return err
		}
	}
	session, err := s.Sessions.Find(ctx, id)
	if err != nil {
		return s.Engine.Settle(ctx, r, out, err)
	}
	header.Set(wire.SessionHeader, id)
	err = session.Run(ctx, r, out)
	name := wire.TransactionHeader
	if c.Response().Committed {
		name = http.TrailerPrefix + name
	}
	header.Set(name, [...]string{query.Idle: wire.Idle, query.InTransaction: wire.InTransaction, query.Failed: wire.Failed}[session.Status()])
	return err
}

// rejectSQL fails the open transaction of an invalid request, and returns cause. w may be incomplete.
func (s *Handler) rejectSQL(c echo.Context, w *wire.SQLRequest, cause error) error {
	ctx := c.Request().Context()
	if w.Session == "" || ctx.Value(connectionKey{}) != nil { // a WebSocket tells the session itself
		return cause
	}
	if session, err := s.Sessions.Find(ctx, w.Session); err == nil {
		session.Missed(ctx, c.Request().Header.Get("Idempotency-Key"), "")
	}
	return cause
}

// CloseSession serves DELETE /v1/sessions/{id}.
func (s *Handler) CloseSession(c echo.Context) error {
	session, err := s.Sessions.Find(c.Request().Context(), c.Param("id"))
	if err != nil {
		return err
	}
	session.Close(c.Request().Context())
	return response.JSON(c, http.StatusOK, struct{}{})
}
