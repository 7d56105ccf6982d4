package pgeval

import (
	"cmp"
	"math"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// A function of TIMESTAMPTZ also serves TIMESTAMP, which it reads as UTC.
func timeFunctions() []builtin.Extension {
	return slices.Concat(
		zoned("pg_add_interval(TIMESTAMPTZ, INTERVAL) TIMESTAMPTZ", keepingInfinity(addInterval)),
		zoned("pg_age(TIMESTAMPTZ, TIMESTAMPTZ) INTERVAL", age),
		zoned("pg_time_series(TIMESTAMPTZ, TIMESTAMPTZ, INTERVAL) JSON", timeSeries),
		zoned("pg_make_timestamp(INTEGER, INTEGER, INTEGER, INTEGER, INTEGER, DOUBLE) TIMESTAMPTZ", makeTimestamp),
		[]builtin.Extension{
			withZone("pg_to_local(TIMESTAMPTZ, TEXT) TIMESTAMP", 1, keepingInfinity(func(_ *meter.Budget, zone *time.Location, v []datum.Value) (datum.Value, error) {
				return timeValue(datum.Timestamp, wallClock(timeOf(v[0], zone)))
			})),
			withZone("pg_from_local(TIMESTAMP, TEXT) TIMESTAMPTZ", 1, keepingInfinity(func(_ *meter.Budget, zone *time.Location, v []datum.Value) (datum.Value, error) {
				return timeValue(datum.TimestampTZ, fromWallClock(timeOf(v[0], zone), zone))
			})),
			define("pg_date_diff(DATE, DATE) INTEGER", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				days, err := elapsed(v[0], v[1])
				return datum.IntOf(datum.BigInt, days), err
			}),
			define("pg_time_diff(ANY, ANY) INTERVAL", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
				us, err := elapsed(v[0], v[1])
				days := choose(v[0].Kind() == datum.Time, 0, us/microsPerDay)
				return datum.IntervalOf(0, int32(days), us-days*microsPerDay), err
			}),
			define("pg_date_bin(INTERVAL, TIMESTAMPTZ, TIMESTAMPTZ) TIMESTAMPTZ", dateBin),
			define("pg_from_epoch(DOUBLE) TIMESTAMPTZ", fromEpoch),
			define("pg_make_date(INTEGER, INTEGER, INTEGER) DATE", makeDate),
			define("pg_make_time(INTEGER, INTEGER, DOUBLE) TIME", makeTime),
		},
	)
}

func addInterval(_ *meter.Budget, zone *time.Location, v []datum.Value) (datum.Value, error) {
	t, s := timeOf(v[0], zone), spanOf(v[1])
	if s.months != 0 {
		year, month, day := t.Date()
		month += time.Month(s.months)
		t = fromWallClock(addMicros(midnight(year, month, min(day, daysIn(year, month))), clockOf(t)), zone)
	}
	if s.days != 0 {
		t = fromWallClock(wallClock(t).AddDate(0, 0, int(s.days)), zone)
	}
	return timeValue(datum.TimestampTZ, addMicros(t, s.micros))
}

func elapsed(to, from datum.Value) (int64, error) {
	if k := to.Kind(); k != from.Kind() || k != datum.Time && !hasDate(k) {
		return 0, unsupported("subtracting %s from %s", from.Kind(), k)
	}
	if isInfinite(to) || isInfinite(from) {
		return 0, invalid("22008", "cannot subtract infinite dates or timestamps")
	}
	return sumMicros(to.Int(), -from.Int())
}

func age(_ *meter.Budget, zone *time.Location, v []datum.Value) (datum.Value, error) {
	if isInfinite(v[0]) || isInfinite(v[1]) {
		return datum.Value{}, errTimestampRange
	}
	to, from, sign := timeOf(v[0], zone), timeOf(v[1], zone), int64(1)
	if to.Before(from) {
		to, from, sign = from, to, -1
	}
	s := span{int64(12*(to.Year()-from.Year()) + int(to.Month()-from.Month())), int64(to.Day() - from.Day()), clockOf(to) - clockOf(from)}
	if s.micros < 0 {
		s.micros, s.days = s.micros+microsPerDay, s.days-1
	}
	if s.days < 0 {
		s.days, s.months = s.days+int64(daysIn(from.Year(), from.Month())), s.months-1
	}
	return span{sign * s.months, sign * s.days, sign * s.micros}.value()
}

func timeSeries(b *meter.Budget, zone *time.Location, v []datum.Value) (datum.Value, error) {
	direction := datum.Compare(v[2], datum.IntervalOf(0, 0, 0))
	if direction == 0 {
		return datum.Value{}, errZeroStep
	}
	var out []datum.Value
	for at := v[0]; cmp.Compare(at.Int(), v[1].Int()) != direction; {
		next, err := addInterval(b, zone, []datum.Value{at, v[2]})
		if err = cmp.Or(err, reserve(b, elementBytes)); err != nil {
			return datum.Value{}, err
		}
		out, at = append(out, at), next
	}
	return elementTexts(out), nil
}

func dateBin(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	if isInfinite(v[1]) {
		return v[1], nil
	}
	s := spanOf(v[0])
	stride, strideErr := sumMicros(s.days*microsPerDay, s.micros)
	distance, err := elapsed(v[1], v[2])
	switch err = cmp.Or(err, strideErr); {
	case err != nil:
		return datum.Value{}, err
	case s.months != 0:
		return datum.Value{}, unsupported("a stride of months or years")
	case stride <= 0 || max(s.days, -s.days) > lastTimestampDay:
		return datum.Value{}, invalid("22008", "stride must be greater than zero and within range")
	}
	return timeValue(datum.TimestampTZ, addMicros(time.UnixMicro(v[1].Int()), numeric.FloorDiv(distance, stride)*stride-distance))
}

func fromEpoch(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	const year2000 = 946_684_800 // PostgreSQL rounds relative to it
	seconds := v[0].Float()
	if math.IsInf(seconds, 0) {
		return datum.IntOf(datum.TimestampTZ, choose[int64](seconds > 0, math.MaxInt64, -math.MaxInt64)), nil
	}
	us, ok := roundMicros((seconds - year2000) * microsPerSecond)
	if !ok {
		return datum.Value{}, errTimestampRange
	}
	return timeValue(datum.TimestampTZ, addMicros(time.Unix(year2000, 0), us))
}

func makeDate(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	year, month, day := int(v[0].Int()), time.Month(v[1].Int()), int(v[2].Int())
	t := midnight(choose(year < 0, year+1, year), month, day)
	if year == 0 || t.Month() != month || t.Day() != day {
		return datum.Value{}, errFieldRange
	}
	return timeValue(datum.Date, t)
}

func makeTime(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	hour, minute := v[0].Int(), v[1].Int()
	us, ok := roundMicros(v[2].Float() * microsPerSecond)
	total := hour*microsPerHour + minute*microsPerMinute + us
	if !ok || min(hour, minute, us) < 0 || minute > 59 || us > microsPerMinute || total > microsPerDay {
		return datum.Value{}, errFieldRange
	}
	return datum.IntOf(datum.Time, total), nil
}

func makeTimestamp(b *meter.Budget, zone *time.Location, v []datum.Value) (datum.Value, error) {
	date, dateErr := makeDate(b, v)
	clock, err := makeTime(b, v[3:])
	if err = cmp.Or(dateErr, err); err != nil {
		return datum.Value{}, err
	}
	return timeValue(datum.TimestampTZ, fromWallClock(addMicros(timeOf(date, zone), clock.Int()), zone))
}
