package pgeval

import (
	"cmp"
	"math"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/sql/expr"
)

// A function of TIMESTAMPTZ also serves TIMESTAMP, which it reads as UTC.
func timeFunctions() []expr.Extension {
	return slices.Concat(
		zoned("pg_add_interval(TIMESTAMPTZ, INTERVAL) TIMESTAMPTZ", keepingInfinity(addInterval)),
		zoned("pg_age(TIMESTAMPTZ, TIMESTAMPTZ) INTERVAL", age),
		zoned("pg_time_series(TIMESTAMPTZ, TIMESTAMPTZ, INTERVAL) JSON", timeSeries),
		zoned("pg_make_timestamp(INTEGER, INTEGER, INTEGER, INTEGER, INTEGER, DOUBLE) TIMESTAMPTZ", makeTimestamp),
		[]expr.Extension{
			withZone("pg_to_local(TIMESTAMPTZ, TEXT) TIMESTAMP", 1, keepingInfinity(func(_ *expr.Budget, zone *time.Location, v []expr.Value) (expr.Value, error) {
				return timeValue(expr.Timestamp, wallClock(timeOf(v[0], zone)))
			})),
			withZone("pg_from_local(TIMESTAMP, TEXT) TIMESTAMPTZ", 1, keepingInfinity(func(_ *expr.Budget, zone *time.Location, v []expr.Value) (expr.Value, error) {
				return timeValue(expr.TimestampTZ, fromWallClock(timeOf(v[0], zone), zone))
			})),
			define("pg_date_diff(DATE, DATE) INTEGER", func(_ *expr.Budget, v []expr.Value) (expr.Value, error) {
				days, err := elapsed(v[0], v[1])
				return expr.IntOf(expr.BigInt, days), err
			}),
			define("pg_time_diff(ANY, ANY) INTERVAL", func(_ *expr.Budget, v []expr.Value) (expr.Value, error) {
				us, err := elapsed(v[0], v[1])
				days := choose(v[0].Kind() == expr.Time, 0, us/microsPerDay)
				return expr.IntervalOf(0, int32(days), us-days*microsPerDay), err
			}),
			define("pg_date_bin(INTERVAL, TIMESTAMPTZ, TIMESTAMPTZ) TIMESTAMPTZ", dateBin),
			define("pg_from_epoch(DOUBLE) TIMESTAMPTZ", fromEpoch),
			define("pg_make_date(INTEGER, INTEGER, INTEGER) DATE", makeDate),
			define("pg_make_time(INTEGER, INTEGER, DOUBLE) TIME", makeTime),
		},
	)
}

func addInterval(_ *expr.Budget, zone *time.Location, v []expr.Value) (expr.Value, error) {
	t, s := timeOf(v[0], zone), spanOf(v[1])
	if s.months != 0 {
		year, month, day := t.Date()
		month += time.Month(s.months)
		t = fromWallClock(addMicros(midnight(year, month, min(day, daysIn(year, month))), clockOf(t)), zone)
	}
	if s.days != 0 {
		t = fromWallClock(wallClock(t).AddDate(0, 0, int(s.days)), zone)
	}
	return timeValue(expr.TimestampTZ, addMicros(t, s.micros))
}

func elapsed(to, from expr.Value) (int64, error) {
	if k := to.Kind(); k != from.Kind() || k != expr.Time && !hasDate(k) {
		return 0, unsupported("subtracting %s from %s", from.Kind(), k)
	}
	if isInfinite(to) || isInfinite(from) {
		return 0, invalid("22008", "cannot subtract infinite dates or timestamps")
	}
	return sumMicros(to.Int(), -from.Int())
}

func age(_ *expr.Budget, zone *time.Location, v []expr.Value) (expr.Value, error) {
	if isInfinite(v[0]) || isInfinite(v[1]) {
		return expr.Value{}, errTimestampRange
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

func timeSeries(b *expr.Budget, zone *time.Location, v []expr.Value) (expr.Value, error) {
	direction := expr.Compare(v[2], expr.IntervalOf(0, 0, 0))
	if direction == 0 {
		return expr.Value{}, errZeroStep
	}
	var out []expr.Value
	for at := v[0]; cmp.Compare(at.Int(), v[1].Int()) != direction; {
		next, err := addInterval(b, zone, []expr.Value{at, v[2]})
		if err = cmp.Or(err, reserve(b, elementBytes)); err != nil {
			return expr.Value{}, err
		}
		out, at = append(out, at), next
	}
	return elementTexts(out), nil
}

func dateBin(_ *expr.Budget, v []expr.Value) (expr.Value, error) {
	if isInfinite(v[1]) {
		return v[1], nil
	}
	s := spanOf(v[0])
	stride, strideErr := sumMicros(s.days*microsPerDay, s.micros)
	distance, err := elapsed(v[1], v[2])
	switch err = cmp.Or(err, strideErr); {
	case err != nil:
		return expr.Value{}, err
	case s.months != 0:
		return expr.Value{}, unsupported("a stride of months or years")
	case stride <= 0 || max(s.days, -s.days) > lastTimestampDay:
		return expr.Value{}, invalid("22008", "stride must be greater than zero and within range")
	}
	return timeValue(expr.TimestampTZ, addMicros(time.UnixMicro(v[1].Int()), floorDivide(distance, stride)*stride-distance))
}

func fromEpoch(_ *expr.Budget, v []expr.Value) (expr.Value, error) {
	const year2000 = 946_684_800 // PostgreSQL rounds relative to it
	seconds := v[0].Float()
	if math.IsInf(seconds, 0) {
		return expr.IntOf(expr.TimestampTZ, choose[int64](seconds > 0, math.MaxInt64, -math.MaxInt64)), nil
	}
	us, ok := roundMicros((seconds - year2000) * microsPerSecond)
	if !ok {
		return expr.Value{}, errTimestampRange
	}
	return timeValue(expr.TimestampTZ, addMicros(time.Unix(year2000, 0), us))
}

func makeDate(_ *expr.Budget, v []expr.Value) (expr.Value, error) {
	year, month, day := int(v[0].Int()), time.Month(v[1].Int()), int(v[2].Int())
	t := midnight(choose(year < 0, year+1, year), month, day)
	if year == 0 || t.Month() != month || t.Day() != day {
		return expr.Value{}, errFieldRange
	}
	return timeValue(expr.Date, t)
}

func makeTime(_ *expr.Budget, v []expr.Value) (expr.Value, error) {
	hour, minute := v[0].Int(), v[1].Int()
	us, ok := roundMicros(v[2].Float() * microsPerSecond)
	total := hour*microsPerHour + minute*microsPerMinute + us
	if !ok || min(hour, minute, us) < 0 || minute > 59 || us > microsPerMinute || total > microsPerDay {
		return expr.Value{}, errFieldRange
	}
	return expr.IntOf(expr.Time, total), nil
}

func makeTimestamp(b *expr.Budget, zone *time.Location, v []expr.Value) (expr.Value, error) {
	date, dateErr := makeDate(b, v)
	clock, err := makeTime(b, v[3:])
	if err = cmp.Or(dateErr, err); err != nil {
		return expr.Value{}, err
	}
	return timeValue(expr.TimestampTZ, fromWallClock(addMicros(timeOf(date, zone), clock.Int()), zone))
}
