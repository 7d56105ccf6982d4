package pebble

import (
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// hookedFS is a file system that calls a hook before the first table file is synced once a flush has
// begun. A memtable becomes durable in two steps: its table files are written and synced, then the
// MANIFEST lists them. All writes in the memtable were committed before the flush began, so it is
// enough to call the hook in the first step. It is also the better place: if the hook fails there,
// only the flush fails, while Pebble ends the process if it cannot sync the MANIFEST.
type hookedFS struct {
	vfs.FS
	hook func() error

	flushes atomic.Uint64 // that have begun
	hooking sync.Mutex    // guards covered; held across hook
	covered uint64        // flushes that had begun before a call of hook that succeeded
}

// flushBegins is called before a flush writes its first file.
func (fs *hookedFS) flushBegins() { fs.flushes.Add(1) }

// before is called before a table file is synced.
func (fs *hookedFS) before() error {
	fs.hooking.Lock()
	defer fs.hooking.Unlock()
	begun := fs.flushes.Load()
	if begun == fs.covered {
		return nil
	}
	if err := fs.hook(); err != nil {
		return err
	}
	fs.covered = begun
	return nil
}

func (fs *hookedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err != nil || filepath.Ext(name) != ".sst" {
		return f, err
	}
	return &hookedFile{File: f, before: fs.before}, nil
}

// Unwrap returns the underlying file system. Pebble calls it.
func (fs *hookedFS) Unwrap() vfs.FS { return fs.FS }

type hookedFile struct {
	vfs.File
	before func() error
}

func (f *hookedFile) Sync() error {
	if err := f.before(); err != nil {
		return err
	}
	return f.File.Sync()
}

func (f *hookedFile) SyncData() error {
	if err := f.before(); err != nil {
		return err
	}
	return f.File.SyncData()
}
