package faultfs

import (
	"slices"
	"strings"
	"syscall"
	"time"
)

// unlimited says that there is no limit but the disk below.
const unlimited = -1

// faults are the present faults of the file system. FS.mu guards them.
type faults struct {
	off      bool          // the power is off
	failSync int           // number of the sync that fails, counted from now; 0: none
	failIn   []string      // names of the folders whose syncs are counted; nil: all syncs
	failed   string        // path of the last sync that failed
	delay    time.Duration // of each sync
	lies     bool          // syncs succeed and make nothing durable
	room     int64         // bytes that files may still grow by, or unlimited
}

// FailSync makes the nth fsync or fdatasync from now fail with EIO, once; 1 is the next one. If
// folder names are given, only syncs of or below folders with these names are counted.
func (f *FS) FailSync(n int, folders ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults.failSync, f.faults.failIn, f.faults.failed = n, folders, ""
}

// FailedSync returns the path whose sync has failed since FailSync was called, or "".
func (f *FS) FailedSync() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.faults.failed
}

// DelaySync delays every sync by d; 0 ends it.
func (f *FS) DelaySync(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults.delay = d
}

// Lie makes every sync succeed without making anything durable, like a disk that ignores flushes.
// PowerOn ends it.
func (f *FS) Lie() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults.lies = true
}

// LimitSpace leaves n bytes free. Files that need more get ENOSPC, and statfs reports it. Deleted
// and truncated files free space. FreeSpace ends the limit.
func (f *FS) LimitSpace(n int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults.room = n
}

// FreeSpace ends LimitSpace.
func (f *FS) FreeSpace() { f.LimitSpace(unlimited) }

// Slowest returns the longest time since the last call for which the disk below has kept a change
// waiting. DelaySync does not count.
func (f *FS) Slowest() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	slowest := f.slowest
	f.slowest = 0
	return slowest
}

// change runs an operation that changes something, if the power is on.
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

// take uses up room for growth bytes, negative ones give room back. FS.mu is held.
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
