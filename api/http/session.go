package http

import (
	"context"
	"net"
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query"
)

type sessionKey struct{}

// beginSession makes each connection a session of the query engine, as a connection to PostgreSQL
// is one: clients that keep it alive have one without a token or a cookie.
func (s *Server) beginSession(ctx context.Context, c net.Conn) context.Context {
	session := s.engine.NewSession()
	s.sessions.Store(c, session)
	s.plain.Add(1)
	if s.isFull() {
		ctx = context.WithValue(ctx, excessKey{}, true)
	}
	return context.WithValue(ctx, sessionKey{}, session)
}

// endSession ends the session of a connection that has closed, or left HTTP behind.
func (s *Server) endSession(c net.Conn, state http.ConnState) {
	if state != http.StateClosed && state != http.StateHijacked {
		return
	}
	s.plain.Add(-1)
	if session, ok := s.sessions.LoadAndDelete(c); ok {
		session.(*query.ClientSession).Close()
	}
}

// connections returns how many there are.
func (s *Server) connections() int { return int(s.plain.Load() + s.hijacked.count.Load()) }

func (s *Server) isFull() bool {
	return s.limits.Connections > 0 && s.connections() > s.limits.Connections
}

// excessKey marks the context of connections that came when there were too many.
type excessKey struct{}

// serveConnected answers a request of a connection, and closes the connection afterwards if it
// would take room that others need: it is one too many, or half of all are in use and the request
// is not for the API. A monitor that leaks its connections thus cannot lock out clients.
func (s *Server) serveConnected(w http.ResponseWriter, r *http.Request) {
	if limit := s.limits.Connections; limit > 0 && s.connections() > limit/2 {
		if !strings.HasPrefix(r.URL.Path, "/v1/") || s.isExcess(r) {
			w.Header().Set(echo.HeaderConnection, "close")
		}
	}
	s.echo.ServeHTTP(w, r)
}

// isExcess reports whether r came on a connection too many, and there are still too many.
func (s *Server) isExcess(r *http.Request) bool {
	return s.isFull() && r.Context().Value(excessKey{}) != nil
}

// checkRoom refuses a request on a connection too many, as long as there are too many, and closes
// that. Whoever watches the server is still answered.
func (s *Server) checkRoom(c echo.Context) error {
	r := c.Request()
	if !s.isExcess(r) || !strings.HasPrefix(r.URL.Path, "/v1/") {
		return nil
	}
	c.Response().Header().Set(echo.HeaderConnection, "close")
	return problem.New(problem.Overloaded, "%d connections are open", s.connections()-1).
		WithHint("retry later; limits.connections and the limit of open files (ulimit -n) say how many there may be")
}

// sessionOf returns the session of a request's connection, nil if it came by none.
func sessionOf(ctx context.Context) *query.ClientSession {
	session, _ := ctx.Value(sessionKey{}).(*query.ClientSession)
	return session
}
