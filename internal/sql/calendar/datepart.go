package calendar

import (
	"kalamlog.dev/kalam/internal/format/ascii"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// Part is the name of a part of a date or time, in DuckDB's long spelling.
type Part string

// ParsePart returns the part that has a name, in any of DuckDB's spellings.
func ParsePart(s string) (Part, bool) {
	b := []byte(s)
	for i := range b {
		b[i] = ascii.Lower(b[i])
	}
	switch p := Part(b); p {
	case "year", "yr", "y", "years", "yrs":
		return "year", true
	case "month", "mon", "months", "mons":
		return "month", true
	case "day", "days", "d", "dayofmonth":
		return "day", true
	case "decade", "dec", "decades", "decs":
		return "decade", true
	case "century", "cent", "centuries", "c":
		return "century", true
	case "millennium", "mil", "millenniums", "millennia", "mils", "millenium":
		// DuckDB accepts the last spelling too.
		return "millennium", true
	case "microseconds", "microsecond", "us", "usec", "usecs", "usecond", "useconds":
		return "microsecond", true
	case "milliseconds", "millisecond", "ms", "msec", "msecs", "msecond", "mseconds":
		return "millisecond", true
	case "second", "sec", "seconds", "secs", "s":
		return "second", true
	case "minute", "min", "minutes", "mins", "m":
		return "minute", true
	case "hour", "hr", "hours", "hrs", "h":
		return "hour", true
	case "dow", "dayofweek", "weekday":
		return "dow", true
	case "week", "weeks", "w", "weekofyear":
		return "week", true
	case "doy", "dayofyear":
		return "doy", true
	case "quarter", "quarters":
		return "quarter", true
	case "epoch", "isodow", "yearweek", "isoyear", "era":
		return p, true
	}
	return "", false
}

// IsClock reports whether p is a part of the time of day.
func (p Part) IsClock() bool {
	switch p {
	case "hour", "minute", "second", "millisecond", "microsecond":
		return true
	}
	return false
}

// Micros returns the length in microseconds of a part of the time of day.
func (p Part) Micros() int64 {
	switch p {
	case "hour":
		return MicrosPerHour
	case "minute":
		return MicrosPerMinute
	case "second":
		return MicrosPerSecond
	case "millisecond":
		return 1000
	}
	return 1
}

// IsISO reports whether p belongs to the calendar of ISO weeks.
func (p Part) IsISO() bool { return p == "week" || p == "isoyear" || p == "yearweek" }

// ISOWeekExists reports whether the first day of the year is a valid date: ISO weeks are counted
// from there.
func ISOWeekExists(days int64) bool {
	year, _, _ := DateOf(days)
	return ValidDate(year, 1, 1)
}

// OfClock returns a part of the time of day us, in microseconds since midnight.
func (p Part) OfClock(us int64) int64 {
	switch p {
	case "hour":
		return us / MicrosPerHour
	case "minute":
		return us / MicrosPerMinute % 60
	case "second":
		return us % MicrosPerMinute / MicrosPerSecond
	case "millisecond":
		return us % MicrosPerMinute / 1000
	}
	return us % MicrosPerMinute
}

// OfDate returns a part of a date. If eraYears is set, the years before 1 AD are counted as 1, 2, 3
// BC, as DuckDB does for TIMESTAMPTZ, else as 0, -1, -2.
func (p Part) OfDate(days int64, eraYears bool) int64 {
	year, month, day := DateOf(days)
	switch p {
	case "month":
		return int64(month)
	case "day":
		return int64(day)
	case "quarter":
		return int64(month-1)/3 + 1
	case "doy":
		return days - DaysOf(year, 1, 1) + 1
	case "isodow":
		return ISOWeekday(days)
	case "dow":
		return ISOWeekday(days) % 7
	case "week":
		_, week := isoWeek(days)
		return week
	case "isoyear":
		isoYear, _ := isoWeek(days)
		return isoYear
	case "yearweek":
		isoYear, week := isoWeek(days)
		if isoYear <= 0 {
			week = -week
		}
		return isoYear*100 + week
	case "era":
		if year > 0 {
			return 1
		}
		return 0
	}
	return p.ofYear(year, eraYears)
}

func (p Part) ofYear(year int64, eraYears bool) int64 {
	before := year <= 0
	if before && eraYears {
		year = 1 - year
	}
	switch p {
	case "decade":
		return year / 10
	case "century":
		return centuries(year, 100, before, eraYears)
	case "millennium":
		return centuries(year, 1000, before, eraYears)
	}
	return year
}

// centuries returns the number of the century, or of another span of years, that a year is in. They
// count from 1 on, and backwards from -1 before 1 AD.
func centuries(year, span int64, before, eraYears bool) int64 {
	switch {
	case !before:
		return (year-1)/span + 1
	case eraYears:
		return -((year-1)/span + 1)
	}
	return year/span - 1
}

// ISOWeekday returns the day of the week, from 1 for Monday to 7 for Sunday.
func ISOWeekday(days int64) int64 { return days + 3 - numeric.FloorDiv(days+3, 7)*7 + 1 }

// isoWeek returns the ISO 8601 year and week of a day. Week 1 has the first Thursday of the year.
func isoWeek(days int64) (year, week int64) {
	thursday := days - ISOWeekday(days) + 4
	year, _, _ = DateOf(thursday)
	return year, (thursday-DaysOf(year, 1, 1))/7 + 1
}

// TruncateDate returns the first day of the part, such as the month, that a day is in.
func (p Part) TruncateDate(days int64, eraYears bool) (int64, error) {
	year, month, _ := DateOf(days)
	switch p {
	case "millennium", "century", "decade":
		year, month = p.truncateYear(year, eraYears), 1
	case "year":
		month = 1
	case "quarter":
		month = (month-1)/3*3 + 1
	case "month":
	case "week", "yearweek":
		return days - ISOWeekday(days) + 1, nil
	case "isoyear":
		_, week := isoWeek(days)
		return days - ISOWeekday(days) + 1 - (week-1)*7, nil
	default:
		return days, nil
	}
	if !ValidDate(year, month, 1) {
		return 0, problem.New(problem.OutOfRange, "the date is out of range")
	}
	return DaysOf(year, month, 1), nil
}

func (p Part) truncateYear(year int64, eraYears bool) int64 {
	span := int64(10)
	switch p {
	case "century":
		span = 100
	case "millennium":
		span = 1000
	}
	if year <= 0 && eraYears {
		return 1 - (1-year)/span*span
	}
	return year / span * span
}

// TruncateClock truncates the time of day us, in microseconds since midnight.
func (p Part) TruncateClock(us int64) int64 {
	switch p {
	case "hour":
		return us - us%MicrosPerHour
	case "minute":
		return us - us%MicrosPerMinute
	case "second", "epoch":
		return us - us%MicrosPerSecond
	case "millisecond":
		return us - us%1000
	case "microsecond":
		return us
	}
	return 0
}
