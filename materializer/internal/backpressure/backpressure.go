// Package backpressure slows the writers of a table whose views are far behind, and the users whose
// writes are expensive.
//
// The delay of a Throttle grows with the backlog, so any number of writers settles at the rate of the views. A fixed
// limit would instead block all writes while a view publishes one large change.
package backpressure

import (
	"context"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

const (
	freeBacklog = 1_000_000              // changes; each further one delays each written row by a nanosecond
	maxAge      = 100 * time.Millisecond // of a measurement
)

// Throttle delays writes. It is safe for concurrent use.
type Throttle struct {
	// Backlog returns the largest number of changes that wait for a view of a table.
	Backlog func(log.TableID) int64

	mu       sync.Mutex
	measured time.Time
	backlogs map[log.TableID]int64
}

// Wait returns when rows may be written to a table. The error is Overloaded if ctx ends before that.
func (t *Throttle) Wait(ctx context.Context, table log.TableID, rows int) error {
	for waited := time.Duration(0); ; {
		pause := min(time.Duration((t.backlog(table)-freeBacklog)*int64(rows))-waited, maxAge)
		if pause <= 0 {
			return nil
		}
		select {
		case <-time.After(pause):
			waited += pause
		case <-ctx.Done():
			return problem.New(problem.Overloaded, "a materialized view or queue of the table is too far behind").
				WithHint("write fewer rows at a time; system.materialized_views shows the pending changes").RetryIn(time.Second)
		}
	}
}

func (t *Throttle) backlog(table log.TableID) int64 {
	now := clock.System{}.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.measured) >= maxAge {
		t.measured, t.backlogs = now, map[log.TableID]int64{}
	}
	n, ok := t.backlogs[table]
	if !ok {
		n = t.Backlog(table)
		t.backlogs[table] = n
	}
	return n
}
