package payload

import (
	"errors"
	"math"

	"github.com/twmb/avro"

	"kalamlog.dev/kalam/internal/sql/datum"
)

var errInstant = errors.New("a date or time is out of range")

// scaled returns the value of a kind that counts in microseconds, from a number of larger units.
func scaled(k datum.Kind, micros int64) func(int64) (datum.Value, error) {
	return func(i int64) (datum.Value, error) {
		if i > math.MaxInt64/micros || i < -math.MaxInt64/micros {
			return datum.Value{}, errInstant
		}
		return instant(k, i*micros)
	}
}

// floored is scaled for nanoseconds, of which less than a microsecond is cut off.
func floored(k datum.Kind) func(int64) (datum.Value, error) {
	return func(i int64) (datum.Value, error) {
		micros := i / 1000
		if i%1000 < 0 {
			micros--
		}
		return instant(k, micros)
	}
}

// instant checks what the text of a time or date would not bear.
func instant(k datum.Kind, i int64) (datum.Value, error) {
	const day = 86_400_000_000
	if k == datum.Time && (i < 0 || i > day) || k == datum.Date && i != int64(int32(i)) || i == math.MinInt64 {
		return datum.Value{}, errInstant
	}
	return datum.IntOf(k, i), nil
}

// logicalReader returns the reader of a logical type, or nil if it is read as the type below.
func logicalReader(n *avro.SchemaNode) avroReader {
	switch n.LogicalType {
	case "decimal":
		if n.Type == "fixed" {
			return ofFixed(n.Size, func(dst, b []byte) ([]byte, error) { return appendDecimal(dst, b, n.Scale), nil })
		}
		return func(dst []byte, in *binaryInput) ([]byte, error) {
			b, err := in.sized()
			return appendDecimal(dst, b, n.Scale), err
		}
	case "uuid":
		if n.Type == "fixed" {
			return ofFixed(n.Size, func(dst, b []byte) ([]byte, error) { return datum.AppendJSON(dst, datum.UUIDOf([16]byte(b))), nil })
		}
	case "date":
		return ofLong(scaled(datum.Date, 1))
	case "time-millis":
		return ofLong(scaled(datum.Time, 1000))
	case "time-micros":
		return ofLong(scaled(datum.Time, 1))
	case "timestamp-millis":
		return ofLong(scaled(datum.TimestampTZ, 1000))
	case "timestamp-micros":
		return ofLong(scaled(datum.TimestampTZ, 1))
	case "timestamp-nanos":
		return ofLong(floored(datum.TimestampTZ))
	case "local-timestamp-millis":
		return ofLong(scaled(datum.Timestamp, 1000))
	case "local-timestamp-micros":
		return ofLong(scaled(datum.Timestamp, 1))
	case "local-timestamp-nanos":
		return ofLong(floored(datum.Timestamp))
	}
	return nil
}
