package admission

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// endlessScans returns a request that offloads steps until its context ends, and their number.
func endlessScans(s *Scheduler, m *fakeMachine) (func(context.Context) error, *atomic.Int64) {
	steps := new(atomic.Int64)
	return func(ctx context.Context) error {
		step := func() bool {
			m.compute(loopStep)
			steps.Add(1)
			return ctx.Err() != nil
		}
		Offload(s.Begin(ctx), step, func() {
			for !step() {
			}
		})
		return ctx.Err()
	}, steps
}

// occupy starts computations that take all of the unrestricted threads, and block.
func occupy(c *crowd, s *Scheduler, n int) {
	c.add("blocked", n, 0, func(ctx context.Context) error {
		Offload(s.Begin(ctx), nil, func() { <-ctx.Done() })
		return ctx.Err()
	})
	synctest.Wait()
}

func TestScansTakeTurnsBeyondTheProcessors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, inGo := fakeScheduler(2, nil)
		m := new(fakeMachine) // the threads in C
		c := newCrowd()
		defer c.stop()
		annsScan, anns := endlessScans(s, m)
		bobsScan, bobs := endlessScans(s, m)
		c.add("ann", 30, 0, annsScan)
		synctest.Wait()
		c.add("bob", 3, 0, bobsScan)
		time.Sleep(5 * threadSlice)
		m.peak()
		if cores := coresOf(anns, bobs); cores[0] < 2.8 || cores[1] < 0.9 {
			t.Errorf("30 and 3 scans have used %.2f threads", cores)
		}
		if most := m.peak(); most != 4 {
			t.Errorf("%d threads have computed at once", most)
		}
		if inGo.pauses.Load() == 0 {
			t.Error("Go's processors are not released between the steps")
		}
	})
}

func TestScansLeaveProcessorsToWaitingWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		monitor := NewMonitor(slog.New(slog.DiscardHandler), nil)
		s, _ := fakeScheduler(4, monitor)
		m, c := new(fakeMachine), newCrowd()
		defer c.stop()
		write := monitor.Begin(t.Context(), Cause{Apply, "group 1"})
		scan, _ := endlessScans(s, m)
		c.add("ann", 30, 0, scan)
		time.Sleep(5 * threadSlice)
		if most := m.peak(); most != 2 {
			t.Errorf("%d threads have computed while a write waited", most)
		}
		write.End()
		time.Sleep(5 * threadSlice)
		if most := m.peak(); most != 8 {
			t.Errorf("%d threads have computed afterward", most)
		}
	})
}

func TestTurnOfABlockedStepExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := fakeScheduler(1, nil)
		c := newCrowd()
		defer c.stop()
		occupy(c, s, 1)
		unlocked := make(chan struct{})
		offload := func(ctx context.Context, after time.Duration, step func()) {
			ctx = s.Begin(ctx)
			time.Sleep(after)
			Offload(ctx, func() bool {
				step()
				return true
			}, nil)
		}
		c.done.Go(func() { offload(connect(t.Context(), "ann"), threadSlice, func() { <-unlocked }) })

		time.Sleep(threadSlice + time.Millisecond)
		start := time.Now()
		if offload(connect(t.Context(), "bob"), 0, func() {}); time.Since(start) > 0 {
			t.Error("new work has waited for a turn")
		}
		offload(connect(t.Context(), "bob"), threadSlice, func() { close(unlocked) })
		if waited := time.Since(start); waited != threadLease-time.Millisecond {
			t.Errorf("the step that holds the lock has run after %v", waited)
		}
		synctest.Wait()
		if held := s.threads.turns.Held(); held != 0 {
			t.Errorf("%d turns are held", held)
		}
	})
}

func TestScanFinishesWithoutTurnsOnceItCan(t *testing.T) {
	for _, reason := range []string{"a thread is free", "it is canceled"} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := fakeScheduler(1, nil)
			c := newCrowd()
			defer c.stop()
			occupy(c, s, 1)
			ctx, cancel := context.WithCancel(connect(t.Context(), "ann"))
			defer cancel()
			if reason == "a thread is free" {
				time.AfterFunc(5*threadSlice/2, c.cancel)
			} else {
				time.AfterFunc(5*threadSlice/2, cancel)
			}
			start, finished := time.Now(), 0
			Offload(s.Begin(ctx), func() bool {
				time.Sleep(loopStep)
				return time.Since(start) > time.Second
			}, func() { finished++ })
			if finished != 1 || time.Since(start).Round(threadSlice) != 3*threadSlice {
				t.Errorf("%s: finished %d times after %v", reason, finished, time.Since(start))
			}
		})
	}
}
