package objstore

import (
	"errors"
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// file is the subset of file operations that objects and readers use.
type file interface {
	io.Writer
	io.ReaderAt
	io.Closer
	Sync() error
}

// keep wraps f, which is open at path. If too many files are open, as in a flush to thousands of
// shards, it closes f and returns a file that is reopened for each read or write.
func (d *Dir) keep(f vfs.File, path string) file {
	if d.open.Add(1) <= d.mostOpen {
		return countedFile{File: f, release: sync.OnceFunc(func() { d.open.Add(-1) })}
	}
	d.open.Add(-1)
	_ = f.Close() // nothing was written
	return &reopenedFile{fs: d.fs, path: path}
}

type countedFile struct {
	vfs.File
	release func()
}

func (f countedFile) Close() error {
	defer f.release()
	return f.File.Close()
}

type reopenedFile struct {
	fs      vfs.FS
	path    string
	written int64
}

// Write syncs the file before closing it, because a sync on another descriptor may miss an error.
func (r *reopenedFile) Write(p []byte) (int, error) {
	f, err := r.fs.OpenReadWrite(r.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return 0, err
	}
	n, err := f.WriteAt(p, r.written)
	r.written += int64(n)
	return n, errors.Join(err, f.Sync(), f.Close())
}

func (r *reopenedFile) ReadAt(p []byte, at int64) (int, error) {
	f, err := r.fs.Open(r.path, vfs.RandomReadsOption)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return f.ReadAt(p, at)
}

func (r *reopenedFile) Sync() error  { return nil }
func (r *reopenedFile) Close() error { return nil }
