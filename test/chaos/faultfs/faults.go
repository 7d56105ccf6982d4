package faultfs

import (
	"slices"
	"strings"
	"syscall"
	"time"
)

// unlimited means that only the underlying disk limits the available space.
const unlimited = -1

// faults holds the active faults of the file system. It is guarded by FS.mu.
type faults struct {
	off      bool          // the power is off
	failSync int           // number of the sync that fails, counted from now; 0: none
	failIn   []string      // directory names whose syncs are counted; nil: all syncs
	failed   string        // path of the last sync that failed
	delay    time.Duration // added to each sync
	lies     bool          // syncs succeed without making data durable
	room     int64         // free space in bytes, or unlimited
}

// FailSync makes the nth fsync or fdatasync from now fail once with EIO, where 1 is the next call.
// If directory names are given, only syncs of or under directories with these names are counted.
func (f *FS) FailSync(n int, folders ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults.failSync, f.faults.failIn, f.faults.failed = n, folders, ""
}

// FailedSync returns the path whose sync failed after the last call to FailSync, or "".
func (f *FS) FailedSync() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.faults.failed
}

// DelaySync delays every sync by d. A value of 0 removes the delay.
func (f *FS) DelaySync(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults.delay = d
}

// Lie makes every sync succeed without making data durable, like a disk that ignores cache flushes.
// PowerOn clears this fault.
func (f *FS) Lie() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults.lies = true
}

// LimitSpace limits the free space to n bytes and reports it in statfs. Operations that need more
// fail with ENOSPC. Deleting or truncating a file frees space. FreeSpace removes the limit.
func (f *FS) LimitSpace(n int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults.room = n
}

// FreeSpace removes the limit set by LimitSpace.
func (f *FS) FreeSpace() { f.LimitSpace(unlimited) }

// Slowest returns the longest time that a modification has waited for the underlying disk since the
// previous call. Delays from DelaySync are not included.
func (f *FS) Slowest() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	slowest := f.slowest
	f.slowest = 0
	return slowest
}

// change runs a modifying operation. It fails with EIO if the power is off.
func (f *FS) change(op func() syscall.Errno) syscall.Errno {
	began := time.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	defer func() { f.slowest = max(f.slowest, time.Since(began)) }()
	if f.faults.off {
		return syscall.EIO
	}
	return op()
}

// counts reports whether FailSync counts a sync of path.
func (f *faults) counts(path string) bool {
	return f.failIn == nil || slices.ContainsFunc(f.failIn, func(folder string) bool {
		return strings.Contains(path+"/", "/"+folder+"/")
	})
}

// sync makes path durable by calling op, unless FailSync has selected this call.
func (f *FS) sync(path string, op func()) syscall.Errno {
	f.mu.Lock()
	delay := f.faults.delay
	f.mu.Unlock()
	if delay > 0 {
		<-time.After(delay)
	}
	return f.change(func() syscall.Errno {
		if f.faults.failSync > 0 && f.faults.counts(path) {
			if f.faults.failSync--; f.faults.failSync == 0 {
				f.faults.failed = path
				return syscall.EIO
			}
		}
		if !f.faults.lies {
			op()
		}
		return 0
	})
}

// takeLocked reserves growth bytes of free space, or releases space if growth is negative. The
// caller holds FS.mu.
func (f *FS) takeLocked(growth int64) syscall.Errno {
	if f.faults.room == unlimited {
		return 0
	}
	if growth > f.faults.room {
		return syscall.ENOSPC
	}
	f.faults.room -= growth
	return 0
}
