package duck

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/query/duck/internal/proxyfile"
)

// Remote provides the data files that are in object stores.
//
// DuckDB reads only local files, and a table may be larger than the cache. The views of a table with
// remote files therefore only describe its columns. Each query reads a subquery from Prune instead,
// whose files are pinned in the cache until the snapshot is closed. If they do not fit, it reads proxies
// of them, which request only the pages that DuckDB needs.
type Remote interface {
	IsRemote(path string) bool
	// Pin keeps verified copies of remote files at their CachePath until release is called. held is
	// the size of the files that the query has already pinned.
	Pin(ctx context.Context, files []manifest.File, held int64) (release func(), err error)
	// Distrust has the next Pin verify a file again.
	Distrust(path string)
	// CachePath returns a path relative to the data directory.
	CachePath(path string) string
	// ReadRange reads a verified part of a remote file without caching the file.
	ReadRange(ctx context.Context, f *manifest.File, p []byte, offset int64) error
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

// pathOf returns the path at which a query reads a data file that it has pinned.
func (s *step) pathOf(f manifest.File) string { return cmp.Or(s.proxies[f.Path], s.db.localPath(f)) }

// pin verifies files that a query is about to read, and keeps the remote ones in the cache until the
// snapshot is closed.
func (s *Snapshot) pin(ctx context.Context, files []manifest.File) error {
	var remote []manifest.File
	for i := range files {
		if f := &files[i]; !s.db.isRemote(*f) {
			if err := s.checked(f.Path).verify(ctx, s.db, f); err != nil {
				return err
			}
		} else if s.pinned[f.Path] == 0 && s.proxies[f.Path] == "" {
			remote = append(remote, *f)
		}
	}
	if remote == nil {
		return nil
	}
	return s.pinRemote(ctx, remote)
}

func (s *Snapshot) pinRemote(ctx context.Context, files []manifest.File) error {
	var held int64
	for _, size := range s.pinned {
		held += size
	}
	release, err := s.db.remote.Pin(ctx, files, held)
	if (errors.Is(err, objstore.ErrCacheFull) || problem.Is(err, problem.DiskFull)) && s.openProxies(ctx, files) == nil {
		return nil
	}
	if err != nil {
		return err
	}
	if s.pins = append(s.pins, release); s.pinned == nil {
		s.pinned = map[string]int64{}
	}
	for i := range files {
		s.pinned[files[i].Path] = files[i].Bytes
	}
	return nil
}

// openProxies provides remote files by range until the snapshot is closed.
func (s *Snapshot) openProxies(ctx context.Context, files []manifest.File) error {
	if s.proxies == nil {
		s.proxies, s.unread = map[string]string{}, new(atomic.Pointer[error])
	}
	unread := s.unread // the connection may have its next user before the proxies are released
	for i := range files {
		f := &files[i]
		path := filepath.Join(TempDir(s.db.dir), "remote", fmt.Sprintf("%.16x.parquet", sha256.Sum256([]byte(f.Path))))
		release, err := proxyfile.Open(ctx, path, proxyfile.Source{
			Size: f.Bytes,
			Read: func(ctx context.Context, p []byte, offset int64) error {
				return s.db.remote.ReadRange(ctx, f, p, offset)
			},
			Failed: func(err error) { unread.Store(&err) },
		})
		if err != nil {
			return err
		}
		s.pins, s.proxies[f.Path] = append(s.pins, release), path
	}
	return nil
}

func (s *Snapshot) checked(path string) *checkedFile {
	for i := range s.mirrorSnapshots {
		if c := s.mirrorSnapshots[i].checked[path]; c != nil {
			return c
		}
	}
	return new(checkedFile) // a query of history may read a newer manifest
}

// distrustFiles has the next query verify the files that this one may have read.
func (s *Snapshot) distrustFiles() {
	for path := range s.pinned {
		s.db.remote.Distrust(path)
	}
	for i := range s.mirrorSnapshots {
		for _, c := range s.mirrorSnapshots[i].checked {
			c.stamp.Store(nil)
		}
	}
}

// placeholder returns a query that has the given columns of the table, and fails if it is read.
func (s *step) placeholder(columns []string) string {
	const fail = "error('the remote data files of the table were not loaded')"
	return "SELECT " + heldColumns(s.next.table, columns) + " FROM " + internal(s.next.tail()) +
		" UNION ALL SELECT " + strings.Repeat(fail+", ", len(columns)-1) + fail + " WHERE " + fail
}
