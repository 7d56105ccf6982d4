package objstore

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/descriptors"
)

// leftover is the file name suffix of uncommitted objects.
const leftover = ".tmp"

// Dir is a Store in a file system directory. An object is written to a temporary file in its target
// directory. Commit syncs and renames the file, and then syncs the directory.
type Dir struct {
	fs   vfs.FS
	root string

	// folders is held while a directory and its first file are created, and while empty directories
	// are removed. This prevents a new directory from being removed before it has a file.
	folders sync.Mutex
	holds   holds

	open     atomic.Int64 // number of objects and readers that hold a file descriptor
	mostOpen int64
}

// NewDir returns a Store in the directory root, which must exist.
func NewDir(fs vfs.FS, root string) *Dir {
	return &Dir{fs: fs, root: root, mostOpen: int64(descriptors.OfProcess().DataFiles())}
}

func (d *Dir) place(name string) string {
	return d.fs.PathJoin(append([]string{d.root}, strings.Split(name, "/")...)...)
}

// check rejects paths that could escape the root directory.
func check(name string) error {
	if name == "" || name != path.Clean(name) || path.IsAbs(name) || name == ".." || strings.HasPrefix(name, "../") {
		return fmt.Errorf("objstore: path %q is not clean", name)
	}
	return nil
}

// Create starts writing an object.
func (d *Dir) Create(name string) (Object, error) {
	if err := check(name); err != nil {
		return nil, err
	}
	d.folders.Lock()
	defer d.folders.Unlock()
	if err := d.makeFolder(path.Dir(name)); err != nil {
		return nil, err
	}
	f, err := d.fs.Create(d.place(name+leftover), vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("create data file: %w", err)
	}
	kept := d.keep(f, d.place(name+leftover))
	return &dirObject{dir: d, name: name, file: kept, buffer: bufio.NewWriterSize(kept, 256<<10)}, nil
}

// makeFolder creates a directory and its parents, and makes their entries durable.
func (d *Dir) makeFolder(name string) error {
	if name == "." {
		return nil
	}
	if _, err := d.fs.Stat(d.place(name)); err == nil {
		return nil
	}
	parent := path.Dir(name)
	if err := d.makeFolder(parent); err != nil {
		return err
	}
	if err := d.fs.MkdirAll(d.place(name), 0o755); err != nil {
		return fmt.Errorf("create data folder: %w", err)
	}
	return d.syncFolder(parent)
}

func (d *Dir) syncFolder(name string) error {
	folder := d.root
	if name != "." {
		folder = d.place(name)
	}
	f, err := d.fs.OpenDir(folder)
	if err != nil {
		return fmt.Errorf("open data folder: %w", err)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("sync data folder: %w", err)
	}
	return nil
}

// Open opens an object for reading.
func (d *Dir) Open(name string) (Reader, error) {
	if err := check(name); err != nil {
		return nil, err
	}
	f, err := d.fs.Open(d.place(name), vfs.RandomReadsOption)
	if err != nil {
		return nil, fmt.Errorf("open data file %s: %w", name, err)
	}
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("open data file %s: %w", name, errors.Join(err, f.Close()))
	}
	return dirReader{file: d.keep(f, d.place(name)), size: info.Size()}, nil
}

// List returns the paths under prefix. It skips symbolic links and subdirectories that the process
// may not read, such as lost+found, because they do not belong to the store.
func (d *Dir) List(prefix string) ([]string, error) {
	var paths []string
	if err := d.list(path.Clean(prefix), &paths); err != nil {
		return nil, fmt.Errorf("list data files: %w", err)
	}
	slices.Sort(paths)
	return paths, nil
}

func (d *Dir) list(folder string, paths *[]string) error {
	names, err := d.fs.List(d.place(folder))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, name := range names {
		name = path.Join(folder, name)
		if _, err := os.Readlink(d.place(name)); err == nil { // vfs has no Lstat
			continue
		}
		info, err := d.fs.Stat(d.place(name))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue
		case err != nil:
			return err
		case info.IsDir():
			err = d.list(name, paths)
		default:
			*paths = append(*paths, name)
		}
		if err != nil && !errors.Is(err, fs.ErrPermission) {
			return err
		}
	}
	return nil
}

// Delete removes an object and any directories that become empty. While a Hold is active, the
// removal is deferred.
func (d *Dir) Delete(name string) error {
	if err := check(name); err != nil {
		return err
	}
	if d.putOff(name) {
		return nil
	}
	return d.remove(name)
}

func (d *Dir) remove(name string) error {
	if err := d.fs.Remove(d.place(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete data file: %w", err)
	}
	d.folders.Lock()
	defer d.folders.Unlock()
	for folder := path.Dir(name); folder != "." && d.removeEmpty(folder); folder = path.Dir(folder) {
	}
	return nil
}

// removeEmpty removes a directory if it is empty and reports whether it did. Errors are ignored,
// because a remaining empty directory is harmless.
func (d *Dir) removeEmpty(folder string) bool {
	names, err := d.fs.List(d.place(folder))
	return err == nil && len(names) == 0 && d.fs.Remove(d.place(folder)) == nil
}

type dirReader struct {
	file
	size int64
}

func (r dirReader) Size() int64 { return r.size }

type dirObject struct {
	dir    *Dir
	name   string
	file   file
	buffer *bufio.Writer
	done   bool
}

func (o *dirObject) Write(p []byte) (int, error) { return o.buffer.Write(p) }

func (o *dirObject) Commit() error {
	o.done = true
	err := o.buffer.Flush()
	if err == nil {
		err = o.file.Sync()
	}
	if err := errors.Join(err, o.file.Close()); err != nil {
		return fmt.Errorf("sync data file %s: %w", o.name, errors.Join(err, o.dir.Delete(o.name+leftover)))
	}
	o.dir.cancelDeletion(o.name)
	if err := o.dir.fs.Rename(o.dir.place(o.name+leftover), o.dir.place(o.name)); err != nil {
		return fmt.Errorf("rename data file: %w", errors.Join(err, o.dir.Delete(o.name+leftover)))
	}
	return o.dir.syncFolder(path.Dir(o.name))
}

func (o *dirObject) Abort() error {
	if o.done {
		return nil
	}
	o.done = true
	return errors.Join(o.file.Close(), o.dir.Delete(o.name+leftover))
}

// Stamp identifies a state of a file. A file whose stamp has changed must be verified again.
type Stamp struct{ Size, Modified int64 }

// StampOf converts the result of Stat. It returns the zero Stamp for an error.
func StampOf(info fs.FileInfo, err error) Stamp {
	if err != nil {
		return Stamp{}
	}
	return Stamp{Size: info.Size(), Modified: info.ModTime().UnixNano()}
}

// Stamp returns the stamp of an object, which is zero if the object is inaccessible.
func (d *Dir) Stamp(name string) Stamp { return StampOf(d.fs.Stat(d.place(name))) }

// Distrust reports that a Reader may have returned damaged data. If it reads a cached copy, the next
// Open verifies the copy, and replaces it if necessary.
func Distrust(r io.ReaderAt) {
	if cached, ok := r.(interface{ Distrust() }); ok {
		cached.Distrust()
	}
}

// holds defers deletions while a backup needs all objects.
type holds struct {
	mu      sync.Mutex
	count   int
	pending map[string]struct{} // objects whose deletion is deferred
	delayed map[string]struct{} // nil without DelayDeletions
}

// Hold defers all deletions until release is called, which then performs them. If the process exits
// first, the next startup finds the files that no manifest references, as after any crash. It is
// safe to call release more than once.
func (d *Dir) Hold() (release func() error) {
	d.holds.mu.Lock()
	defer d.holds.mu.Unlock()
	d.holds.count++
	return sync.OnceValue(d.release)
}

// Held reports whether a hold is active.
func (d *Dir) Held() bool {
	d.holds.mu.Lock()
	defer d.holds.mu.Unlock()
	return d.holds.count > 0
}

func (d *Dir) release() error {
	d.holds.mu.Lock()
	defer d.holds.mu.Unlock()
	d.holds.count--
	if d.holds.count > 0 {
		return nil
	}
	var errs []error
	for name := range d.holds.pending {
		errs = append(errs, d.remove(name))
	}
	d.holds.pending = nil
	return errors.Join(errs...)
}

// putOff defers the deletion of name during a hold or a delay, and reports whether it did. The deletion
// of uncommitted objects is never deferred.
func (d *Dir) putOff(name string) bool {
	d.holds.mu.Lock()
	defer d.holds.mu.Unlock()
	if d.holds.delayed != nil && !strings.HasSuffix(name, leftover) {
		d.holds.delayed[name] = struct{}{}
		return true
	}
	if d.holds.count == 0 || strings.HasSuffix(name, leftover) {
		return false
	}
	if d.holds.pending == nil {
		d.holds.pending = map[string]struct{}{}
	}
	d.holds.pending[name] = struct{}{}
	return true
}

// cancelDeletion drops the deferred deletion of name, which would otherwise remove a new object at
// that path. It waits for deletions that are in progress.
func (d *Dir) cancelDeletion(name string) {
	d.holds.mu.Lock()
	defer d.holds.mu.Unlock()
	delete(d.holds.pending, name)
	delete(d.holds.delayed, name)
}
