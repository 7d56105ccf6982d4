package log

import (
	"context"
	"fmt"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/internal/entry"
)

// Time returns the latest time of any group, in microseconds UTC.
func (l *Log) Time() (latest int64) {
	for _, g := range l.groups() {
		latest = max(latest, g.replica.Checkpoint().Timestamp)
	}
	return latest
}

// ResetAt returns the time of the last reset of any group, or 0 if there is none.
func (l *Log) ResetAt() (last int64) {
	for _, g := range l.groups() {
		last = max(last, g.replica.Checkpoint().Resets.Last())
	}
	return last
}

// Corrected returns the time that counts for a reading of the clock that is stored in the state.
// A reading that is later than the log's time precedes a reset, and counts as the last reset.
func (l *Log) Corrected(stored int64) int64 {
	if reset := l.ResetAt(); reset != 0 && stored > l.Time()+MinTimeReset.Microseconds() {
		return reset
	}
	return stored
}

// ResetTime takes the time of every group that is ahead of the clock back to the clock.
func (l *Log) ResetTime(ctx context.Context) error {
	for _, g := range l.groups().in(l.placement.Served()) {
		_, err := askAgain(ctx, g, func(ctx context.Context) (any, error) {
			pending, err := l.host.Submit(g.id, entry.Reset(clock.Micros(l.options.Clock)))
			if err != nil {
				return nil, err
			}
			select {
			case ended := <-pending.Ended():
				return pending.Outcome(ended)
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		})
		if err != nil {
			return fmt.Errorf("reset the time of group %d: %w", g.id, err)
		}
	}
	return nil
}

// Reset locates a reset of the time in one partition.
type Reset struct {
	Behind  Offset // the first kept change after the reset, or the end
	Trimmed bool   // changes after the reset have been removed from the log too
	Present int64  // the group's time now; all changes with a higher timestamp precede some reset
}

// LastReset returns the last reset of the time of p's group to micros or earlier, or nil.
func (l *Log) LastReset(p Partition, micros int64) (*Reset, error) {
	c, index := l.groups().of(p).replica.Checkpoint(), Index(0)
	for at, to := range c.Resets.All() {
		if to <= micros {
			index = at
		}
	}
	if index == 0 {
		return nil, nil
	}
	part, err := l.groups().partition(p)
	if err != nil {
		return nil, err
	}
	behind, err := l.OffsetBehind(p, index)
	return &Reset{Behind: behind, Trimmed: part.Start().Index > index, Present: c.Timestamp}, err
}
