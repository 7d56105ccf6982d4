package server

import (
	"context"

	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/subscribe"
)

func (s *Server) openSubscriptions(context.Context) error {
	origin, err := s.cluster.Origin()
	if err != nil {
		return err
	}
	s.registry = subscribe.New(subscribe.Options{
		Clock:        s.clock,
		Log:          s.core.log,
		Materializer: s.core.materializer,
		Archive:      s.archive,
		Select:       s.engine.Select,
		Writer:       s.core.writer,
		Logger:       s.logger.With("part", "subscribe"),
		Registerer:   s.metrics,
		BufferBytes:  int(s.config.Limits.Subscriber),
		TotalBytes:   int(s.config.Limits.Subscribers),
		ResultBytes:  int(s.config.Limits.LiveResult),
		Node:         uint64(s.config.Cluster.NodeID),
		Cluster:      s.cluster.ID(),
		Origin:       origin,
	})
	s.stores.add(s.registry.Close)
	s.callers.Store(s.registry.Callers())
	return nil
}

// subscriptions returns the stored live queries as rows of system.subscriptions. It returns nil
// until openSubscriptions has run.
func (s *Server) subscriptions() []query.Subscription {
	if s.registry == nil {
		return nil
	}
	all, err := s.registry.Statuses()
	if err != nil {
		s.logger.Warn("list live queries", "error", err)
	}
	rows := make([]query.Subscription, len(all))
	for i, q := range all {
		rows[i] = query.Subscription{ID: q.ID, Table: q.Table, Owner: q.Owner, Named: q.Named, Connected: q.Connected, Behind: q.Behind}
		if q.Position != nil {
			rows[i].Position = q.Position.String()
		}
	}
	return rows
}
