package server

import (
	"context"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cluster"
	"kalamlog.dev/kalam/cluster/expiry"
)

func (s *Server) openExpiry(ctx context.Context) error {
	s.expiry = expiry.Start(ctx, expiry.Options{
		Log: s.core.log, State: s.core.materializer, Writer: s.core.writer, LateStart: s.timekeeper.LateStart,
		Clock: s.clock, Logger: s.logger.With("part", "expiry"), Registerer: s.metrics,
	})
	s.stores.add(s.expiry.Close)
	return nil
}

// httpCluster implements admin.Cluster.
type httpCluster struct {
	*cluster.Cluster
	*expiry.Control
}

func (c httpCluster) Status(ctx context.Context) (wire.ClusterStatus, error) {
	status, err := c.Cluster.Status(ctx)
	if err == nil {
		status.ExpiryPause, _ = c.Control.Status() // a node without a state still reports the members
	}
	return status, err
}

// MoveGroup implements admin.Cluster.
func (c httpCluster) MoveGroup(ctx context.Context, q wire.ClusterChange) error {
	return c.Groups().Move(ctx, q)
}

// Rebalance implements admin.Cluster.
func (c httpCluster) Rebalance(ctx context.Context, q wire.ClusterChange) error {
	return c.Groups().Rebalance(ctx, q)
}
