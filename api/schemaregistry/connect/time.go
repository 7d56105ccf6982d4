package connect

import (
	"bytes"
	"math"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// timeType is a logical type that represents a date, time or duration as a number.
type timeType struct {
	kind datum.Kind
	// micros is the number of microseconds per unit or, if negative, of units per microsecond. It is
	// 1 for dates, which count days.
	micros int64
}

var timeTypes = map[string]timeType{
	"org.apache.kafka.connect.data.Date":      {datum.Date, 1},
	"org.apache.kafka.connect.data.Time":      {datum.Time, 1000},
	"org.apache.kafka.connect.data.Timestamp": {datum.Timestamp, 1000},
	"io.debezium.time.Date":                   {datum.Date, 1},
	"io.debezium.time.Time":                   {datum.Time, 1000},
	"io.debezium.time.MicroTime":              {datum.Time, 1},
	"io.debezium.time.NanoTime":               {datum.Time, -1000},
	"io.debezium.time.Timestamp":              {datum.Timestamp, 1000},
	"io.debezium.time.MicroTimestamp":         {datum.Timestamp, 1},
	"io.debezium.time.NanoTimestamp":          {datum.Timestamp, -1000},
	"io.debezium.time.MicroDuration":          {datum.Interval, 1},
	"io.debezium.time.NanoDuration":           {datum.Interval, -1000},
}

// timePrefix begins the names of Debezium's date and time types.
const timePrefix = "io.debezium.time."

const future, past = `"infinity"`, `"-infinity"`

// infinities has the values that Debezium sends for infinite dates and timestamps. Those of dates
// result from overflows, and differ between a snapshot and a change.
var infinities = map[string]string{
	"9223372036825200000": future, "-9223372036832400000": past,
	"9223372036825200": future, "-9223372036832400": past,
	`"+294247-01-10T04:00:25.2Z"`: future, `"-290308-12-21T19:59:27.6Z"`: past,

	"-622191234": future, "-625821272": past,
	"-2147472692": future, "-2147472691": past,
	`"+292278994-08-16Z"`: future, `"+292269055-12-02Z"`: past,
	`"-5877611-06-21Z"`: future, `"-5877611-06-22Z"`: past,
}

// IsTemporal reports whether k is a date, time, timestamp or interval.
func IsTemporal(k datum.Kind) bool {
	return k == datum.Date || k == datum.Time || k == datum.Timestamp || k == datum.TimestampTZ || k == datum.Interval
}

// time converts the date and time types. A numeric column stores the number itself.
func (s *Schema) time(column datum.Kind, value []byte) ([]byte, error) {
	t, isNumber := timeTypes[s.Name]
	showsText := (column == datum.Text || column.IsJSON()) && t.kind != datum.Interval
	switch {
	case !isNumber && IsTemporal(column) && strings.HasPrefix(s.Name, timePrefix):
		return isoTime(column, value), nil
	case !isNumber || !IsTemporal(column) && !showsText:
		return value, nil
	}
	n, err := strconv.ParseInt(string(value), 10, 64)
	if err != nil {
		return nil, problem.New(problem.InvalidValue, "%s is not a valid %s", jsontext.Shortened(value), s.Name)
	}
	if t.kind == datum.Timestamp && column == datum.TimestampTZ {
		t.kind = column
	}
	v, ok := t.value(n)
	if text, infinite := infinities[string(value)]; infinite && !ok { // in a smaller unit, the number is valid
		return []byte(text), nil
	}
	if !ok {
		return nil, problem.New(problem.OutOfRange, "%s is out of range for %s", value, t.kind)
	}
	return datum.AppendJSON(nil, v), nil
}

// isoTime converts a string in Java's ISO 8601 format, which has a sign before a long year and a
// time zone even after a date.
func isoTime(column datum.Kind, value []byte) []byte {
	if value[0] != '"' {
		return value
	}
	if text, ok := infinities[string(value)]; ok {
		return []byte(text)
	}
	text := bytes.TrimPrefix([]byte(jsontext.Unquote(value)), []byte("+"))
	if column != datum.TimestampTZ {
		text = bytes.TrimSuffix(text, []byte("Z"))
	}
	return jsontext.AppendString(nil, text)
}

// value returns what n represents, rounded down to microseconds. ok is false outside the range that
// PostgreSQL and Kalam share.
func (t timeType) value(n int64) (v datum.Value, ok bool) {
	switch {
	case t.micros < 0:
		rest := n % -t.micros
		n /= -t.micros
		if rest < 0 {
			n--
		}
	case n > math.MaxInt64/t.micros || n < math.MinInt64/t.micros:
		return v, false
	default:
		n *= t.micros
	}
	const firstDay, lastDay, microsPerDay = -2440588, 106_000_000, 86400 * 1000000 // 4714 BC to about 292,000 AD
	switch {
	case t.kind == datum.Interval:
		return datum.IntervalOf(0, 0, n), n != math.MinInt64 && n != math.MaxInt64 // Debezium clamps to these
	case t.kind == datum.Date:
		ok = n >= firstDay && n <= lastDay
	case t.kind == datum.Time:
		ok = n >= 0 && n <= microsPerDay
	default:
		ok = n >= firstDay*microsPerDay && n <= lastDay*microsPerDay
	}
	return datum.IntOf(t.kind, n), ok
}
