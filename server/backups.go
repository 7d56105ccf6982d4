package server

import (
	"context"
	"fmt"
	"log/slog"

	"kalamlog.dev/kalam/api/http/admin"
	"kalamlog.dev/kalam/cluster/archiving"
	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/objstore/bucket"
)

func (s *Server) openBackups(context.Context) error {
	s.backups = backup.NewServer(backup.Options{
		Log:     s.core.log,
		State:   s.core.materializer,
		Store:   s.store,
		Ensure:  s.cluster.Files().Ensure,
		Repair:  fileRepairs{s}.repairNow,
		Net:     s.peers.net,
		Clock:   s.clock,
		Logger:  s.logger.With("part", "backup"),
		Cluster: s.cluster.ID(),
		Node:    log.NodeID(s.config.Cluster.NodeID),
		Version: s.version,
	})
	s.stores.add(s.backups.Close)
	return nil
}

func (s *Server) openArchiver(context.Context) error {
	defer func() { archiving.RegisterMetrics(s.metrics, s.archiver) }()
	settings := s.config.Archive
	if settings.URL == "" {
		return nil
	}
	if err := s.config.CheckArchive(); err != nil {
		return err
	}
	lineage, err := s.cluster.Lineage()
	if err != nil {
		return err
	}
	if warning := backup.EndpointWarning(settings.URL); warning != "" {
		s.logger.Warn("the archive may not be where it is expected", "reason", warning)
	}
	a, err := archiving.Open(settings.URL, bucket.Options{Timeout: s.config.S3.Timeout, MetadataLookup: s.config.S3.MetadataLookup})
	if err != nil {
		return fmt.Errorf("archive.url: %w", err)
	}
	s.archiver = archiving.Start(archiving.Options{
		Archive: a, Log: s.core.log, State: s.core.materializer, Features: s.peers.features, Backups: s.backups, Net: s.peers.net,
		Files: s.store, Ensure: s.cluster.Files().Ensure, Lost: s.repairs.Report, Held: s.expiry.Holds,
		Cluster: s.cluster.ID(), Lineage: lineage, Dir: s.config.Server.Data,
		Interval: settings.Interval, BackupInterval: settings.BackupInterval, Retention: settings.Retention, ShutdownTimeout: settings.ShutdownTimeout,
		Clock: s.clock, Logger: s.logger.With("part", "archive"),
	})
	s.stores.add(s.archiver.Close)
	return nil
}

// httpBackups implements admin.Backups.
type httpBackups struct{ *backup.Server }

func (b httpBackups) Part(ctx context.Context, id, name string) (admin.BackupPart, error) {
	return b.Server.Part(ctx, id, name)
}

// RestoreTarget describes the node of c as the target of a restore, after which a server can be
// started with c. For asCopy, see backup.Target.
func RestoreTarget(c config.Config, asCopy bool, logger *slog.Logger, progress *backup.Progress) (backup.Target, error) {
	c, err := withAbsoluteData(c)
	if err != nil {
		return backup.Target{}, err
	}
	features, err := openFeatures(c)
	if err != nil {
		return backup.Target{}, err
	}
	node := log.NodeID(c.Cluster.NodeID)
	return backup.Target{
		Dir:  c.Server.Data,
		Node: node,
		State: func(initial, groups int) materializer.Options {
			o := stateOptions(c, log.ReplicaID(node), initial, groups, logger)
			o.Features = features
			return o
		},
		SegmentBytes: int64(c.Storage.SegmentBytes),
		Logger:       logger.With("part", "log"),
		Progress:     progress,
		MaxFeature:   features.Range().Max,
		Copy:         asCopy,
	}, nil
}
