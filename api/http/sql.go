package http

import (
	"runtime"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/query"
)

// sql runs one or more statements. Small results are sent in one piece with their length. Larger
// results are streamed while the statement runs, so the server buffers at most bufferBytes.
func (s *Server) sql(c echo.Context) error {
	var w wire.SQLRequest
	if err := s.readJSON(c, stricter(s.limits.Body, int64(s.ownLimits(c).Body)), &w, sqlShape); err != nil {
		return s.rejectSQL(c, &w, err)
	}
	request, err := s.sqlRequest(c, w)
	if err != nil {
		return s.rejectSQL(c, &w, err)
	}
	out := s.newResultWriter(c)
	defer out.close()
	sink, err := newSink(out, c.Request().Header.Get(echo.HeaderAccept), s.clock)
	if err != nil {
		return s.rejectSQL(c, &w, err)
	}
	if w.Session == "" {
		err = s.engine.Run(c.Request().Context(), request, sink)
	} else {
		err = s.runInSession(c, w.Session, request, sink)
	}
	if err != nil {
		noteExceeded(c, err)
		return sink.fail(err)
	}
	return sink.finish()
}

func (s *Server) sqlRequest(c echo.Context, w wire.SQLRequest) (q query.Request, err error) {
	own := s.ownLimits(c)
	q = query.Request{Session: sessionOf(c.Request().Context()), SQL: w.SQL, Namespace: w.Namespace, NotAtomic: w.Atomic != nil && !*w.Atomic, Describe: w.Describe}
	q.Interface = "http"
	if c.Request().Context().Value(connectionKey{}) != nil {
		q.Interface = "websocket"
	}
	if q.Postgres = w.Dialect == "postgres"; !q.Postgres && w.Dialect != "" && w.Dialect != "kalam" {
		return q, problem.New(problem.BadRequest, "there is no dialect %q", w.Dialect).WithHint("use kalam or postgres")
	}
	const longest = int64(time.Duration(1<<63-1) / time.Millisecond)
	if w.TimeoutMS < 0 || w.TimeoutMS > longest {
		return q, problem.New(problem.BadRequest, "timeout_ms is no time: %d", w.TimeoutMS)
	}
	q.Timeout = stricter(time.Duration(w.TimeoutMS)*time.Millisecond, own.Statement)
	if q.Quota, err = queryQuota(w); err != nil {
		return q, err
	}
	q.Quota, q.UserMemory = q.Quota.Within(query.Quota{Memory: own.QueryMemory}), own.QueryMemory
	if strings.TrimSpace(w.SQL) == "" {
		return q, problem.New(problem.BadRequest, "sql is missing").WithHint(`send {"sql": "SELECT 1"}`)
	}
	if q.Params, err = sqlParams(w.Params); err != nil {
		return q, err
	}
	if q.AtLeast, err = s.position(c.Request().Context(), w.AtLeast); err != nil {
		return q, err
	}
	q.IdempotencyKey = c.Request().Header.Get("Idempotency-Key")
	if q.IdempotencyKey != "" {
		q.OnReplay = func() { c.Response().Header().Set("Idempotency-Replayed", "true") }
	}
	q.Renew = func(caller identity.Caller) (identity.Caller, error) {
		if _, _, basic := c.Request().BasicAuth(); basic { // the password may have changed
			return s.auth.FromRequest(c.Request())
		}
		return s.auth.Renew(caller)
	}
	return q, checkIdempotencyKey(q.IdempotencyKey)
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
