package http

import (
	"context"
	"net/http"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
)

// Comparer compares the replicas of the cluster and checks their files.
type Comparer interface {
	Compare(ctx context.Context) (wire.Comparison, error)
}

// compareReplicas serves POST /v1/cluster/verify.
func (s *Server) compareReplicas(c echo.Context) error {
	if s.comparer == nil {
		return errNoCluster()
	}
	result, err := s.comparer.Compare(c.Request().Context())
	if err != nil {
		return err
	}
	s.reply(c, http.StatusOK, result)
	return nil
}
