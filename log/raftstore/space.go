package raftstore

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/lni/vfs"

	"kalamlog.dev/kalam/log/internal/fileio"
)

// StartupBytes is enough free disk space to open the Raft logs. At startup, tan may copy one log
// file of 64 MiB.
const StartupBytes = 80 << 20

// tightLogStep is how much space a Raft log reserves ahead of its end on a disk that has no room
// for a whole one.
const preallocStep = 2 << 20

// reserveLog reserves the space of a new Raft log, unless writes would be refused because of that.
// It returns how many bytes are reserved.
func (f *raftFS) reserveLog(file *os.File) (int64, error) {
	f.reserving.Lock()
	defer f.reserving.Unlock()
	if f.space != nil {
		defer f.space.Refresh()
		if f.space.Refresh(); !f.space.HasRoom(tanLogSize) {
			_ = fileio.Preallocate(file, preallocStep) // if this does not fit, what is written still may
			return preallocStep, nil
		}
	}
	return tanLogSize, fileio.Preallocate(file, tanLogSize)
}

// ReleaseSpace frees the space that the Raft logs in dir have reserved beyond their ends, as
// those of a killed process have. tan does not append to them again. Errors cost only that space.
func ReleaseSpace(dir string) {
	logs, _ := filepath.Glob(filepath.Join(dir, "*", "*", "tandb", "node-*", "*"+raftLogSuffix))
	for _, path := range logs {
		if info, err := os.Stat(path); err == nil {
			_ = os.Truncate(path, info.Size())
		}
	}
}

// raftCopySuffix ends the name of the copy that tan makes of a log whose last record is cut short.
const raftCopySuffix = ".logtmp"

// logCopy is such a copy. tan renames it over the log even if writing it has failed, as on a full
// disk, so it removes itself on an error.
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
