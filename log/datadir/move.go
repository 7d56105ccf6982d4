package datadir

import (
	"errors"
	"os"
	"syscall"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
)

// move renames a file or directory. A mount point or a symbolic link to a directory stays in place,
// and only its contents move. The caller syncs both parents, and repeats the call after a crash.
func move(files vfs.FS, from, to string) error {
	info, err := files.Stat(from)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return files.Rename(from, to)
	}
	if _, err := files.Stat(to); err == nil { // an interrupted call has completed the copy
		return emptyCopied(files, from, to)
	} else if !oserror.IsNotExist(err) {
		return err
	}
	if _, notLink := os.Readlink(from); notLink != nil {
		if err := files.Rename(from, to); !errors.Is(err, syscall.EBUSY) && !errors.Is(err, syscall.EXDEV) {
			return err
		}
	}
	if err := fileio.RemoveAll(files, to+TempSuffix); err != nil {
		return err
	}
	if err := copyTree(files, from, to+TempSuffix); err != nil {
		return errors.Join(err, files.RemoveAll(to+TempSuffix)) // it may have filled the disk
	}
	if err := files.Rename(to+TempSuffix, to); err != nil {
		return err
	}
	return emptyCopied(files, from, to)
}

func emptyCopied(files vfs.FS, from, to string) error {
	if err := durable.SyncDir(files, files.PathDir(to)); err != nil {
		return err
	}
	return Empty(files, from)
}

// copyTree copies a file or directory, and syncs everything except the name of the copy.
func copyTree(files vfs.FS, from, to string) error {
	info, err := files.Stat(from)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return vfs.LinkOrCopy(files, from, to)
	}
	if err := files.MkdirAll(to, 0o700); err != nil {
		return err
	}
	return eachEntry(files, from, to, func(name string) error {
		return copyTree(files, files.PathJoin(from, name), files.PathJoin(to, name))
	})
}

// Empty durably removes the contents of a directory, if it exists. The directory itself stays,
// because it may be a mount point or a symbolic link.
func Empty(files vfs.FS, dir string) error {
	if _, err := files.Stat(dir); oserror.IsNotExist(err) {
		return nil
	}
	return eachEntry(files, dir, dir, func(name string) error { return files.RemoveAll(files.PathJoin(dir, name)) })
}

// eachEntry calls f for the names in dir except LostAndFound, and then syncs the directory changed.
func eachEntry(files vfs.FS, dir, changed string, f func(name string) error) error {
	names, err := files.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if name == LostAndFound {
			continue
		}
		if err := f(name); err != nil {
			return err
		}
	}
	return durable.SyncDir(files, changed)
}
