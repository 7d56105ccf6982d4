package replica

import (
	"errors"
	"fmt"
	"strings"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/layout"
)

// Discard closes r and removes its files. It leaves the Fold open, and calls clearFold to empty it. No
// entry may be applied any more.
func (r *Replica) Discard(clearFold func() error) error {
	r.changing.Lock()
	defer r.changing.Unlock()
	r.Cleaner.Hold() // for good: the names of its files will be used again
	r.Store.Exclude()
	if err := clearFold(); err != nil {
		return fmt.Errorf("empty the state: %w", err)
	}
	r.Store.Close()
	return errors.Join(r.progress.close(), RemoveFiles(r.fs, r.fs.PathDir(r.dir)))
}

// RemoveFiles durably removes the segments, spools and progress of a closed replica from the directory of
// its group.
func RemoveFiles(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if oserror.IsNotExist(err) {
		return nil
	}
	for _, name := range names {
		if name == layout.ProgressFile || name == layout.SpoolsDir || strings.HasPrefix(name, layout.SegmentsDir) {
			err = errors.Join(err, fileio.RemoveAll(fs, fs.PathJoin(dir, name)))
		}
	}
	if err = errors.Join(err, durable.SyncDir(fs, dir)); err != nil {
		return fmt.Errorf("remove the replica in %s: %w", dir, err)
	}
	return nil
}
