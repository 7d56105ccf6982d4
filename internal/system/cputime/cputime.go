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
	return measure(unix.CLOCK_THREAD_CPUTIME_ID, f)
}

// OfProcess calls f, and returns the time that all threads have used meanwhile.
func OfProcess(f func()) time.Duration { return measure(unix.CLOCK_PROCESS_CPUTIME_ID, f) }

func measure(clock int32, f func()) time.Duration {
	var before, after unix.Timespec
	_ = unix.ClockGettime(clock, &before) // fails only for an unknown clock
	f()
	_ = unix.ClockGettime(clock, &after)
	return time.Duration(after.Nano() - before.Nano())
}
