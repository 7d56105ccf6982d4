package admission

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/problem"
)

func TestWritersSettleAtTheRateOfBackgroundWork(t *testing.T) {
	t.Parallel()
	const allowed = 64 << 20
	for _, load := range []struct{ connections, bytes, rate int }{
		{1, 1 << 20, 20 << 20}, {500, 1 << 20, 20 << 20}, {500, 1 << 20, 1 << 20}, {200, 10_000, 4 << 20},
	} {
		synctest.Test(t, func(t *testing.T) {
			var backlog atomic.Int64
			throttle := NewThrottle(nil, func(table string) Debt {
				if table != "busy" {
					return Debt{}
				}
				return Debt{Cause{Flush, table}, float64(backlog.Load()) / allowed}
			})
			write := func(table string, bytes int) func(context.Context) error {
				return func(ctx context.Context) error {
					err := throttle.Wait(ctx, table, bytes)
					if err == nil && table == "busy" {
						backlog.Add(int64(bytes))
					}
					return err
				}
			}
			c := newCrowd()
			defer c.stop()
			c.add("flusher", 1, 10*time.Millisecond, func(context.Context) error {
				backlog.Add(-min(backlog.Load(), int64(load.rate/100)))
				return nil
			})
			pause := time.Duration(load.connections*load.bytes) * time.Second / (200 << 20)
			flood := c.add("ann", load.connections, 0, func(ctx context.Context) error {
				time.Sleep(time.Duration(ConnectionOf(ctx)%Connection(load.connections)+1) * 2 * pause / time.Duration(load.connections))
				return write("busy", load.bytes)(ctx)
			})
			same, other := c.add("bob", 1, time.Second, write("busy", 100)), c.add("bob", 1, time.Second, write("idle", 1<<20))
			time.Sleep(30 * time.Second)
			flood.reset()
			time.Sleep(30 * time.Second)
			if requests, _ := flood.reset(); requests*load.bytes < 28*load.rate || backlog.Load() > 3*allowed {
				t.Errorf("%+v: %d bytes per second are written, and %d wait", load, requests*load.bytes/30, backlog.Load())
			}
			if _, slowest := same.reset(); slowest > 20*time.Millisecond {
				t.Errorf("%+v: a small write to the table has waited %v", load, slowest)
			}
			if _, slowest := other.reset(); slowest > 0 {
				t.Errorf("%+v: a write to another table has waited %v", load, slowest)
			}
		})
	}
}

func TestThrottledWriteEndsWithItsDebtOrItsDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		throttle := NewThrottle(nil, func(table string) Debt {
			if time.Since(start) > 5*time.Second {
				return Debt{}
			}
			return Debt{Cause{View, table}, 1e6}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		const want = "the request was not admitted, because a materialized view or queue is too far behind (t)"
		if err := problem.As(throttle.Wait(ctx, "t", 1)); err == nil || err.Code != problem.Overloaded || err.BareMessage() != want {
			t.Errorf("at the deadline: %v", err)
		}
		if err := throttle.Wait(t.Context(), "t", 1); err != nil || time.Since(start) > 5*time.Second+2*debtLifetime {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
		time.Sleep(longestLifetime)
		if err := throttle.Wait(t.Context(), "other", 1); err != nil || len(throttle.tables) != 1 {
			t.Errorf("%d tables are remembered: %v", len(throttle.tables), err)
		}
	})
}

func TestDebtOfAQuietTableIsRarelyMeasured(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		measured := map[string]int{}
		throttle := NewThrottle(nil, func(table string) Debt {
			measured[table]++
			return Debt{}
		})
		for range 1000 {
			if err := errors.Join(throttle.Wait(t.Context(), "quiet", 100), throttle.Wait(t.Context(), "busy", 1<<20)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Millisecond)
		}
		if measured["quiet"] != 2 || measured["busy"] != 100 {
			t.Errorf("in ten seconds: %v", measured)
		}
	})
}
