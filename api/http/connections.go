package http

import (
	"cmp"
	"context"
	"math"
	"net"
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/sqlapi"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query"
)

// beginSession creates a query engine session for each connection, as PostgreSQL does. A client
// that keeps its connection alive has a session without a token or cookie.
func (s *Server) beginSession(ctx context.Context, c net.Conn) context.Context {
	session := s.options.Engine.NewSession()
	s.sessions.Store(c, session)
	s.httpConns.Add(1)
	if s.isFull() {
		ctx = context.WithValue(ctx, excessKey{}, true)
	}
	return sqlapi.WithSession(admission.NewConnection(ctx), session)
}

// endSession ends the session of a connection that was closed or hijacked.
func (s *Server) endSession(c net.Conn, state http.ConnState) {
	if state != http.StateClosed && state != http.StateHijacked {
		return
	}
	s.httpConns.Add(-1)
	if session, ok := s.sessions.LoadAndDelete(c); ok {
		session.(*query.ClientSession).Close()
	}
}

// connections returns the number of open connections.
func (s *Server) connections() int { return int(s.httpConns.Load()) + s.hijacked.Len() }

// connectionLimit returns how many connections are served.
func (s *Server) connectionLimit() int {
	limit := cmp.Or(s.options.Limits.Connections, math.MaxInt)
	if capacity := s.options.Limits.Capacity; capacity != nil {
		return min(limit, capacity())
	}
	return limit
}

func (s *Server) isFull() bool { return s.connections() > s.connectionLimit() }

// excessKey marks the context of a connection that was accepted above the limit.
type excessKey struct{}

// serveConnected serves a request and then closes its connection if other clients need the
// capacity: the connection exceeds the limit, or more than half of the limit is in use and the
// request is not for the API. A monitor that leaks connections therefore cannot lock out clients.
func (s *Server) serveConnected(w http.ResponseWriter, r *http.Request) {
	if s.connections() > s.connectionLimit()/2 {
		if !strings.HasPrefix(r.URL.Path, "/v1/") || s.isExcess(r) {
			w.Header().Set(echo.HeaderConnection, "close")
		}
	}
	s.echo.ServeHTTP(w, r)
}

// isExcess reports whether r arrived on an excess connection and the limit is still exceeded.
func (s *Server) isExcess(r *http.Request) bool {
	return s.isFull() && r.Context().Value(excessKey{}) != nil
}

// checkConnectionLimit rejects a request on an excess connection, and closes the connection, while
// the limit is exceeded. Monitoring requests are still served.
func (s *Server) checkConnectionLimit(c echo.Context) error {
	r := c.Request()
	if !s.isExcess(r) || !strings.HasPrefix(r.URL.Path, "/v1/") {
		return nil
	}
	c.Response().Header().Set(echo.HeaderConnection, "close")
	return problem.New(problem.Overloaded, "%d connections are open", s.connections()-1).
		WithHint("retry later; limits.connections and the limit of open files (ulimit -n) say how many there may be")
}
