package server

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/filestore"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/duck"
)

// storeOptions returns the options of a store that only reads.
func storeOptions(c config.Config, core *core, local *objstore.Dir) filestore.Options {
	return filestore.Options{
		State:          core.materializer,
		Local:          local,
		Cache:          objstore.NewDir(vfs.Default, filepath.Join(c.Server.Data, filestore.CacheFolder)),
		CacheBytes:     int64(c.S3.CacheBytes),
		Timeout:        c.S3.Timeout,
		MetadataLookup: c.S3.MetadataLookup,
	}
}

func (s *Server) openStore(context.Context) (err error) {
	o := storeOptions(s.config, s.core, s.local)
	o.Cluster, o.Room, o.Logger, o.Registerer = s.cluster.ID(), s.core.log.Room, s.logger.With("part", "storage"), s.metrics
	o.Free = func() int64 { return freeBytes(s.config.Server.Data) }
	o.Lost = s.repairs.Report
	o.Deletion = &filestore.Deletion{
		Clock:         s.clock,
		Leads:         s.core.log.Leads,
		HeldElsewhere: s.cluster.BackupElsewhere,
		Prepare:       s.core.log.PrepareRemoval,
		Write:         s.core.writer.Write,
	}
	if s.store, err = filestore.Open(o); err != nil {
		return fmt.Errorf("open data files: %w", err)
	}
	s.stores.add(s.store.Close)
	s.archive = archive.New(archive.Options{Log: s.core.log, State: s.core.materializer, Store: s.store, Ensure: s.cluster.Files().Ensure})
	return nil
}

// closeStoreFirst ensures that no component waits for a stalled storage during shutdown.
func (s *Server) closeStoreFirst(context.Context) error {
	s.stores.add(s.store.Close)
	return nil
}

// openUncached opens the data files of a stopped server. Remote files are read from their storages
// into scratchCache, because the server's cache may have the last copy of one.
func openUncached(c config.Config, core *core) (*filestore.Store, error) {
	o := storeOptions(c, core, objstore.NewDir(vfs.Default, c.Server.Data))
	o.Cache, o.EmptyCache = objstore.NewDir(vfs.Default, scratchCache(c)), true
	return filestore.Open(o)
}

// scratchCache is in a folder that a server empties when it starts.
func scratchCache(c config.Config) string {
	return filepath.Join(duck.TempDir(c.Server.Data), filestore.CacheFolder)
}

// storages returns the rows of system.storages.
func (s *Server) storages() []query.Storage {
	all, remote := storagesOf(s.config, s.peers.identity.GroupCount()), s.store.Statuses()
	if data := s.config.Server.Data; len(remote) > 0 {
		all = append(all, query.Storage{Name: "cache", Kind: "parquet", Place: data, Bytes: s.store.CachedBytes(), Free: freeBytes(data)})
	}
	for _, r := range remote {
		kind := "s3"
		if r.Dropped {
			kind = "dropped"
		}
		all = append(all, query.Storage{Name: r.Name, Kind: kind, Place: r.Folder, Bytes: r.Bytes, Free: -1, Endpoint: r.Endpoint, Error: r.Failure})
	}
	return all
}
