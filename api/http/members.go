package http

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// Cluster lets operators inspect and change the cluster. *cluster.Cluster implements it.
type Cluster interface {
	Status(ctx context.Context) (wire.ClusterStatus, error)
	Add(ctx context.Context, q wire.ClusterChange) error
	Remove(ctx context.Context, q wire.ClusterChange) error
	Replace(ctx context.Context, q wire.ClusterChange) error
	Promote(ctx context.Context, node log.NodeID) error
	Transfer(ctx context.Context, node log.NodeID) error
}

// clusterStatus serves GET /v1/cluster.
func (s *Server) clusterStatus(c echo.Context) error {
	if s.cluster == nil {
		return errNoCluster()
	}
	status, err := s.cluster.Status(c.Request().Context())
	if err != nil {
		return err
	}
	s.reply(c, http.StatusOK, status)
	return nil
}

// maxChange is the maximum size of a membership change request in bytes.
const maxChange = 4 << 10

// changeCluster serves POST /v1/cluster/add, remove, replace, promote and transfer. It responds
// with the status after the change.
func (s *Server) changeCluster(c echo.Context) error {
	if s.cluster == nil {
		return errNoCluster()
	}
	var q wire.ClusterChange
	if err := s.readJSON(c, maxChange, &q, `{"node": 3}, to add a node {"node": 4, "address": "host:port"}`); err != nil {
		return err
	}
	if err := s.change(c.Request().Context(), c.Param("change"), q); err != nil {
		return err
	}
	object := "node " + strconv.FormatUint(q.Node, 10)
	if q.AcceptDataLoss {
		object += ", accepting data loss"
	}
	s.auditChange(c.Request().Context(), "CLUSTER "+strings.ToUpper(c.Param("change")), object)
	if err := s.clusterStatus(c); err != nil {
		return problem.New(problem.Internal, "the change is complete, but the status of the cluster cannot be read").
			WithHint("ask another node for the status").Because(err)
	}
	return nil
}

func (s *Server) change(ctx context.Context, change string, q wire.ClusterChange) error {
	node := log.NodeID(q.Node)
	switch change {
	case "add":
		return s.cluster.Add(ctx, q)
	case "remove":
		return s.cluster.Remove(ctx, q)
	case "replace":
		return s.cluster.Replace(ctx, q)
	case "promote":
		return s.cluster.Promote(ctx, node)
	case "transfer":
		return s.cluster.Transfer(ctx, node)
	}
	return problem.New(problem.NotFound, "there is no change %q of a cluster", change).WithHint("the changes are add, remove, replace, promote and transfer")
}

func errNoCluster() error {
	return problem.New(problem.NotFound, "this server is no member of a cluster")
}
