package admission

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
)

// fakeMachine has processors that compute in virtual time. It does not slow computations beyond their
// number, but records how many there were.
type fakeMachine struct {
	processors int
	pauses     atomic.Int64

	mu   sync.Mutex
	ends []time.Time // of the current computations
	most int
}

const loopStep = 100 * time.Microsecond

func (m *fakeMachine) compute(d time.Duration) {
	m.mu.Lock()
	m.ends = append(slices.DeleteFunc(m.ends, func(end time.Time) bool { return !end.After(time.Now()) }), time.Now().Add(d))
	m.most = max(m.most, len(m.ends))
	m.mu.Unlock()
	time.Sleep(d)
}

// peak returns the largest number of concurrent computations since the last call.
func (m *fakeMachine) peak() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	most := m.most
	m.most = 0
	return most
}

// isBusy counts the caller, and ignores the order of the goroutines at one instant.
func (m *fakeMachine) isBusy() bool { return m.running(time.Nanosecond)+1 >= m.processors }

func (m *fakeMachine) running(after time.Duration) (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, end := range m.ends {
		if !end.Before(time.Now().Add(after)) {
			n++
		}
	}
	return n
}

func (m *fakeMachine) awaitIdle() {
	m.pauses.Add(1)
	for start := time.Now(); time.Since(start) < 10*time.Millisecond; {
		time.Sleep(7 * time.Microsecond)
		if m.running(0) < m.processors {
			return
		}
	}
}

func (*fakeMachine) close() error { return nil }

func fakeScheduler(processors int, monitor *Monitor) (*Scheduler, *fakeMachine) {
	m := &fakeMachine{processors: processors}
	return newScheduler(monitor, m, processors), m
}

// loops returns a request that computes until its context ends, and the number of its steps.
func loops(s *Scheduler, m *fakeMachine) (func(context.Context) error, *atomic.Int64) {
	steps := new(atomic.Int64)
	return func(ctx context.Context) error {
		for ctx = s.Begin(ctx); Yield(ctx) == nil; steps.Add(1) {
			m.compute(loopStep)
		}
		return ctx.Err()
	}, steps
}

// coresOf returns how many processors the loops with these counters use from now on.
func coresOf(counters ...*atomic.Int64) (cores []float64) {
	const period = 200 * time.Millisecond
	for _, steps := range counters {
		steps.Store(0)
	}
	time.Sleep(period)
	for _, steps := range counters {
		cores = append(cores, float64(steps.Load())*loopStep.Seconds()/period.Seconds())
	}
	return cores
}

func TestUsersShareTheProcessors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, m := fakeScheduler(2, nil)
		c := newCrowd()
		defer c.stop()
		annsLoop, anns := loops(s, m)
		bobsLoop, bobs := loops(s, m)
		c.add("ann", 30, 0, annsLoop)
		c.add("bob", 3, 0, bobsLoop)
		time.Sleep(10 * firstSlice)
		m.peak()
		cores := coresOf(anns, bobs)
		if cores[0] < 0.9 || cores[1] < 0.9 {
			t.Errorf("30 and 3 connections have used %.2f of 2 processors", cores)
		}
		if most := m.peak(); most > 3 { // one more may find a processor idle between two slices
			t.Errorf("%d loops have run at once", most)
		}
	})
}

func TestWorkThatNeverPauses(t *testing.T) {
	for name, tc := range map[string]struct {
		processors int
		begin      func(*Scheduler, context.Context) context.Context
		length     time.Duration
	}{
		"short":             {1, func(s *Scheduler, ctx context.Context) context.Context { return s.Begin(connect(ctx, "ann")) }, firstSlice - loopStep},
		"an idle processor": {2, func(s *Scheduler, ctx context.Context) context.Context { return s.Begin(connect(ctx, "ann")) }, time.Second},
		"of the server":     {1, func(s *Scheduler, ctx context.Context) context.Context { return s.Begin(ctx) }, time.Second},
		"no scheduler": {1, func(_ *Scheduler, ctx context.Context) context.Context {
			return (*Scheduler)(nil).Begin(connect(ctx, "ann"))
		}, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, m := fakeScheduler(tc.processors, nil)
			ctx := tc.begin(s, t.Context())
			for range tc.length / loopStep {
				m.compute(loopStep)
				if err := Yield(ctx); err != nil {
					t.Fatal(err)
				}
			}
			if n := m.pauses.Load(); n > 0 {
				t.Errorf("%s: %d pauses", name, n)
			}
		})
	}
}

func TestWorkThatBlocksHoldsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, m := fakeScheduler(1, nil)
		c := newCrowd()
		defer c.stop()
		var blocked atomic.Int64
		c.add("ann", 10, 0, func(ctx context.Context) error {
			ctx = s.Begin(ctx)
			time.Sleep(firstSlice)
			_ = Yield(ctx)
			blocked.Add(1)
			<-ctx.Done()
			return ctx.Err()
		})
		loop, steps := loops(s, m)
		c.add("bob", 1, 0, loop)
		if cores := coresOf(steps); cores[0] < 0.95 || blocked.Load() != 10 || m.pauses.Load() < 10 {
			t.Errorf("a loop has used %.2f processors beside %d blocked requests", cores[0], blocked.Load())
		}
	})
}

func TestOtherGoroutinesDoNotStarveLongWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, m := fakeScheduler(2, nil)
		c := newCrowd()
		defer c.stop()
		c.add("background", 2, 0, func(context.Context) error {
			m.compute(20 * time.Millisecond)
			return nil
		})
		loop, steps := loops(s, m)
		c.add("ann", 1, 0, loop)
		if cores := coresOf(steps); cores[0] < 0.3 || cores[0] > 0.5 {
			t.Errorf("a loop has used %.2f processors", cores[0])
		}
	})
}

func TestWaitForASliceIsReportedAndEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		monitor := NewMonitor(slog.New(slog.DiscardHandler), nil)
		s, m := fakeScheduler(1, monitor)
		c := newCrowd()
		defer c.stop()
		loop, _ := loops(s, m)
		c.add("ann", 200, 0, loop)

		const timeout = 300 * time.Millisecond
		ctx, cancel := context.WithTimeout(connect(t.Context(), "ann"), timeout)
		defer cancel()
		start := time.Now()
		if err := loop(ctx); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) > timeout+loopStep {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
		all := monitor.Slowdowns()
		if len(all) != 1 || all[0].Resource != Processors || all[0].User != "ann" || all[0].Refused != 0 {
			t.Errorf("slowdowns: %+v", all)
		}
	})
}

func TestPartsOfWorkKeepItsClient(t *testing.T) {
	s, _ := fakeScheduler(1, nil)
	for _, caller := range []identity.Caller{
		{Name: "ann"}, {Name: "ann", Login: identity.Login{Foreign: true}}, {Name: anonymous, Login: identity.Login{Address: "2001:db8::1"}},
	} {
		request := identity.NewContext(NewConnection(t.Context()), caller)
		part := s.Begin(identity.NewContext(s.BeginFor(t.Context(), ClientOf(request)), identity.Root))
		if got := ClientOf(workOf(s.Begin(NewConnection(part))).client.asContext()); got != ClientOf(request) {
			t.Errorf("the work of %+v waits as %+v", ClientOf(request), got)
		}
	}
}
