package payload

import (
	"math"

	"kalamlog.dev/kalam/internal/expr"
)

// ConnectTime is a type of Kafka Connect or Debezium that represents a date or time as a number.
type ConnectTime struct {
	Kind expr.Kind
	// micros is the number of microseconds per unit or, if negative, of units per microsecond. It is
	// 1 for dates, which count days.
	micros int64
}

var connectTimes = map[string]ConnectTime{
	"org.apache.kafka.connect.data.Date":      {expr.Date, 1},
	"org.apache.kafka.connect.data.Time":      {expr.Time, 1000},
	"org.apache.kafka.connect.data.Timestamp": {expr.Timestamp, 1000},
	"io.debezium.time.Date":                   {expr.Date, 1},
	"io.debezium.time.Time":                   {expr.Time, 1000},
	"io.debezium.time.MicroTime":              {expr.Time, 1},
	"io.debezium.time.NanoTime":               {expr.Time, -1000},
	"io.debezium.time.Timestamp":              {expr.Timestamp, 1000},
	"io.debezium.time.MicroTimestamp":         {expr.Timestamp, 1},
	"io.debezium.time.NanoTimestamp":          {expr.Timestamp, -1000},
}

// ConnectTimeOf returns the date or time type with the given name.
func ConnectTimeOf(name string) (ConnectTime, bool) {
	t, ok := connectTimes[name]
	return t, ok
}

// Value returns the date or time that n represents, rounded down to microseconds. ok is false
// outside the years 1 to 9999, or outside a day for a time.
func (t ConnectTime) Value(n int64) (v expr.Value, ok bool) {
	switch {
	case t.micros < 0:
		rest := n % -t.micros
		if n /= -t.micros; rest < 0 {
			n--
		}
	case n > math.MaxInt64/t.micros || n < math.MinInt64/t.micros:
		return v, false
	default:
		n *= t.micros
	}
	return expr.IntOf(t.Kind, n), t.holds(n)
}

func (t ConnectTime) holds(n int64) bool {
	const first, last, microsPerDay = -719162, 2932896, 86400 * 1000000
	switch {
	case t.Kind == expr.Date:
		return n >= first && n <= last
	case t.Kind == expr.Time:
		return n >= 0 && n <= microsPerDay
	default:
		return n >= first*microsPerDay && n < (last+1)*microsPerDay
	}
}
