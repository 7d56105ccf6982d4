package server

import (
	"context"

	"kalamlog.dev/kalam/api/http/admin"
	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/log"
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
