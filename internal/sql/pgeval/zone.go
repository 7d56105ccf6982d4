package pgeval

import (
	"math"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

const (
	microsPerSecond = 1_000_000
	microsPerMinute = 60 * microsPerSecond
	microsPerHour   = 60 * microsPerMinute
	microsPerDay    = 24 * microsPerHour
	secondsPerDay   = 86400
	daysPerMonth    = 30

	firstDay         = -2_440_588 // 4714-11-24 BC, the Julian day 0
	lastTimestampDay = math.MaxInt64/microsPerDay - 2
	lastDay          = 2_145_042_905 // 5874897-12-31
)

var (
	errTimestampRange = invalid("22008", "timestamp out of range")
	errIntervalRange  = invalid("22008", "interval out of range")
	errFieldRange     = invalid("22008", "date/time field value out of range")
)

type zonedEvaluator func(b *meter.Budget, zone *time.Location, v []datum.Value) (datum.Value, error)

// zoned defines a function for UTC, and one with the suffix _in_zone whose first argument is a time
// zone.
func zoned(declaration string, eval zonedEvaluator) []builtin.Extension {
	return []builtin.Extension{inUTC(declaration, eval), withZone(strings.Replace(declaration, "(", "_in_zone(TEXT, ", 1), 0, eval)}
}

func inUTC(declaration string, eval zonedEvaluator) builtin.Extension {
	return define(declaration, func(b *meter.Budget, v []datum.Value) (datum.Value, error) { return eval(b, time.UTC, v) })
}

// withZone defines a function whose argument at the index i names a time zone. eval gets the others.
// The nodes' time zone databases may differ, so only queries use them. Stored expressions use fixed rules.
func withZone(declaration string, i int, eval zonedEvaluator) builtin.Extension {
	f := withRules(declaration, i, eval, pgvalue.Zone)
	f.Pinned = new(withRules(declaration, i, eval, pgvalue.PinnedZone))
	return extended(f)
}

func withRules(declaration string, i int, eval zonedEvaluator, find func(string) (*time.Location, error)) builtin.Extension {
	prepare := func(_ *meter.Budget, constants []datum.Value) builtin.Evaluator {
		if constants[i].IsNull() {
			return nil
		}
		zone, err := find(constants[i].Str())
		return func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
			if err != nil {
				return datum.Value{}, err
			}
			return eval(b, zone, slices.Delete(v, i, i+1))
		}
	}
	f := define(declaration, func(b *meter.Budget, v []datum.Value) (datum.Value, error) { return prepare(b, v)(b, v) })
	f.Prepare = prepare
	return f
}

func hasDate(k datum.Kind) bool {
	return k == datum.Date || k == datum.Timestamp || k == datum.TimestampTZ
}

func isInfinite(v datum.Value) bool {
	return hasDate(v.Kind()) && max(v.Int(), -v.Int()) == choose[int64](v.Kind() == datum.Date, math.MaxInt32, math.MaxInt64)
}

// timeOf returns a finite date or timestamp. The zone applies only to a TIMESTAMPTZ.
func timeOf(v datum.Value, zone *time.Location) time.Time {
	if v.Kind() == datum.Date {
		return time.Unix(v.Int()*secondsPerDay, 0).UTC()
	}
	return time.UnixMicro(v.Int()).In(choose(v.Kind() == datum.TimestampTZ, zone, time.UTC))
}

// wallClock returns the time in UTC that has the fields of t.
func wallClock(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// fromWallClock is the inverse of wallClock.
func fromWallClock(wall time.Time, zone *time.Location) time.Time {
	return wall.Add(-time.Duration(calendar.LocalOffset(wall.Unix(), zone)) * time.Second).In(zone)
}

func midnight(year int, month time.Month, day int) time.Time {
	return time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
}

func daysIn(year int, month time.Month) int { return midnight(year, month+1, 0).Day() }

func dayOf(t time.Time) int64 { return numeric.FloorDiv(wallClock(t).Unix(), secondsPerDay) }

func clockOf(t time.Time) int64 {
	hour, minute, second := t.Clock()
	return int64(hour*3600+minute*60+second)*microsPerSecond + int64(t.Nanosecond()/1000)
}

func addMicros(t time.Time, us int64) time.Time {
	return time.Unix(t.Unix()+us/microsPerSecond, int64(t.Nanosecond())+us%microsPerSecond*1000).In(t.Location())
}

// timeValue returns t as a date or timestamp.
func timeValue(k datum.Kind, t time.Time) (datum.Value, error) {
	day := dayOf(t.UTC())
	if day < firstDay || day > choose[int64](k == datum.Date, lastDay, lastTimestampDay) {
		return datum.Value{}, errTimestampRange
	}
	return datum.IntOf(k, choose(k == datum.Date, day, t.UnixMicro())), nil
}

// keepingInfinity makes a function return its first argument if that is infinite.
func keepingInfinity(eval zonedEvaluator) zonedEvaluator {
	return func(b *meter.Budget, zone *time.Location, v []datum.Value) (datum.Value, error) {
		if isInfinite(v[0]) {
			return v[0], nil
		}
		return eval(b, zone, v)
	}
}
