// Package cputime measures processor time, which excludes the time spent waiting.
package cputime

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// OfGoroutine calls f, and returns the time that it has used on the calling goroutine.
func OfGoroutine(f func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	const clock = unix.CLOCK_THREAD_CPUTIME_ID
	var before, after unix.Timespec
	_ = unix.ClockGettime(clock, &before) // fails only for an unknown clock
	f()
	_ = unix.ClockGettime(clock, &after)
	return time.Duration(after.Nano() - before.Nano())
}
