package dataflow

import (
	"encoding/binary"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// instant is an event time in microseconds. It is biased so that it is never negative, and limited so
// that sums cannot overflow. The zero instant stands for NULL, and precedes all times.
type instant int64

const (
	unixEpoch   instant = 1 << 60
	lastInstant         = 2 * unixEpoch

	instantBytes = 8
	microsPerDay = int64(24 * time.Hour / time.Microsecond)
)

// instantOf converts a date or a timestamp.
func instantOf(v datum.Value) instant {
	if v.IsNull() {
		return 0
	}
	unit := int64(1)
	if v.Kind() == datum.Date {
		unit = microsPerDay
	}
	limit := int64(lastInstant) / unit
	return unixEpoch.plus(min(max(v.Int(), -limit), limit) * unit)
}

func (t instant) plus(micros int64) instant { return min(max(t+instant(micros), 0), lastInstant) }

// append appends bytes that sort like t.
func (t instant) append(dst []byte) []byte { return binary.BigEndian.AppendUint64(dst, uint64(t)) }

func readInstant(src []byte) instant { return instant(binary.BigEndian.Uint64(src)) }

// instantIn returns a function that computes the time of a Bound for a row.
func (c *compiler) instantIn(fields []datum.Field, b Bound) func(*Delta) instant {
	place, _ := c.column(fields, b.Column)
	return func(d *Delta) instant { return instantOf(d.Values[place]).plus(b.Offset) }
}
