package http

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"kalamlog.dev/kalam/api/iceberg"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/readiness"
)

// StartingHandler serves requests until the Server exists: /health with 200, /metrics with the
// public metrics, and everything else with 503 and the reasons. Callers cannot be authenticated
// yet, because users and rights are part of the state that is being opened.
func StartingHandler(reasons *readiness.Reasons, public prometheus.Gatherer) http.Handler {
	e := unavailable("starting", func() string { return cmp.Or(reasons.String(), "opening the data directory") })
	e.GET("/metrics", echo.WrapHandler(promhttp.HandlerFor(public, promhttp.HandlerOpts{})))
	return e
}

// LeavingHandler replaces the Server on a node that some Raft groups have removed. Callers cannot
// be authenticated there, because the node's users and privileges may be stale.
func LeavingHandler(reasons *readiness.Reasons) http.Handler {
	return unavailable("leaving", reasons.String)
}

// unavailable returns a router that answers /health with 200, and everything else with 503.
func unavailable(status string, reason func() string) *echo.Echo {
	e := echo.New()
	e.Match([]string{http.MethodGet, http.MethodHead}, "/health", func(c echo.Context) error {
		return c.JSON(http.StatusOK, wire.Health{Status: status, Reason: reason()})
	})
	e.HTTPErrorHandler = func(_ error, c echo.Context) {
		p := errNotReady("the node is " + status + ": " + reason())
		c.Response().Header().Set(echo.HeaderRetryAfter, "1")
		// A write error means that the client has disconnected.
		if strings.HasPrefix(c.Request().URL.Path, schemaregistry.Prefix+"/") {
			_ = schemaregistry.NewError(http.StatusServiceUnavailable, p.Message, p.Hint).Reply(c)
			return
		}
		if w := wireError(p); iceberg.Serves(c.Request().URL.Path) {
			_ = iceberg.Refuse(c, http.StatusServiceUnavailable, &w)
			return
		}
		_ = c.JSON(http.StatusServiceUnavailable, wire.ErrorReply{Error: wireError(p)})
	}
	return e
}

func errNotReady(reason string) *problem.Error {
	return problem.New(problem.NotReady, "%s", reason).WithHint("retry later, or use another node")
}
