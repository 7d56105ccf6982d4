package server

import (
	"context"

	"kalamlog.dev/kalam/api/kafka"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query"
)

func (s *Server) openKafka(context.Context) error {
	if s.listeners.kafka == nil {
		return nil
	}
	origin, err := s.cluster.Origin()
	if err != nil {
		return err
	}
	address := "" // empty: advertise the address that each client connected to
	if s.config.Server.Advertise != "" {
		address = advertised(s.listeners.kafka, s.config)
	}
	s.kafka, err = kafka.New(kafka.Options{
		Clock:        s.clock,
		Log:          s.core.log,
		Materializer: s.core.materializer,
		Archive:      s.archive,
		Writer:       s.core.writer,
		Schemas:      s.schemas,
		Definitions:  s.engine,
		Rows:         s.engine,
		IDs:          s.ids,
		Logger:       s.logger.With("part", "kafka"),
		Registerer:   s.metrics,
		NodeID:       int32(s.config.Cluster.NodeID),
		ClusterID:    s.cluster.ID(),
		Origin:       origin,
		Cluster:      s.cluster,
		Auth:         s.auth,
		Callers:      s.registry.Callers(),
		SQL: func(ctx context.Context, sql string) error {
			return s.engine.Run(ctx, query.Request{SQL: sql, Renew: s.auth.Renew}, unseen{})
		},
		Throttle: s.http.Quotas().Wait,
		Connect:  s.http.Quotas().Connect,

		AdvertisedAddress: address,
		NoAutoCreation:    !s.config.Kafka.AutoCreateTopics,
		DefaultPartitions: s.config.Kafka.DefaultPartitions,
		Retention:         s.config.Retention,
		FetchMemory:       int(s.config.Limits.Share(32, 1<<30)),

		MaxTransactionTimeout: s.config.Kafka.MaxTransactionTimeout,
	})
	return err
}

// unseen is a result sink that discards the results of statements.
type unseen struct{}

func (unseen) Begin([]query.Column) error { return nil }
func (unseen) Row([]datum.Value) error    { return nil }
func (unseen) End(query.Summary) error    { return nil }
