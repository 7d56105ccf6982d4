package backpressure

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// Eight writers offer 800,000 rows per second to a view that handles 10,000.
func TestBacklogLevelsOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var written atomic.Int64
		began := time.Now()
		throttle := Throttle{Backlog: func(log.TableID) int64 { return written.Load() - 10*time.Since(began).Milliseconds() }}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
		defer cancel()
		var writers sync.WaitGroup
		for range 8 {
			writers.Go(func() {
				for ctx.Err() == nil && throttle.Wait(ctx, 1, 1000) == nil {
					written.Add(1000)
					time.Sleep(10 * time.Millisecond)
				}
			})
		}
		writers.Wait()
		if n := throttle.Backlog(1); n < 1_700_000 || n > 1_900_000 {
			t.Errorf("%d changes are pending", n)
		}
	})
}

func TestWaitEndsWithTheBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		throttle := Throttle{Backlog: func(table log.TableID) int64 {
			if table == 1 && time.Since(began) < time.Minute {
				return 1e9
			}
			return freeBacklog
		}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := throttle.Wait(ctx, 1, 1000); !problem.Is(err, problem.Overloaded) {
			t.Errorf("after the deadline: %v", err)
		}
		if err := throttle.Wait(ctx, 2, 1000); err != nil {
			t.Errorf("another table: %v", err)
		}
		if err := throttle.Wait(t.Context(), 1, 1000); err != nil || time.Since(began) != time.Minute {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
	})
}
