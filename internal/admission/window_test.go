package admission

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/problem"
)

// group models a Raft group that replicates writes concurrently and applies them in order.
type group struct {
	roundTrip time.Duration
	mu        sync.Mutex
	busyUntil time.Time
}

// write returns a request of a size that passes w, and that takes cost to apply.
func (g *group) write(w *Window, bytes int, cost time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		ticket, err := w.Enter(ctx, bytes)
		if err != nil {
			return err
		}
		time.Sleep(g.roundTrip)
		g.mu.Lock()
		wait := max(time.Until(g.busyUntil), 0) + cost
		g.busyUntil = time.Now().Add(wait)
		g.mu.Unlock()
		time.Sleep(wait)
		ticket.Done(true)
		return nil
	}
}

func TestWindowKeepsTheGroupBusyAndTheDelayShort(t *testing.T) {
	t.Parallel()
	for name, load := range map[string]struct {
		nodes, connections, bytes int
		cost, roundTrip, slowest  time.Duration
	}{
		"cheap batches":       {1, 200, 1 << 20, 2 * time.Millisecond, time.Millisecond, 100 * time.Millisecond},
		"batches of rows":     {1, 200, 200 << 10, 30 * time.Millisecond, time.Millisecond, 160 * time.Millisecond},
		"very costly batches": {1, 200, 1 << 20, 400 * time.Millisecond, time.Millisecond, 410 * time.Millisecond},
		"small writes":        {1, 2000, 1000, 500 * time.Microsecond, time.Millisecond, 130 * time.Millisecond},
		"distant nodes":       {1, 200, 200 << 10, 10 * time.Millisecond, 150 * time.Millisecond, 280 * time.Millisecond},
		"three busy nodes":    {3, 100, 100 << 10, 10 * time.Millisecond, 5 * time.Millisecond, 160 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, c := &group{roundTrip: load.roundTrip}, newCrowd()
				defer c.stop()
				var windows []*Window
				var bystander *tally
				for range load.nodes {
					windows = append(windows, NewWindow(nil, "group 1"))
					bystander = c.add("bob", 1, 50*time.Millisecond, g.write(windows[len(windows)-1], 100, 10*time.Microsecond))
				}
				time.Sleep(10 * time.Second)
				var floods []*tally
				for _, w := range windows {
					floods = append(floods, c.add("ann", load.connections, 0, g.write(w, load.bytes, load.cost)))
				}
				measure := func(d time.Duration) (busy, slowest time.Duration) {
					time.Sleep(d)
					for _, flood := range floods {
						requests, _ := flood.reset()
						busy += time.Duration(requests) * load.cost
					}
					_, slowest = bystander.reset()
					return busy, slowest
				}
				measure(2 * time.Second)
				if busy, slowest := measure(10 * time.Second); busy < 9*time.Second || slowest > load.slowest {
					t.Errorf("the group was busy for %v of 10s, and a bystander waited up to %v", busy, slowest)
				}
			})
		})
	}
}

func TestLargeWritesLeaveRoomForACrowd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g, w, c := &group{roundTrip: time.Millisecond}, NewWindow(nil, "group 1"), newCrowd()
		defer c.stop()
		c.add("ann", 40, 0, g.write(w, 1<<20, 200*time.Millisecond))
		small := c.add("bob", 300, 100*time.Millisecond, g.write(w, 100, 10*time.Microsecond))
		time.Sleep(3 * time.Second)
		small.reset()
		time.Sleep(10 * time.Second)
		if _, slowest := small.reset(); slowest > 220*time.Millisecond {
			t.Errorf("a small write has waited %v, longer than for one large write", slowest)
		}
	})
}

func TestBystanderWaitsForOneLargeWriteAtMost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g, w, c := &group{roundTrip: time.Millisecond}, NewWindow(nil, "group 1"), newCrowd()
		defer c.stop()
		c.add("ann", 40, 0, g.write(w, 1<<20, 400*time.Millisecond))
		flood := c.add("ann", 160, 0, g.write(w, 13<<10, 100*time.Microsecond))
		bystander := c.add("bob", 5, 70*time.Millisecond, g.write(w, 100, 10*time.Microsecond))
		time.Sleep(3 * time.Second)
		bystander.reset()
		flood.reset()
		time.Sleep(10 * time.Second)
		if _, slowest := bystander.reset(); slowest > 410*time.Millisecond {
			t.Errorf("a small write has waited %v", slowest)
		}
		if requests, _ := flood.reset(); requests < 100 {
			t.Errorf("only %d writes of the other user were admitted", requests)
		}
	})
}

func TestOwnWritesNeverWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow(nil, "group 1")
		if _, err := w.Enter(connect(t.Context(), "ann"), 16<<20); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		ticket, err := w.Enter(ctx, 16<<20)
		if err != nil {
			t.Errorf("the server's write returns %v", err)
		}
		ticket.Done(true)
		if _, err := w.Enter(connect(ctx, "bob"), 16<<20); err == nil {
			t.Error("a client's write is admitted to a full window")
		}
	})
}

func TestPatienceEndsWithTheFirstAdmission(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, r := NewWindow(nil, "group 1"), &Request{Patience: time.Second}
		ctx := WithRequest(connect(t.Context(), "ann"), r)
		blocker, err := w.Enter(connect(t.Context(), "bob"), 16<<20)
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Minute, func() { blocker.Done(false) })
		if _, err := w.Enter(ctx, 1<<20); !problem.Is(err, problem.Overloaded) || r.Delay() != time.Second {
			t.Errorf("the first write returns %v after %v", err, r.Delay())
		}
		if _, err := w.Enter(ctx, 100); err != nil {
			t.Errorf("a small write returns %v", err)
		}
		if _, err := w.Enter(ctx, 1<<20); err != nil || r.Delay() != 59*time.Second {
			t.Errorf("the next write returns %v after %v", err, r.Delay())
		}
	})
}
