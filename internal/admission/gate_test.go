package admission

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/problem"
)

// serve returns a request that holds the gate for a microsecond for each unit.
func serve(g *Gate, units int64) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := g.Acquire(ctx, units); err != nil {
			return err
		}
		defer g.Release(units)
		time.Sleep(time.Duration(units) * time.Microsecond)
		return nil
	}
}

func TestUsersGetEqualUnits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g, c := NewGate(GateOptions{}), newCrowd()
		defer c.stop()
		many := c.add("ann", 100, 0, serve(g, 1000))
		few := c.add("bob", 2, 0, serve(g, 1000))
		large := c.add("cy", 2, 0, serve(g, 50_000))
		time.Sleep(30 * time.Second)
		for name, want := range map[string]struct {
			tally    *tally
			requests int
		}{"many connections": {many, 10_000}, "few connections": {few, 10_000}, "large requests": {large, 200}} {
			if got, _ := want.tally.reset(); got < want.requests*98/100 || got > want.requests*102/100 {
				t.Errorf("the user with %s has completed %d requests, want %d", name, got, want.requests)
			}
		}
	})
}

func TestSmallRequestOvertakesABacklog(t *testing.T) {
	t.Parallel()
	for _, bystander := range []string{"ann", "bob"} {
		synctest.Test(t, func(t *testing.T) {
			g, c := NewGate(GateOptions{}), newCrowd()
			defer c.stop()
			c.add("ann", 40, 0, serve(g, 10_000))
			c.add("ann", 10, 0, serve(g, 3000))
			small := c.add(bystander, 1, 37*time.Millisecond, serve(g, 10))
			time.Sleep(20 * time.Second)
			if _, slowest := small.reset(); slowest > 60*time.Millisecond {
				t.Errorf("a small request of %s has taken %v; a round of the backlog takes 430ms", bystander, slowest)
			}
		})
	}
}

func TestNewConnectionsDoNotStarveALargeRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g, c := NewGate(GateOptions{}), newCrowd()
		defer c.stop()
		c.add("ann", 10, 0, func(ctx context.Context) error { return serve(g, 100)(NewConnection(ctx)) })
		large := c.add("ann", 1, 0, serve(g, 10_000))
		time.Sleep(5 * time.Second)
		if requests, slowest := large.reset(); requests == 0 || slowest > 300*time.Millisecond {
			t.Errorf("%d large requests have taken up to %v", requests, slowest)
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		if n := len(g.queue.users.first().content.flows); n > 2*minFlows {
			t.Errorf("the queue remembers %d connections", n)
		}
	})
}

type countingHolder struct{ lent, reclaimed int }

func (h *countingHolder) Lend() func() {
	h.lent++
	return func() { h.reclaimed++ }
}

func TestRefusedRequestHoldsNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(GateOptions{Limit: 10, Lends: true, Cause: Cause{Memory, "uploads"}})
		holder := &countingHolder{}
		ctx := WithHolder(connect(t.Context(), "ann"), holder)
		if err := g.Acquire(ctx, 6); err != nil || holder.lent != 0 {
			t.Fatalf("with free units: %v, and %d loans", err, holder.lent)
		}
		limited, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		behind := make(chan error)
		time.AfterFunc(time.Millisecond, func() { behind <- g.Acquire(context.WithValue(ctx, holderKey{}, nil), 4) })
		err := problem.As(g.Acquire(limited, 5))
		const want = "the request was not admitted, because other requests hold the memory (uploads)"
		if err.Code != problem.Overloaded || err.BareMessage() != want || err.Retry == 0 || *holder != (countingHolder{1, 1}) {
			t.Errorf("after the deadline: %+v, and %+v", err, holder)
		}
		if err := <-behind; err != nil || g.Held() != 10 {
			t.Errorf("the next request returns %v, and %d units are held", err, g.Held())
		}
		canceled, cancel := context.WithCancel(ctx)
		cancel()
		if err := g.Acquire(canceled, 1); !problem.Is(err, problem.Cancelled) || g.Held() != 10 {
			t.Errorf("a canceled request returns %v, and %d units are held", err, g.Held())
		}
	})
}

func TestLimitHoldsWhileRequestsGiveUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const limit = 100
		g := NewGate(GateOptions{Limit: limit})
		var held atomic.Int64
		var all sync.WaitGroup
		for i := range 50 {
			all.Go(func() {
				random, ctx := rand.New(rand.NewPCG(1, uint64(i))), connect(t.Context(), string(rune('a'+i%5)))
				for range 200 {
					units := 1 + random.Int64N(limit*12/10)
					limited, cancel := context.WithTimeout(ctx, time.Duration(random.IntN(50))*time.Millisecond)
					if g.Acquire(limited, units) == nil {
						if total := held.Add(units); total > max(limit, units) {
							t.Errorf("%d units are held", total)
						}
						time.Sleep(time.Millisecond)
						held.Add(-units)
						g.Release(units)
					}
					cancel()
				}
			})
		}
		all.Wait()
		if !g.queue.isEmpty() || g.Held() != 0 {
			t.Errorf("%d units remain held", g.Held())
		}
	})
}
