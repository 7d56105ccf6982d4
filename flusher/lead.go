package flusher

import (
	"context"
	"time"

	"kalamlog.dev/kalam/internal/concurrent/leader"
)

// leadInterval is how often a node that does not lead checks whether it does. It is also the pause
// before a failed recovery is retried.
const leadInterval = time.Second

// lead runs while the Flusher is open. When this node becomes the leader, it first cleans up after
// other leaders. It retries the cleanup until it succeeds, because orphaned files could otherwise
// accumulate after a single error. It then allows jobs to run and starts those that are due.
func (f *Flusher) lead(life context.Context) {
	s := newScheduler(f)
	leader.Loop{
		Leads:   f.options.Leads,
		Recover: f.recoverOnce,
		Step: func(ctx context.Context) bool {
			s.tick(ctx)
			return true
		},
		Interval:      f.options.CheckInterval, // negative: no scheduler
		RetryInterval: leadInterval,
	}.Run(life)
}

// recoverOnce calls recover and reports whether it has succeeded.
func (f *Flusher) recoverOnce(life context.Context) bool {
	if err := f.recover(life); err != nil {
		if life.Err() == nil {
			f.options.Logger.Error("recovery of the flusher failed, trying again", "error", err)
		}
		return false
	}
	if !f.hasRecovered() {
		close(f.recovered)
	}
	return true
}
