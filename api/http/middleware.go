package http

import (
	"context"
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

	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/security/identity"
)

// requestContext is the context of a request. Middleware adds values to it in place, which avoids
// copying the request for each value.
type requestContext struct {
	context.Context //nolint:containedctx // this type is a context
	id              string
}

type requestIDKey struct{}

// Value implements context.Context.
func (c *requestContext) Value(key any) any {
	if _, ok := key.(requestIDKey); ok {
		return c.id
	}
	return c.Context.Value(key)
}

// requestID returns the ID that observe assigned to the request of ctx.
func requestID(ctx context.Context) string {
	id, _ := ctx.Value(requestIDKey{}).(string)
	return id
}

// setCaller stores the caller in the context of r and returns r. If r has not passed through
// observe, it returns a copy.
func setCaller(r *http.Request, caller identity.Caller) *http.Request {
	if ctx, ok := r.Context().(*requestContext); ok {
		ctx.Context = identity.NewContext(ctx.Context, caller)
		return r
	}
	return r.WithContext(identity.NewContext(r.Context(), caller))
}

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
		start := s.clock.Now()
		r := c.Request()
		id := s.takeRequestID(r)
		r = r.WithContext(&requestContext{Context: s.proxies.Resolve(r.Context(), r), id: id})
		c.SetRequest(r)
		header := c.Response().Header()
		header[echo.HeaderXRequestID] = []string{id}
		header[echo.HeaderXContentTypeOptions] = nosniff
		if needsHSTS(r) {
			header.Set(echo.HeaderStrictTransportSecurity, "max-age=31536000") // one year
		}
		if s.log.Isolated() != nil { // a load balancer can then choose another node
			header.Set(echo.HeaderConnection, "close")
		}
		s.metrics.inFlight.Inc()
		defer func() {
			s.metrics.inFlight.Dec()
			took := s.clock.Now().Sub(start)
			s.metrics.observe(r.Method, c.Path(), c.Response().Status, took)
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
		if caller, ok := identity.FromContext(r.Context()); ok {
			if err := s.quotas.Request(&caller); err != nil {
				return err
			}
			return next(c)
		}
		if isSessionPath(r.URL.Path) { // an expired access token must not prevent a refresh
			r.Header.Del(echo.HeaderAuthorization)
		}
		caller, err := s.auth.FromRequest(r)
		if err != nil {
			return err
		}
		if err := s.quotas.Request(&caller); err != nil {
			return err
		}
		c.SetRequest(setCaller(r, caller))
		return next(c)
	}
}

// takeRequestID returns the client's request ID if it is short and printable, and generates one
// otherwise.
func (s *Server) takeRequestID(r *http.Request) string {
	if id := r.Header.Get(echo.HeaderXRequestID); id != "" && len(id) <= 64 && printable(id) {
		return id
	}
	var text [32]byte
	return string(strconv.AppendUint(append(append(text[:0], s.boot...), '-'), s.requests.Add(1), 10))
}

func printable(s string) bool {
	for i := range len(s) {
		if s[i] <= ' ' || s[i] > '~' {
			return false
		}
	}
	return true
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
	if !s.logger.Enabled(r.Context(), slog.LevelDebug) {
		return
	}
	s.logger.LogAttrs(r.Context(), slog.LevelDebug, "request", slog.String("request_id", id), slog.String("method", r.Method),
		slog.String("path", r.URL.Path), slog.Int("status", c.Response().Status), slog.Int64("bytes", c.Response().Size),
		slog.Duration("took", took), slog.String("remote", remote.Address(r)))
}
