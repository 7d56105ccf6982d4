package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/flusher"
	"kalamlog.dev/kalam/flusher/purge"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/mutation"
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
		Held:            s.expiry.Holds,
		ExpiryTime:      s.expiry.Now,
		Room:            s.core.log.Room,
		Leads:           s.core.log.Leads,
		Leaders:         groupLeaders{s.core.log, s.core.writer},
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
		TopicTTL:        s.config.Kafka.TTL(),
		UndoPeriod:      s.config.Storage.UndropPeriod,
		AnyDiskFull:     func() bool { return large.IsDiskExhausted(s.core.log) || s.cluster.AnyDiskFull() },
		AuditAge:        s.config.Audit.Age,
		AuditRows:       s.config.Audit.Rows,
	})
	if err != nil {
		return fmt.Errorf("start flusher: %w", err)
	}
	s.stores.add(s.flusher.Close)
	s.debts.Store(s.flusher)
	s.jobs = s.cluster.Jobs(s.flusher)
	s.engine.SetJobs(s.jobs)
	fileRepairs{s}.start()
	return nil
}

func (s *Server) filesDebt(t *catalog.Table) admission.Debt {
	if f := s.debts.Load(); f != nil {
		return f.Debt(t)
	}
	return admission.Debt{}
}

// groupLeaders implements host.Leaders.
type groupLeaders struct {
	*log.Log
	writer *materializer.Writer
}

// Spreads reports whether the work on each table follows the leader of its Raft group.
func (l groupLeaders) Spreads() bool { return l.Groups() > 1 && l.writer.Has(feature.Routines) }

func (l groupLeaders) leadsAny() bool {
	return slices.ContainsFunc(l.Leaders(), func(leader log.Leader) bool { return leader.Node() == l.Node() })
}

// purgeHost implements purge.Cluster. A new kind of file that can hold rows must be erased in
// EraseHere.
type purgeHost struct {
	*log.Log
	*materializer.Materializer
	server *Server

	// The state stores and the Raft logs are erased up to these positions, so concurrent purges share
	// that work. Calls of EraseHere do not overlap.
	store, raft log.Position
}

func (h *purgeHost) EraseEverywhere(ctx context.Context, e purge.Erasure) error {
	return h.server.cluster.EraseEverywhere(ctx, e)
}

func (h *purgeHost) EraseHere(ctx context.Context, e purge.Erasure, dataFiles func() error) error {
	at, err := log.ParsePosition(e.Position)
	if err != nil {
		return err
	}
	if h.server.archiver != nil {
		h.server.archiver.Purging()
	}
	if _, err := h.Barrier(ctx); err != nil {
		return err
	}
	if err := errors.Join(h.CheckErasable(), h.eraseSegments(ctx, e)); err != nil {
		return err
	}
	affected := func(id log.TableID) bool { return e.Before[id] != nil || h.Catalog().StoredTable(id) == nil }
	if err := h.server.engine.Erase(ctx, affected); err != nil {
		return err
	}
	eraseRemote := func() error { return h.server.store.Erase(ctx, affected) }
	if err := errors.Join(dataFiles(), h.server.uploader.Exclusively(ctx, eraseRemote)); err != nil {
		return err
	}
	if e.Layout != 0 { // a position does not tell what a move has brought
		h.store, h.raft = log.Position{}, log.Position{}
	}
	if err := h.eraseOnce(&h.store, at, func() error { return h.EraseStore(ctx) }); err != nil {
		return err
	}
	return h.eraseOnce(&h.raft, at, func() error { return h.EraseRaftLog(ctx, mutation.EncodeBatch(&mutation.Batch{})) })
}

// eraseOnce calls erase, unless an earlier call has covered a position.
func (h *purgeHost) eraseOnce(erased *log.Position, at log.Position, erase func() error) (err error) {
	if now := h.Log.Position(); !erased.Covers(at) {
		if err = erase(); err == nil {
			*erased = now
		}
	}
	return err
}

func (h *purgeHost) eraseSegments(ctx context.Context, e purge.Erasure) error {
	before := map[log.Partition]log.Offset{}
	for id, offsets := range e.Before {
		for p, offset := range offsets {
			if h.Catalog().StoredTable(id) != nil {
				before[log.Partition{Table: id, ID: p}] = offset
			}
		}
	}
	err := h.EraseSegments(ctx, before)
	if errors.Is(err, log.ErrSegmentInUse) {
		return problem.New(problem.VersionConflict, "an old segment has newer changes or an open Kafka transaction")
	}
	return err
}
