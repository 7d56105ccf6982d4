package pgvalue

import (
	"math"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
)

// timeTZ is a time with time zone. Its key has the time in UTC (8 bytes) and then the offset (4 bytes).
// Both are increased by a day, so that they are positive.
type timeTZ struct {
	micros int64 // since local midnight
	west   int64 // seconds
}

const timeTZBytes = 12

func (t timeTZ) key() datum.Value {
	return datum.BlobOf(timeTZ{t.micros + t.west*second + day, t.west + secondsPerDay}.appendBinary(nil))
}

func timeTZOf(key datum.Value) timeTZ {
	var b [timeTZBytes]byte
	copy(b[:], key.Str())
	west := signed(b[8:]) - secondsPerDay
	return timeTZ{signed(b[:8]) - day - west*second, west}
}

func (t timeTZ) appendText(dst []byte) []byte {
	return appendOffset(appendClock(dst, uint64(t.micros)), -t.west)
}

func (t timeTZ) appendBinary(dst []byte) []byte {
	return appendSigned(appendSigned(dst, t.micros, 8), t.west, 4)
}

func parseBinaryTimeTZ(src []byte) (datum.Value, error) {
	if len(src) != timeTZBytes {
		return datum.Value{}, errBinary
	}
	t := timeTZ{signed(src[:8]), signed(src[8:])}
	if t.micros < 0 || t.micros > day || max(t.west, -t.west)*second >= 16*hour {
		return datum.Value{}, errTimeRange
	}
	return t.key(), nil
}

// parseTimeTZ uses the current date only for the session's zone, so its result in UTC is deterministic.
func (st Style) parseTimeTZ(text string) (datum.Value, error) {
	local, err := st.parseDateTime(text, &Type{OID: TimeTZ, Held: datum.Type{Kind: datum.Time}})
	if err != nil {
		return local, err
	}
	f := timeFields{kind: datum.Time, order: st.order}
	_ = f.read(trim(text)) // it is valid
	days, err := f.days()
	if err != nil && strings.Contains(f.named, "/") {
		return datum.Value{}, invalid("22007", "invalid input syntax for type time with time zone: %s", quoted(text))
	}
	if err != nil && f.named == "" {
		days = clock.Micros(clock.System{}) / day
	}
	east, err := f.offsetAt(days*secondsPerDay+local.Int()/second, st.Zone)
	if err != nil {
		return datum.Value{}, syntaxError("time with time zone", text)
	}
	return timeTZ{local.Int(), -east}.key(), nil
}

// RoundTimeTZ rounds the key of a timetz to a number of fractional digits.
func RoundTimeTZ(key datum.Value, digits int) datum.Value {
	t, unit := timeTZOf(key), int64(math.Pow10(6-min(max(digits, 0), 6)))
	t.micros = (t.micros + unit/2) / unit * unit
	return t.key()
}
