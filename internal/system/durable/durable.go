// Package durable creates directories so that they survive a loss of power. Syncing a file or a
// directory does not make its own name durable: that takes a sync of the parent directory.
package durable

import (
	"errors"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// MkdirAll is like os.MkdirAll, and syncs the parent of each directory that it creates.
func MkdirAll(disk vfs.FS, dir string, perm fs.FileMode) error {
	var parents []string
	for at := disk.PathJoin(dir); at != disk.PathDir(at); at = disk.PathDir(at) {
		if _, err := disk.Stat(at); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		parents = append(parents, disk.PathDir(at))
	}
	if err := disk.MkdirAll(dir, perm); err != nil {
		return err
	}
	for _, parent := range parents {
		// A parent that may be written but not read cannot be opened for a sync.
		if err := SyncDir(disk, parent); err != nil && !errors.Is(err, fs.ErrPermission) {
			return err
		}
	}
	return nil
}

// SyncDir makes the names in dir durable.
func SyncDir(disk vfs.FS, dir string) error {
	d, err := disk.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
