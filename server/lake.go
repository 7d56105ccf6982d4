package server

import (
	"context"

	lru "github.com/hashicorp/golang-lru/v2"

	"kalamlog.dev/kalam/api/iceberg"
	"kalamlog.dev/kalam/flusher/lake"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

func (s *Server) newIcebergCatalog() *iceberg.Catalog {
	age := s.config.Lake.SnapshotAge
	verified, _ := lru.New[string, objstore.Stamp](verifiedLakeFiles) // the size is valid
	return &iceberg.Catalog{
		Log: s.core.log, State: s.core.materializer, Writer: s.core.writer, Auth: s.auth, Compact: s.jobs.CompactForReader, TokenAge: age,
		Flush: s.jobs.Flush,
		Publisher: lake.New(lake.Options{
			Clock: s.clock, Log: s.core.log, State: s.core.materializer, Writer: s.core.writer, Open: lakeFiles{s, verified}.open, Age: age,
			Cluster: s.cluster.ID(), Upgraded: func() bool { return s.core.writer.Has(feature.Safeguards) },
		}),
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
