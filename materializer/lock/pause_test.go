package lock

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

func TestPausesLeaveWritersMostOfTheTime(t *testing.T) {
	t.Parallel()
	const table, tick, total = 1001, 10 * time.Millisecond, time.Minute
	for _, lease := range []time.Duration{5 * tick, pauseLease} {
		synctest.Test(t, func(t *testing.T) {
			var m Manager
			var sum, stall, longest time.Duration
			for i := range int64(total / tick) {
				if i%10 == 0 { // another reader
					m.pauses.set(i, []log.TableID{table}, lease)
				}
				synctest.Wait()
				if m.IsPaused(table) {
					sum, stall = sum+tick, stall+tick
				} else {
					stall = 0
				}
				longest = max(longest, stall)
				time.Sleep(tick)
			}
			if longest != lease || sum < total/6 || sum > total/5+maxStall {
				t.Errorf("leases of %s pause the table for %s, and for %s at once", lease, sum, longest)
			}
		})
	}
}

func TestPauseDelaysWritesOnOtherNodes(t *testing.T) {
	t.Parallel()
	const paused, other, never = 1001, 1002, time.Hour
	for name, test := range map[string]struct {
		table                       log.TableID
		resume, cut, deadline, want time.Duration
	}{
		"until the reader resumes": {paused, 3 * time.Second, never, never, 3 * time.Second},
		"another table":            {other, never, never, never, 0},
		"the reader never resumes": {paused, never, never, never, maxPause},
		"the reader's node fails":  {paused, never, time.Millisecond, never, pauseLease},
		"the write has a deadline": {paused, never, never, 4 * time.Second, 2 * time.Second},
	} {
		inCluster(t, func(c *cluster) {
			c.managers[3].SetMaxStall(never)
			_, resume := c.managers[2].Pause(c.Context(), []log.TableID{paused})
			defer resume()
			defer time.AfterFunc(test.resume, resume).Stop()
			defer time.AfterFunc(test.cut, func() { c.cut.Store(2) }).Stop()
			synctest.Wait()
			ctx, cancel := context.WithTimeout(c.Context(), test.deadline)
			defer cancel()
			began := time.Now()
			write := mutation.Mutation{Op: mutation.Insert, Partition: log.Partition{Table: test.table}}
			monitor := admission.NewMonitor(slog.New(slog.DiscardHandler), nil)
			c.managers[3].AwaitResume(ctx, monitor, []*mutation.Batch{{Mutations: []mutation.Mutation{write}}})
			if got := monitor.Slowdowns(); (len(got) == 1) != (test.want > 0) {
				c.Errorf("%s: the slowdowns are %+v", name, got)
			}
			if got := time.Since(began); got != test.want {
				c.Errorf("%s: the write waits for %s, want %s", name, got, test.want)
			}
			time.Sleep(maxPause + time.Millisecond)
			if c.managers[3].IsPaused(paused) {
				c.Errorf("%s: the pause does not end", name)
			}
		})
	}
}
