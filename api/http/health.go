package http

import (
	"context"
	_ "embed" // for openapi.json
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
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
		s.reply(c, http.StatusServiceUnavailable, wire.Health{Status: "draining"})
		return nil
	}
	s.reply(c, http.StatusOK, wire.Health{Status: "ok"})
	return nil
}

// ready returns 200 if this node can serve a read of all acknowledged writes: the log has a leader
// and this node has caught up with it.
func (s *Server) ready(c echo.Context) error {
	if s.draining.Load() {
		return problem.New(problem.ShuttingDown, "the server is shutting down")
	}
	if reason := s.notReady.String(); reason != "" {
		return errNotReady("the node is not ready: " + reason)
	}
	if i := slices.IndexFunc(s.log.Leaders(), func(l log.Leader) bool { return l.Replica == 0 }); i >= 0 {
		return errNotReady("the node is not ready: there is no leader of Raft group " + strconv.Itoa(i+1) + "; a majority of the nodes must be up and reachable")
	}
	ctx, cancel := context.WithTimeout(c.Request().Context(), readyTimeout)
	defer cancel()
	if _, err := s.log.Barrier(ctx); errors.Is(err, context.DeadlineExceeded) {
		return errNotReady("the node is not ready: it cannot reach a majority of the nodes, or is behind them")
	} else if err != nil {
		return err
	}
	s.reply(c, http.StatusOK, wire.Health{Status: "ok"})
	return nil
}

func (s *Server) openAPI(c echo.Context) error {
	return c.Blob(http.StatusOK, echo.MIMEApplicationJSON, openAPIDocument)
}
