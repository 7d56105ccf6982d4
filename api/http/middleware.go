package http

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/account"
	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/rowapi"
	"kalamlog.dev/kalam/api/http/sqlapi"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/security/identity"
)

// bootID returns a random prefix that distinguishes this process's request IDs from those of other
// processes.
func bootID() string {
	var b [4]byte
	_, _ = rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

// observe wraps every request. It assigns a request ID, converts a panic to an internal error,
// updates the metrics and logs the request at debug level.
func (s *Server) observe(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) (err error) {
		start := s.options.Clock.Now()
		r := c.Request()
		id := s.takeRequestID(r)
		r = r.WithContext(&request.Context{Context: s.options.Proxies.Resolve(r.Context(), r), ID: id, Logger: s.options.Logger})
		c.SetRequest(r)
		header := c.Response().Header()
		header[echo.HeaderXRequestID] = []string{id}
		header[echo.HeaderXContentTypeOptions] = nosniff
		if needsHSTS(r) {
			header.Set(echo.HeaderStrictTransportSecurity, "max-age=31536000") // one year
		}
		if s.options.Log.Isolated() != nil { // a load balancer can then choose another node
			header.Set(echo.HeaderConnection, "close")
		}
		s.metrics.InFlight.Inc()
		defer func() {
			s.metrics.InFlight.Dec()
			took := s.options.Clock.Now().Sub(start)
			s.metrics.Observe(r.Method, c.Path(), c.Response().Status, took)
			s.logAccess(c, id, took)
		}()
		defer s.recover(c)
		if err = s.guard.check(r); err == nil {
			err = s.checkConnectionLimit(c)
		}
		if err == nil {
			err = next(c)
		}
		if err != nil {
			c.Error(err)
		}
		return nil
	}
}

// nosniff tells browsers to trust the content type of a response.
var nosniff = []string{"nosniff"}

// needsHSTS reports whether the response should set Strict-Transport-Security. Browsers apply the
// header to all ports of a host, so it is omitted for localhost and for requests to a non-default
// port, where the host may also run servers without TLS.
func needsHSTS(r *http.Request) bool {
	if remote.Scheme(r) != "https" {
		return false
	}
	host := remote.Host(r)
	return host != "localhost" && !strings.Contains(host, ":")
}

// withCaller authenticates a request and applies the caller's rate limit. A request from a
// WebSocket or from an embedding program already has a caller.
func (s *Server) withCaller(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		r := c.Request()
		caller, known := identity.FromContext(r.Context())
		if !known {
			if account.IsSessionPath(r.URL.Path) { // an expired access token must not prevent a refresh
				r.Header.Del(echo.HeaderAuthorization)
			}
			var err error
			if caller, err = s.options.Auth.FromRequest(r); err != nil {
				return err
			}
			c.SetRequest(request.SetCaller(r, caller))
		}
		if err := s.quotas.Request(&caller); err != nil {
			return err
		}
		return next(c)
	}
}

// takeRequestID returns the client's request ID if it is short and printable, and generates one
// otherwise.
func (s *Server) takeRequestID(r *http.Request) string {
	if id := r.Header.Get(echo.HeaderXRequestID); id != "" && len(id) <= 64 && request.IsPrintable(id) {
		return id
	}
	var text [32]byte
	return string(strconv.AppendUint(append(append(text[:0], s.boot...), '-'), s.requests.Add(1), 10))
}

// recover responds to a request whose handler panicked. http.ErrAbortHandler, which aborts the
// connection deliberately, is passed on to net/http.
func (s *Server) recover(c echo.Context) {
	v := recover()
	if v == nil {
		return
	}
	if err, ok := v.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		panic(v)
	}
	s.fail(c, fmt.Errorf("panic: %v\n%s", v, debug.Stack()))
}

func (s *Server) logAccess(c echo.Context, id string, took time.Duration) {
	r := c.Request()
	if !s.options.Logger.Enabled(r.Context(), slog.LevelDebug) {
		return
	}
	s.options.Logger.LogAttrs(r.Context(), slog.LevelDebug, "request", slog.String("request_id", id), slog.String("method", r.Method),
		slog.String("path", r.URL.Path), slog.Int("status", c.Response().Status), slog.Int64("bytes", c.Response().Size),
		slog.Duration("took", took), slog.String("remote", remote.Address(r)))
}

// inSlot runs a request in a slot, which it holds while its body arrives and its response is read.
func (s *Server) inSlot(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		units := 1
		if c.Path() != rowapi.WriteRoute {
			units = s.slots.StatementUnits(c.Request().Context())
		}
		r, _ := c.Request().Context().(*request.Context) // set by observe
		ctx, slot, err := s.slots.Hold(r.Context, units)
		if err != nil {
			return err
		}
		r.Context = admission.WithRequest(ctx, &admission.Request{Patience: s.options.Limits.SlotWait})
		defer func() {
			failure, _ := c.Get(sqlapi.FailureKey).(error)
			slot.End(failure)
		}()
		return next(c)
	}
}
