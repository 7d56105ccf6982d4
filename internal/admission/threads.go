package admission

import (
	"context"
	"sync"
	"time"
)

const (
	threadSlice = 10 * time.Millisecond
	// A turn expires after threadLease, because a step may be long, or wait for work that needs a turn.
	threadLease = 3 * threadSlice
)

// threads limits the calls of C code that compute at the same time. Each occupies a thread that Go's
// scheduler does not control, and the operating system treats those threads like Go's own.
type threads struct {
	monitor      *Monitor
	processors   int64
	unrestricted *Gate // has a unit for each call that runs to its end; nobody waits here
	turns        *Gate
}

func newThreads(m *Monitor, processors int) threads {
	return threads{
		monitor: m, processors: int64(processors),
		unrestricted: NewGate(GateOptions{Limit: int64(processors)}),
		turns:        NewGate(GateOptions{Limit: int64(processors), Cause: Cause{Processors, "scans"}, Monitor: m}),
	}
}

// makeRoom reports whether writes are waiting, and then leaves half of the processors to them. A Raft group
// applies its writes on one thread, which would otherwise get no more than each of the scans.
func (t *threads) makeRoom() bool {
	limit, needed := t.processors, t.monitor.writesWait()
	if needed {
		limit = max(limit/2, 1)
	}
	t.turns.SetLimit(limit)
	return needed
}

// Offload runs a computation in C for the work in ctx. While there are fewer of these than processors
// and no writes wait, or once ctx has ended, it calls finish, which must compute all that remains.
// Otherwise the computation takes turns with the others: Offload calls step for a small part of it,
// until step reports that it is done.
func Offload(ctx context.Context, step func() (done bool), finish func()) {
	w := workOf(ctx)
	if w == nil {
		finish()
		return
	}
	unrestricted := w.scheduler.threads.unrestricted
	for ctx.Err() == nil {
		restricted := w.scheduler.threads.makeRoom()
		if !restricted && unrestricted.TryAcquire(1) {
			defer unrestricted.Release(1)
			break
		}
		if w.runSteps(ctx, step, restricted) {
			return
		}
	}
	finish()
}

// runSteps runs the steps of one turn, and reports whether the last is done. New work needs no turn,
// unless restricted is set.
func (w *work) runSteps(ctx context.Context, step func() bool, restricted bool) bool {
	s := w.scheduler
	end := w.began + threadSlice
	if restricted || s.elapsed() >= end {
		if !w.enter(ctx, s.threads.turns) {
			return false
		}
		release := sync.OnceFunc(func() { s.threads.turns.Release(1) })
		defer release()
		lease := time.AfterFunc(threadLease, release)
		defer lease.Stop()
		end = s.elapsed() + threadSlice
	}
	for !step() {
		if s.elapsed() >= end {
			return false
		}
		if w.hasUsedSlice() { // a goroutine keeps Go's processor during a series of short calls of C
			w.nextSlice(ctx, true)
		}
	}
	return true
}
