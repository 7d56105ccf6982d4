package duck

import (
	"context"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"kalamlog.dev/kalam/materializer/manifest"
)

// Remote provides the data files that are in object stores.
//
// DuckDB reads only local files, and a table may be larger than the cache. The views of a table with
// remote files therefore only describe its columns. Each query reads a subquery from Prune instead,
// whose files are pinned in the cache until the snapshot is closed.
type Remote interface {
	IsRemote(path string) bool
	// Pin keeps verified copies of remote files at their CachePath until release is called.
	Pin(ctx context.Context, files []manifest.File) (release func(), err error)
	// CachePath returns a path relative to the data directory.
	CachePath(path string) string
	// Peek reads small parts of a remote file.
	Peek(ctx context.Context, f *manifest.File, read func(io.ReaderAt) error) error
}

func (d *DB) isRemote(f manifest.File) bool { return d.remote != nil && d.remote.IsRemote(f.Path) }

// localPath returns the path at which DuckDB reads a data file.
func (d *DB) localPath(f manifest.File) string {
	if d.isRemote(f) {
		f.Path = d.remote.CachePath(f.Path)
	}
	return filepath.Join(d.dir, filepath.FromSlash(f.Path))
}

// pin makes the remote ones among files readable until the snapshot is closed.
func (s *Snapshot) pin(ctx context.Context, files []manifest.File) error {
	if !slices.ContainsFunc(files, s.db.isRemote) {
		return nil
	}
	release, err := s.db.remote.Pin(ctx, slices.DeleteFunc(slices.Clone(files), func(f manifest.File) bool { return !s.db.isRemote(f) }))
	if err == nil {
		s.pins = append(s.pins, release)
	}
	return err
}

// placeholder returns a query that has the given columns of the table, and fails if it is read.
func (s *step) placeholder(columns []string) string {
	const fail = "error('the remote data files of the table were not loaded')"
	return "SELECT " + IdentList(columns) + " FROM " + internal(s.next.tail()) +
		" UNION ALL SELECT " + strings.Repeat(fail+", ", len(columns)-1) + fail + " WHERE " + fail
}
