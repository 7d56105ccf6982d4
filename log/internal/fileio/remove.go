package fileio

import (
	"slices"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/clock"
)

// RemoveAll removes path and its contents, if it exists.
func RemoveAll(fs vfs.FS, path string) error {
	if err := fs.RemoveAll(path); err != nil && !oserror.IsNotExist(err) {
		return err
	}
	return nil
}

// RemoveTree removes a file, or a directory and its contents, until the budget is exhausted. It
// reports whether everything is gone.
func RemoveTree(fs vfs.FS, path string, budget *RemovalBudget) (gone bool, err error) {
	info, err := fs.Stat(path)
	if err != nil {
		if oserror.IsNotExist(err) {
			return true, nil
		}
		return false, err
	}
	var names []string
	if info.IsDir() {
		if names, err = fs.List(path); err != nil {
			return false, err
		}
	}
	slices.Sort(names) // an index before its segment
	for _, name := range names {
		if budget.Exhausted() {
			return false, nil
		}
		if gone, err := RemoveTree(fs, fs.PathJoin(path, name), budget); !gone {
			return false, err
		}
	}
	budget.Charge(info.Size())
	err = fs.Remove(path)
	return err == nil, err
}

// RemoveFile removes a file, if it exists.
func RemoveFile(fs vfs.FS, path string) error {
	if err := fs.Remove(path); !oserror.IsNotExist(err) {
		return err
	}
	return nil
}

// RemovalBudget limits the files that are removed in one round of maintenance. A file system that
// discards freed blocks needs 30 ms to remove a segment, and writers wait during that time. Without
// pauses, removing a large table would block writers and checkpoints for minutes. It is not safe
// for concurrent use.
type RemovalBudget struct {
	clock    clock.Clock
	deadline time.Time
	removed  int64 // bytes
}

const (
	// RemovalTime is the part of a round of 250 ms that is spent removing files.
	RemovalTime = 50 * time.Millisecond
	// MinRemovalBytes is the amount that a round removes regardless of the time it takes, so that
	// removal keeps up with writes.
	MinRemovalBytes = 64 << 20
	// minFileCharge is the minimum charge for a file, in bytes, so that many small files also
	// exhaust the budget.
	minFileCharge = 64 << 10
)

// NewRemovalBudget returns a budget that lasts for d.
func NewRemovalBudget(c clock.Clock, d time.Duration) *RemovalBudget {
	return &RemovalBudget{clock: c, deadline: c.Now().Add(d)}
}

// Charge records the removal of a file of the given size.
func (b *RemovalBudget) Charge(bytes int64) { b.removed += max(bytes, minFileCharge) }

// Exhausted reports whether the next removal must wait for the next round.
func (b *RemovalBudget) Exhausted() bool {
	return b.removed >= MinRemovalBytes && !b.clock.Now().Before(b.deadline)
}
