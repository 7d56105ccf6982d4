// Package eventtime represents the times that watermarks and timers compare.
package eventtime

import (
	"encoding/binary"

	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// Instant is an event time in microseconds. It is biased so that it is never negative, and limited so
// that sums cannot overflow. The zero instant stands for NULL, and precedes all times.
type Instant int64

// The range of instants, and the bytes of an encoded one.
const (
	UnixEpoch Instant = 1 << 60
	Last              = 2 * UnixEpoch

	Size = 8
)

// Of converts a date or a timestamp.
func Of(v datum.Value) Instant {
	if v.IsNull() {
		return 0
	}
	unit := int64(1)
	if v.Kind() == datum.Date {
		unit = calendar.MicrosPerDay
	}
	limit := int64(Last) / unit
	return UnixEpoch.Plus(min(max(v.Int(), -limit), limit) * unit)
}

// Plus adds a duration, and limits the sum to the range of instants.
func (t Instant) Plus(micros int64) Instant { return min(max(t+Instant(micros), 0), Last) }

// Append appends bytes that sort like t.
func (t Instant) Append(dst []byte) []byte { return binary.BigEndian.AppendUint64(dst, uint64(t)) }

// Read decodes the result of Append.
func Read(src []byte) Instant { return Instant(binary.BigEndian.Uint64(src)) }
