package http

import (
	"cmp"
	"context"
	_ "embed" // for openapi.json
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/service/slots"
)

// readyTimeout limits how long /ready waits for a leader.
const readyTimeout = 5 * time.Second

//go:embed openapi.json
var openAPIDocument []byte

// health serves load balancers. It returns 200 while the server accepts requests and 503 while it
// drains.
func (s *Server) health(c echo.Context) error {
	if err := explainOrigin(c); err != nil {
		return err
	}
	if s.draining.Load() {
		return response.JSON(c, http.StatusServiceUnavailable, wire.Health{Status: "draining"})
	}
	return response.JSON(c, http.StatusOK, wire.Health{Status: "ok"})
}

// ready returns 200 if this node can serve a read of all acknowledged writes: the log has a leader
// and this node has caught up with it. Placed groups do not count, because one without a majority would
// take all nodes out of service.
func (s *Server) ready(c echo.Context) error {
	if s.draining.Load() {
		return slots.ErrShuttingDown()
	}
	if reason := s.options.NotReady.String(); reason != "" {
		return errNotReady("the node is not ready: " + reason)
	}
	everywhere := log.AllGroups &^ s.options.Log.Placement().Placed()
	for i, leader := range s.options.Log.Leaders() {
		if leader.Replica == 0 && everywhere.Has(log.GroupID(i+1)) {
			return errNotReady("the node is not ready: there is no leader of Raft group " + strconv.Itoa(i+1) + "; a majority of the nodes must be up and reachable")
		}
	}
	ctx, cancel := context.WithTimeout(c.Request().Context(), readyTimeout)
	defer cancel()
	if _, err := s.options.Log.BarrierOf(ctx, everywhere); errors.Is(err, context.DeadlineExceeded) {
		return errNotReady("the node is not ready: it cannot reach a majority of the nodes, or is behind them")
	} else if err != nil {
		return err
	}
	return response.JSON(c, http.StatusOK, wire.Health{Status: "ok"})
}

func (s *Server) openAPI(c echo.Context) error {
	return c.Blob(http.StatusOK, echo.MIMEApplicationJSON, openAPIDocument)
}

// StartingHandler serves requests until the Server exists: /health with 200, /metrics with the
// public metrics, and everything else with 503 and the reasons. Callers cannot be authenticated
// yet, because users and rights are part of the state that is being opened.
func StartingHandler(reasons *readiness.Reasons, public prometheus.Gatherer, sites []string) http.Handler {
	e := unavailable("starting", sites, func() string { return cmp.Or(reasons.String(), "opening the data directory") })
	e.GET("/metrics", echo.WrapHandler(promhttp.HandlerFor(public, promhttp.HandlerOpts{})))
	return e
}

// LeavingHandler replaces the Server on a node that some Raft groups have removed. Callers cannot
// be authenticated there, because the node's users and privileges may be stale.
func LeavingHandler(reasons *readiness.Reasons, sites []string) http.Handler {
	return unavailable("leaving", sites, reasons.String)
}

// unavailable returns a router that answers /health with 200, and everything else with 503. sites
// are those of Options.CORSOrigins.
func unavailable(status string, sites []string, reason func() string) *echo.Echo {
	e := echo.New()
	if len(sites) > 0 {
		e.Use(crossOriginHeaders(sites))
	}
	e.Match([]string{http.MethodGet, http.MethodHead}, "/health", func(c echo.Context) error {
		return c.JSON(http.StatusOK, wire.Health{Status: status, Reason: reason()})
	})
	e.HTTPErrorHandler = func(_ error, c echo.Context) {
		p := errNotReady("the node is " + status + ": " + reason())
		c.Response().Header().Set(echo.HeaderRetryAfter, "1")
		_ = sendError(c, http.StatusServiceUnavailable, new(response.WireError(p))) // fails if the client has disconnected
	}
	return e
}

func errNotReady(reason string) *problem.Error {
	return problem.New(problem.NotReady, "%s", reason).WithHint("retry later, or use another node")
}
