package large

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// The leader takes over the transaction of another node after this many ticks without progress.
const (
	tick           = 250 * time.Millisecond
	decidedTicks   = 4
	undecidedTicks = 60
)

// stalledTicks is the time after which any node proposes steps, because the leader's disk may be full.
const stalledTicks = 20

// Watch settles abandoned transactions until ctx ends.
func (c *Committer) Watch(ctx context.Context, logger *slog.Logger) {
	var owned sync.WaitGroup
	defer owned.Wait()
	idle := map[*Record]int{} // any progress replaces the record
	for clock.Sleep(ctx, tick) {
		open := c.Board.Records()
		maps.DeleteFunc(idle, func(r *Record, _ int) bool { return !slices.Contains(open, r) })
		for _, r := range open {
			idle[r]++
			if !c.takesOver(r, idle[r]) {
				continue
			}
			owned.Go(func() {
				defer c.Board.driven.Delete(r.ID)
				if err := c.settle(ctx, r, stepsInFlight); err != nil && ctx.Err() == nil {
					logger.Warn("an interrupted large transaction still blocks the writers of its tables", "tables", r.Written, "error", err)
					clock.Sleep(ctx, time.Second)
				}
			})
		}
	}
}

// takesOver reports whether this node must settle r, and marks it as driven if so.
func (c *Committer) takesOver(r *Record, idleTicks int) bool {
	overdue := idleTicks > undecidedTicks || r.Decided != 0 && idleTicks > decidedTicks
	stalled := r.Decided != 0 && idleTicks > stalledTicks
	if r.Node != c.Host.Node() && !stalled && (!overdue || !c.Host.LeadsGroup(r.Group)) {
		return false
	}
	_, driven := c.Board.driven.LoadOrStore(r.ID, nil)
	return !driven
}

// Settle discards the undecided and omitted transactions and finishes the others, with one proposal at a time.
func (c *Committer) Settle(ctx context.Context) error {
	for _, r := range c.Board.Records() {
		if err := c.settle(ctx, r, 1); err != nil {
			return fmt.Errorf("settle a large transaction: %w", err)
		}
	}
	return nil
}

func (c *Committer) settle(ctx context.Context, r *Record, inFlight int) (err error) {
	outcome := "finished"
	switch {
	case r.Omitted:
		outcome, err = "discarded", c.send(ctx, r.Group, command{Kind: revoke, ID: r.ID})
	case r.Decided == 0:
		outcome, err = "discarded", c.send(ctx, r.Group, command{Kind: discard, ID: r.ID})
	default:
		err = c.finish(ctx, r.ID, inFlight, nil)
	}
	if err == nil {
		c.Board.ended.WithLabelValues(outcome).Inc()
	}
	return err
}
