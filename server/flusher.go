package server

import (
	"context"
	"fmt"

	"kalamlog.dev/kalam/flusher"
)

func (s *Server) openFlusher(context.Context) (err error) {
	s.flusher, err = flusher.New(flusher.Options{
		Clock:           s.clock,
		Log:             s.core.log,
		State:           s.core.materializer,
		Writer:          s.core.writer,
		Store:           s.store,
		Cluster:         s.cluster.ID(),
		Spare:           s.core.log.Spare,
		Held:            s.timekeeper.Holds,
		Room:            s.core.log.Room,
		Leads:           s.core.log.Leads,
		RestoreFile:     fileRepairs{s}.restore,
		Replicate:       s.cluster.Files().Spread,
		Ensure:          s.cluster.Files().Ensure,
		Purges:          &purgeHost{Log: s.core.log, Materializer: s.core.materializer, server: s},
		Strategies:      s.strategies,
		Logger:          s.logger.With("part", "flusher"),
		Registerer:      s.metrics,
		DefaultStrategy: s.config.Sharding.DefaultStrategy,
		Node:            uint64(s.config.Cluster.NodeID),
		Rows:            s.config.Flush.Rows,
		Bytes:           s.config.Flush.Bytes,
		Memory:          int64(s.config.Limits.Share(16, 64<<20)),
		Interval:        s.config.Flush.Interval,
		Bandwidth:       s.config.Compaction.Bandwidth,
		Retention:       s.config.Retention,
		AuditAge:        s.config.Audit.Age,
		AuditRows:       s.config.Audit.Rows,
	})
	if err != nil {
		return fmt.Errorf("start flusher: %w", err)
	}
	s.stores.add(s.flusher.Close)
	s.jobs = s.cluster.Jobs(s.flusher)
	s.engine.SetJobs(s.jobs)
	fileRepairs{s}.start()
	return nil
}
