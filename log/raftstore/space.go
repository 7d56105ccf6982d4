package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lni/vfs"

	"kalamlog.dev/kalam/log/internal/fileio"
)

// StartupBytes is enough free disk space to open the Raft logs. At startup, tan may copy one log
// file of 64 MiB.
const StartupBytes = 80 << 20

// preallocStep is how much space a Raft log preallocates beyond its end if it is not preallocated
// as a whole.
const preallocStep = 2 << 20

// reserveLog preallocates a whole new Raft log, or only preallocStep if its group may be idle or the
// whole log would cause writes to be rejected. It returns the number of preallocated bytes.
func (f *raftFS) reserveLog(file *os.File) (int64, error) {
	f.reserving.Lock()
	defer f.reserving.Unlock()
	whole := isBusy(filepath.Dir(file.Name()))
	if f.space != nil {
		defer f.space.Refresh()
		f.space.Refresh()
		whole = whole && f.space.HasRoom(tanLogSize)
	}
	if !whole {
		_ = fileio.Preallocate(file, preallocStep) // the records may fit even if this fails
		return preallocStep, nil
	}
	return tanLogSize, fileio.Preallocate(file, tanLogSize)
}

// isBusy reports whether dir has the Raft logs of the first group, or of one that has filled a file.
func isBusy(dir string) bool {
	if name := filepath.Base(dir); !strings.HasPrefix(name, "node-") || strings.HasPrefix(name, "node-1-") {
		return true
	}
	entries, _ := os.ReadDir(dir)
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		info, err := e.Info()
		return err == nil && info.Size() >= tanLogSize
	})
}

// ReleaseSpace frees the space that is preallocated beyond the ends of the Raft logs in dir, as it
// is after a process was killed. tan never appends to those files again. It must not be called
// while a host runs. Errors are ignored, because they only waste that space.
func ReleaseSpace(dir string) {
	logs, _ := filepath.Glob(filepath.Join(dir, "*", "*", "tandb", "node-*", "*"+raftLogSuffix))
	for _, path := range logs {
		if info, err := os.Stat(path); err == nil {
			_ = os.Truncate(path, info.Size())
		}
	}
}

// raftCopySuffix is the suffix of the copy that tan makes of a log whose last record is incomplete.
const raftCopySuffix = ".logtmp"

// logCopy is a file with raftCopySuffix. tan renames the copy over the log even if writing it has
// failed, for example on a full disk, so logCopy removes the file after an error.
type logCopy struct {
	vfs.File

	remove func() error
}

// Write implements vfs.File.
func (c logCopy) Write(b []byte) (int, error) {
	n, err := c.File.Write(b)
	return n, c.check(err)
}

// Sync implements vfs.File.
func (c logCopy) Sync() error { return c.check(c.File.Sync()) }

func (c logCopy) check(err error) error {
	if err == nil {
		return nil
	}
	if failed := c.remove(); !errors.Is(failed, os.ErrNotExist) {
		return errors.Join(err, failed)
	}
	return err
}
