package server

import (
	"context"
	"log/slog"

	"kalamlog.dev/kalam/api/http/admin"
	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

func (s *Server) openBackups(context.Context) error {
	s.backups = backup.NewServer(backup.Options{
		Log:     s.core.log,
		State:   s.core.materializer,
		Store:   s.store,
		Ensure:  s.cluster.Files().Ensure,
		Repair:  fileRepairs{s}.repairNow,
		Clock:   s.clock,
		Logger:  s.logger.With("part", "backup"),
		Cluster: s.cluster.ID(),
		Node:    log.NodeID(s.config.Cluster.NodeID),
		Version: s.version,
	})
	s.stores.add(s.backups.Close)
	return nil
}

// httpBackups implements admin.Backups.
type httpBackups struct{ *backup.Server }

func (b httpBackups) Part(ctx context.Context, id, name string) (admin.BackupPart, error) {
	return b.Server.Part(ctx, id, name)
}

// Restore restores the backup in dir to the data directory of c, which must be empty. A server can
// then be started on that directory. Restore updates progress as it runs. For asCopy, see
// backup.Target.
func Restore(ctx context.Context, dir string, c config.Config, asCopy bool, logger *slog.Logger, progress *backup.Progress) (backup.Restored, error) {
	c, err := withAbsoluteData(c)
	if err != nil {
		return backup.Restored{}, err
	}
	features, err := openFeatures(c)
	if err != nil {
		return backup.Restored{}, err
	}
	node := log.NodeID(c.Cluster.NodeID)
	return backup.Restore(ctx, dir, backup.Target{
		Dir:  c.Server.Data,
		Node: node,
		State: func(groups int) materializer.Options {
			o := stateOptions(c, log.ReplicaID(node), groups, logger)
			o.Features = features
			return o
		},
		SegmentBytes: int64(c.Storage.SegmentBytes),
		Logger:       logger.With("part", "log"),
		Progress:     progress,
		MaxFeature:   features.Range().Max,
		Copy:         asCopy,
	})
}
