package log

import (
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// The time of a group is the highest timestamp of its entries, so it stands still after an entry
// from the future. A reset entry takes it back. The changes before the reset keep their stored
// timestamps, but searches by time treat none of them as later than the reset, so that the order
// by time is still the order by offset.

// MinTimeReset is the smallest step by which ResetTime takes the time back. It is part of the
// format: it makes a repeated reset entry harmless.
const MinTimeReset = time.Minute

// TimeResets lists the resets of a group. Each is | index u64 | timestamp i64 |, little-endian.
// A Fold stores it unchanged with its checkpoint.
type TimeResets string

// TimeResetSize is the size of one reset in TimeResets, in bytes.
const TimeResetSize = 16

func (r TimeResets) with(index Index, timestamp int64) TimeResets {
	b := binary.LittleEndian.AppendUint64([]byte(r), uint64(index))
	return TimeResets(binary.LittleEndian.AppendUint64(b, uint64(timestamp)))
}

func (r TimeResets) all() iter.Seq2[Index, int64] {
	return func(yield func(Index, int64) bool) {
		for b := []byte(r); len(b) >= TimeResetSize; b = b[TimeResetSize:] {
			if !yield(Index(binary.LittleEndian.Uint64(b)), int64(binary.LittleEndian.Uint64(b[8:]))) {
				return
			}
		}
	}
}

// Last returns the time of the last reset, or 0 if there is none.
func (r TimeResets) Last() (last int64) {
	for _, to := range r.all() {
		last = to
	}
	return last
}

// corrected returns the time that counts for a change with the given index and timestamp.
func (r TimeResets) corrected(index Index, timestamp int64) int64 {
	for at, to := range r.all() {
		if index < at {
			timestamp = min(timestamp, to)
		}
	}
	return timestamp
}

// after returns the checkpoint that follows c once e is applied at index.
func (c Checkpoint) after(index Index, e *entry) Checkpoint {
	c.Index = index
	if e.reset && e.timestamp < c.Timestamp-MinTimeReset.Microseconds() {
		c.Timestamp, c.Resets = e.timestamp, c.Resets.with(index, e.timestamp)
	}
	c.Timestamp = max(c.Timestamp, e.timestamp)
	return c
}

// Time returns the latest time of any group, in microseconds UTC.
func (l *Log) Time() (latest int64) {
	for _, g := range l.groups {
		latest = max(latest, g.replica.latest.Load().Timestamp)
	}
	return latest
}

// ResetAt returns the time of the last reset of any group, or 0 if there is none.
func (l *Log) ResetAt() (last int64) {
	for _, g := range l.groups {
		last = max(last, g.replica.latest.Load().Resets.Last())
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
	for _, g := range l.groups {
		_, err := askAgain(ctx, g, func(ctx context.Context) (any, error) {
			e := appendEntry(nil, clock.Micros(l.options.Clock), nil)
			e[0] = resetVersion
			return l.host.SyncPropose(ctx, l.host.GetNoOPSession(uint64(g.id)), e)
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
	c, index := l.groupOf(p).replica.latest.Load(), Index(0)
	for at, to := range c.Resets.all() {
		if to <= micros {
			index = at
		}
	}
	if index == 0 {
		return nil, nil
	}
	part, err := l.partition(p)
	if err != nil {
		return nil, err
	}
	behind, err := l.OffsetBehind(p, index)
	return &Reset{Behind: behind, Trimmed: part.start.Load().Index > index, Present: c.Timestamp}, err
}

func (l *Log) resetsOf(p Partition) TimeResets { return l.groupOf(p).replica.latest.Load().Resets }
