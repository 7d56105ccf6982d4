package server

import (
	"context"

	lru "github.com/hashicorp/golang-lru/v2"

	"kalamlog.dev/kalam/api/iceberg"
	"kalamlog.dev/kalam/flusher/lake"
	"kalamlog.dev/kalam/flusher/lake/upload"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

func (s *Server) openLake(context.Context) error {
	verified, _ := lru.New[string, objstore.Stamp](verifiedLakeFiles) // the size is valid
	s.publisher = lake.New(lake.Options{
		Clock: s.clock, Log: s.core.log, State: s.core.materializer, Writer: s.core.writer, Open: lakeFiles{s, verified}.open,
		Age: s.config.Lake.SnapshotAge, Cluster: s.cluster.ID(), Upgraded: func() bool { return s.core.writer.Has(feature.Safeguards) },
	})
	s.uploader = upload.New(upload.Options{
		Clock: s.clock, Logger: s.logger.With("part", "lake"), Catalog: s.core.materializer.Catalog, Leads: s.core.log.LeadsGroup,
		Publisher: s.publisher, Put: s.store.PutMetadata,
		Compact: func(ctx context.Context, t *catalog.Table) (string, error) { return s.jobs.CompactForReader(ctx, t) },
	})
	return nil
}

// startUploader follows openFlusher, whose purges need the uploader before it may start jobs.
func (s *Server) startUploader(context.Context) error {
	stop := s.uploader.Start()
	s.stores.add(func() error { stop(); return nil })
	return nil
}

func (s *Server) newIcebergCatalog() *iceberg.Catalog {
	return &iceberg.Catalog{
		Log: s.core.log, State: s.core.materializer, Writer: s.core.writer, Auth: s.auth, Publisher: s.publisher,
		Flush: s.jobs.Flush, Compact: s.jobs.CompactForReader, TokenAge: s.config.Lake.SnapshotAge,
	}
}

// verifiedLakeFiles is the number of files whose verification is remembered.
const verifiedLakeFiles = 50_000

// lakeFiles opens data files for Iceberg readers, which do not verify checksums.
type lakeFiles struct {
	*Server
	verified *lru.Cache[string, objstore.Stamp]
}

func (s lakeFiles) open(ctx context.Context, f manifest.File) (objstore.Reader, error) {
	if s.store.IsRemote(f.Path) {
		return s.store.OpenRanged(ctx, &f)
	}
	if err := s.cluster.Files().Ensure(ctx, []manifest.File{f}); err != nil {
		return nil, err
	}
	if err := s.verify(ctx, f); err != nil {
		return nil, err
	}
	return s.store.Open(f.Path)
}

// verify checks a local file, unless it is unchanged since the last check. It replaces a damaged one.
func (s lakeFiles) verify(ctx context.Context, f manifest.File) error {
	stamp := s.store.Stamp(f.Path)
	if last, ok := s.verified.Get(f.Path); ok && last == stamp {
		return nil
	}
	intact, err := s.store.Restore(ctx, &f)
	if intact {
		s.verified.Add(f.Path, stamp)
	}
	if intact || err != nil {
		return err
	}
	repairs := fileRepairs{s.Server}
	if repairs.tableOf(f.Path) == nil {
		return problem.New(problem.NotFound, "data file %s of an earlier snapshot is missing or damaged", f.Path).WithHint("load the table again")
	}
	return repairs.replace(ctx, f)
}
