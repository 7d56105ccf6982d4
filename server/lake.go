package server

import (
	"context"

	"kalamlog.dev/kalam/api/iceberg"
	"kalamlog.dev/kalam/flusher/lake"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

func (s *Server) newIcebergCatalog() *iceberg.Catalog {
	age := s.config.Lake.SnapshotAge
	open := func(ctx context.Context, f manifest.File) (objstore.Reader, error) {
		if s.store.IsRemote(f.Path) {
			return s.store.OpenRemote(ctx, &f)
		}
		if err := s.cluster.Files().Ensure(ctx, []manifest.File{f}); err != nil {
			return nil, err
		}
		return s.store.Open(f.Path)
	}
	return &iceberg.Catalog{
		Log: s.core.log, State: s.core.materializer, Writer: s.core.writer, Auth: s.auth, Compact: s.jobs.CompactForReader, TokenAge: age,
		Flush: s.jobs.Flush,
		Publisher: lake.New(lake.Options{
			Clock: s.clock, Log: s.core.log, State: s.core.materializer, Writer: s.core.writer, Open: open, Age: age,
			Cluster: s.cluster.ID(), Upgraded: func() bool { return s.core.writer.Has(feature.Safeguards) },
		}),
	}
}
