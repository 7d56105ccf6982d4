package types

import (
	"encoding/binary"
	"iter"
	"time"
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

// With returns r followed by a reset at index.
func (r TimeResets) With(index Index, timestamp int64) TimeResets {
	b := binary.LittleEndian.AppendUint64([]byte(r), uint64(index))
	return TimeResets(binary.LittleEndian.AppendUint64(b, uint64(timestamp)))
}

// All yields the index and the timestamp of each reset, oldest first.
func (r TimeResets) All() iter.Seq2[Index, int64] {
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
	for _, to := range r.All() {
		last = to
	}
	return last
}

// Corrected returns the time that counts for a change with the given index and timestamp.
func (r TimeResets) Corrected(index Index, timestamp int64) int64 {
	for at, to := range r.All() {
		if index < at {
			timestamp = min(timestamp, to)
		}
	}
	return timestamp
}
