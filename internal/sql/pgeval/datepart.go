package pgeval

import (
	"cmp"
	"math"
	"math/big"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

func datePartFunctions() []builtin.Extension {
	return slices.Concat(
		zoned("pg_extract(TEXT, ANY) DECIMAL(38,6)", extract),
		zoned("pg_date_part(TEXT, ANY) DOUBLE", datePart),
		zoned("pg_date_trunc(TIMESTAMPTZ, TEXT) TIMESTAMPTZ", keepingInfinity(truncateTime)),
		[]builtin.Extension{define("pg_interval_trunc(INTERVAL, TEXT) INTERVAL", truncateInterval)},
	)
}

var unitNames = func() map[string]string {
	names := map[string]string{}
	for group := range strings.SplitSeq(`microsecond microseconds us usec usecs usecond useconds,
		millisecond milliseconds ms msec msecs msecond mseconds, second seconds s sec secs, minute minutes m min mins,
		hour hours h hr hrs, day days d, week weeks w, month months mon mons, quarter qtr, year years y yr yrs,
		decade decades dec decs, century centuries c cent, millennium millennia mil mils,
		dow, isodow, doy, isoyear, epoch, julian j jd, timezone, timezone_hour, timezone_minute`, ",") {
		words := strings.Fields(group)
		for _, word := range words {
			names[word] = words[0]
		}
	}
	return names
}()

// Unit returns the usual name of a field of dates and times, or "" if there is no such field.
func Unit(name string) string { return unitNames[strings.ToLower(name)] }

var (
	unitMicros = map[string]int64{"microsecond": 1, "millisecond": 1000, "second": microsPerSecond, "minute": microsPerMinute, "hour": microsPerHour}
	unitMonths = map[string]int64{"month": 1, "quarter": 3, "year": 12, "decade": 120, "century": 1200, "millennium": 12000}
)

func wrongUnit(name string) error {
	if Unit(name) == "" {
		return invalid("22023", "unit %.40q not recognized", name)
	}
	return unsupported("the unit %q for this type", name)
}

// fieldValue is the sum of a whole number and millionths.
type fieldValue struct{ whole, millionths int64 }

func extract(_ *meter.Budget, zone *time.Location, v []datum.Value) (datum.Value, error) {
	f, err := fieldOf(v[0].Str(), v[1], zone)
	if err == nil && isInfinite(v[1]) {
		return datum.Value{}, choose(isMonotonic(v[0].Str()), unsupported("an infinite numeric"), nil)
	}
	if max(f.whole, -f.whole) > lastTimestampDay*secondsPerDay {
		exact := big.NewRat(f.millionths, microsPerSecond)
		return datum.TextOf(exact.Add(exact, big.NewRat(f.whole, 1)).FloatString(6)), err
	}
	n := f.whole*microsPerSecond + f.millionths
	return datum.DecimalOf(uint64(n>>63), uint64(n), 6), err
}

func datePart(_ *meter.Budget, zone *time.Location, v []datum.Value) (datum.Value, error) {
	f, err := fieldOf(v[0].Str(), v[1], zone)
	x := float64(float64(f.whole)*microsPerSecond) + float64(f.millionths)
	switch {
	case isInfinite(v[1]):
		return choose(isMonotonic(v[0].Str()), datum.FloatOf(datum.Double, math.Inf(int(v[1].Int()))), datum.Value{}), err
	case f.millionths != 0 && v[1].Kind() != datum.Interval && Unit(v[0].Str()) == "epoch":
		return datum.FloatOf(datum.Double, x/microsPerSecond), err
	}
	return datum.FloatOf(datum.Double, float64(f.whole)+float64(f.millionths)/microsPerSecond), err
}

func isMonotonic(name string) bool {
	unit := Unit(name)
	return unitMonths[unit] >= 12 || unit == "isoyear" || unit == "epoch" || unit == "julian"
}

func fieldOf(name string, v datum.Value, zone *time.Location) (fieldValue, error) {
	var f fieldValue
	var t time.Time
	unit, k, ok := Unit(name), v.Kind(), true
	if hasDate(k) {
		t = timeOf(v, zone)
	}
	switch {
	case k == datum.Interval || k == datum.Time:
		f, ok = spanField(unit, spanOf(v))
		ok = ok && (k == datum.Interval || unit == "epoch" || unitMicros[unit] != 0)
	case !hasDate(k):
		ok = false
	case unit == "epoch":
		f = fieldValue{t.Unix(), int64(t.Nanosecond() / 1000)}
	case unitMicros[unit] != 0 && k != datum.Date:
		f, ok = spanField(unit, span{micros: clockOf(t)})
	case strings.HasPrefix(unit, "timezone") && k == datum.TimestampTZ:
		_, east := t.Zone()
		f.whole = int64(map[string]int{"timezone": east, "timezone_hour": east / 3600, "timezone_minute": east / 60 % 60}[unit])
	default:
		f.whole, ok = calendarField(unit, t)
		ok = ok && (unit != "julian" || k == datum.Date)
	}
	if !ok {
		return f, wrongUnit(name)
	}
	return f, nil
}

func spanField(unit string, s span) (f fieldValue, ok bool) {
	switch size := unitMicros[unit]; unit {
	case "microsecond", "millisecond", "second":
		seconds, fraction := s.micros%microsPerMinute/microsPerSecond, s.micros%microsPerSecond
		f = fieldValue{seconds * microsPerSecond / size, fraction * microsPerSecond / size}
	case "minute":
		f.whole = s.micros / size % 60
	case "hour":
		f.whole = s.micros / size
	case "day":
		f.whole = s.days
	case "month":
		f.whole = s.months % 12
	case "quarter":
		f.whole = s.months%12/3 + 1
	case "year", "decade", "century", "millennium":
		f.whole = s.months / unitMonths[unit]
	case "epoch":
		seconds := s.months/12*(365.25*secondsPerDay) + (s.months%12*daysPerMonth+s.days)*secondsPerDay
		f = fieldValue{seconds + s.micros/microsPerSecond, s.micros % microsPerSecond}
	default:
		return f, false
	}
	return f, true
}

// withoutZero numbers years, centuries and millennia so that -1 precedes 1.
func withoutZero(n int64) int64 { return choose(n > 0, n, n-1) }

func calendarField(unit string, t time.Time) (_ int64, ok bool) {
	switch unit {
	case "day":
		return int64(t.Day()), true
	case "month", "quarter":
		return int64(t.Month()-1)/unitMonths[unit] + 1, true
	case "year", "century", "millennium":
		return withoutZero(numeric.FloorDiv(int64(t.Year()-1), unitMonths[unit]/12) + 1), true
	case "decade":
		return numeric.FloorDiv(int64(t.Year()), 10), true
	case "week", "isoyear":
		year, week := t.ISOWeek()
		return withoutZero(int64(choose(unit == "week", week, year))), true
	case "dow":
		return int64(t.Weekday()), true
	case "isodow":
		return int64(cmp.Or(t.Weekday(), 7)), true
	case "doy":
		return int64(t.YearDay()), true
	}
	return dayOf(t) - firstDay, unit == "julian"
}

func truncateTime(_ *meter.Budget, zone *time.Location, v []datum.Value) (datum.Value, error) {
	t, unit := timeOf(v[0], zone), Unit(v[1].Str())
	year, month, day := t.Date()
	switch months := unitMonths[unit]; {
	case unitMicros[unit] != 0:
		return timeValue(datum.TimestampTZ, addMicros(t, -clockOf(t)%unitMicros[unit]))
	case months != 0:
		origin := choose(months > unitMonths["decade"], 1, 0)
		year, month, day = origin, time.Month(numeric.FloorDiv(int64(12*(year-origin)+int(month)-1), months)*months+1), 1
	case unit == "week":
		day -= int(t.Weekday()+6) % 7
	case unit != "day":
		return datum.Value{}, wrongUnit(v[1].Str())
	}
	return timeValue(datum.TimestampTZ, fromWallClock(midnight(year, month, day), zone))
}

func truncateInterval(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	s := spanOf(v[0])
	switch unit := Unit(v[1].Str()); {
	case unitMicros[unit] != 0:
		s.micros -= s.micros % unitMicros[unit]
	case unitMonths[unit] != 0:
		s = span{months: s.months - s.months%unitMonths[unit]}
	case unit == "day":
		s.micros = 0
	default:
		return datum.Value{}, wrongUnit(v[1].Str())
	}
	return s.value()
}
