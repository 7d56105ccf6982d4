package server

import (
	"context"
	"log/slog"

	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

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
