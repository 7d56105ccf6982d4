package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/filestore"
	"kalamlog.dev/kalam/materializer/manifest"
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
		RangeBytes:     int64(c.Limits.Share(32, 256<<20)),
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
		Placement:     s.core.log.Placement(),
		LeadsAny:      groupLeaders{s.core.log, s.core.writer}.leadsAny,
		HeldElsewhere: s.cluster.BackupElsewhere,
		Prepare:       s.core.log.PrepareRemoval,
		Write:         s.core.writer.Write,
	}
	if s.store, err = filestore.Open(o); err != nil {
		return fmt.Errorf("open data files: %w", err)
	}
	s.stores.add(s.store.Close)
	s.archive = archive.New(archive.Options{Log: s.core.log, State: s.core.materializer, Store: s.store, Ensure: s.cluster.Files().Ensure, Remote: s.store})
	s.core.materializer.UseFiles(s.archive)
	return nil
}

// peek implements tier.Options.Peek. A file is local after a restore, or if its table has no storage.
func (s *Server) peek(ctx context.Context, f *manifest.File, read func(io.ReaderAt) error) error {
	if s.store.IsRemote(f.Path) {
		return s.store.Peek(ctx, f, read)
	}
	if err := s.cluster.Files().Ensure(ctx, []manifest.File{*f}); err != nil {
		return err
	}
	r, err := s.store.Open(f.Path)
	if err != nil {
		return err
	}
	return errors.Join(read(r), r.Close())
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

// storagesOf returns the locations in which a node stores data, with the space used in each. The
// argument groups is the number of Raft groups. Data in Redis is not measured.
func storagesOf(c config.Config, groups int) []query.Storage {
	data := c.Server.Data
	free := freeBytes(data)
	state := query.Storage{Name: "state", Kind: c.Storage.Backend, Place: data, Free: free}
	written := query.Storage{Name: "log", Kind: "segments", Place: data, Free: free}
	for id := range groups {
		dir := datadir.GroupDir(vfs.Default, data, log.GroupID(id+1))
		state.Bytes += folderBytes(filepath.Join(dir, stateFolder))
		written.Bytes += folderBytes(filepath.Join(dir, "segments")) + folderBytes(filepath.Join(dir, "raft"))
	}
	if c.Storage.Backend == config.BackendRedis {
		state.Place, state.Bytes, state.Free = c.Redacted().Storage.Redis, -1, -1
	}
	files := query.Storage{Name: "data_files", Kind: "parquet", Place: data, Bytes: folderBytes(filepath.Join(data, manifest.DataFolder)), Free: free}
	return []query.Storage{state, written, files}
}

// freeBytes returns the free space of the disk that holds dir, or -1 if it is unknown.
func freeBytes(dir string) int64 {
	usage, err := vfs.Default.GetDiskUsage(dir)
	if err != nil {
		return -1
	}
	return int64(min(usage.AvailBytes, 1<<62))
}

// folderBytes returns the total size of the files under dir. Files that are unreadable or removed
// concurrently count as 0.
func folderBytes(dir string) (sum int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil //nolint:nilerr // it counts as 0
		}
		if info, err := d.Info(); err == nil {
			sum += info.Size()
		}
		return nil
	})
	return sum
}
