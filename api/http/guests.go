package http

import (
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/rowapi"
	"kalamlog.dev/kalam/api/iceberg"
	"kalamlog.dev/kalam/subscribe"
)

// isForwarded reports whether a route may need the rows of a table outside the query engine, which
// forwards its own work. Of live queries, only polls are forwarded as requests.
func (r *route) isForwarded() bool {
	return strings.HasPrefix(r.path, rowapi.Prefix) || iceberg.Serves(r.path) || r.path == "/v1/subscribe" || strings.HasSuffix(r.path, "/ack")
}

// newGuests returns the router for the requests of other nodes. Those have authenticated the callers, checked
// the origins, and counted the requests against quotas and in metrics.
func (s *Server) newGuests() *echo.Echo {
	e := echo.New()
	e.HTTPErrorHandler = s.errorHandler
	e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			defer s.recover(c)
			return next(c)
		}
	})
	return e
}

// withForwarding registers a route for other nodes, and returns its handler for clients.
func (s *Server) withForwarding(r *route, handler echo.HandlerFunc) echo.HandlerFunc {
	if s.options.Proxy == nil || !r.isForwarded() {
		return handler
	}
	s.guests.Add(r.method, r.path, unescaped(s.forwarder.Host(s.options.Logger)(handler)))
	return s.forwarder.Front(r.path != rowapi.WriteRoute, handler)
}

// AcceptForwarded begins to serve the requests and live queries of other nodes.
func (s *Server) AcceptForwarded() {
	if s.options.Proxy == nil {
		return
	}
	s.options.Proxy.Handle(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case subscribe.HostPath:
			s.options.Registry.Host(w, r)
		case rowapi.RunPath:
			s.rows.HostRun(w, r.WithContext(&request.Context{Context: r.Context(), ID: s.takeRequestID(r), Logger: s.options.Logger}))
		default:
			s.guests.ServeHTTP(w, r)
		}
	}))
}
