package server

import (
	"kalamlog.dev/kalam/api/iceberg"
	"kalamlog.dev/kalam/flusher/lake"
)

func (s *Server) newIcebergCatalog() *iceberg.Catalog {
	age := s.config.Lake.SnapshotAge
	return &iceberg.Catalog{
		Log: s.core.log, State: s.core.materializer, Writer: s.core.writer, Auth: s.auth, Compact: s.jobs.Compact, TokenAge: age,
		Publisher: lake.New(lake.Options{
			Clock: s.clock, Log: s.core.log, State: s.core.materializer, Writer: s.core.writer, Store: s.store, Fetch: s.cluster.Files().Ensure, Age: age,
		}),
	}
}
