// Package calendar computes, parses and formats dates, times and intervals as DuckDB does. A date is a
// number of days, and a timestamp a number of microseconds, since 1970-01-01.
package calendar

import (
	"math"

	"kalamlog.dev/kalam/internal/sql/numeric"
)

// Units of time.
const (
	MicrosPerSecond = 1_000_000
	MicrosPerMinute = 60 * MicrosPerSecond
	MicrosPerHour   = 60 * MicrosPerMinute
	MicrosPerDay    = 24 * MicrosPerHour
)

// DateOf returns the proleptic Gregorian date that is the given number of days
// after 1970-01-01. Year 0 is 1
// BC. The method is from Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms".
func DateOf(days int64) (year int64, month, day int) {
	z := days + 719468
	era := numeric.FloorDiv(z, 146097)
	doe := z - era*146097
	yoe := (doe - doe/1460 + doe/36524 - doe/146096) / 365
	doy := doe - (365*yoe + yoe/4 - yoe/100)
	mp := (5*doy + 2) / 153
	day = int(doy - (153*mp+2)/5 + 1)
	month = int(mp + 3)
	year = yoe + era*400
	if month > 12 {
		month -= 12
		year++
	}
	return year, month, day
}

// DaysOf is the inverse of DateOf.
func DaysOf(year int64, month, day int) int64 {
	if month <= 2 {
		year--
		month += 12
	}
	era := numeric.FloorDiv(year, 400)
	yoe := year - era*400
	doy := int64((153*(month-3)+2)/5 + day - 1)
	doe := yoe*365 + yoe/4 - yoe/100 + doy
	return era*146097 + doe - 719468
}

func isLeap(year int64) bool { return year%4 == 0 && (year%100 != 0 || year%400 == 0) }

// DaysInMonth returns the length of a month, which counts from 1.
func DaysInMonth(year int64, month int) int {
	switch month {
	case 2:
		if isLeap(year) {
			return 29
		}
		return 28
	case 4, 6, 9, 11:
		return 30
	}
	return 31
}

// ValidDate reports whether the day exists and lies between the least and the greatest date of
// DuckDB.
func ValidDate(year int64, month, day int) bool {
	if month < 1 || month > 12 || day < 1 || day > DaysInMonth(year, month) {
		return false
	}
	n := DaysOf(year, month, day)
	return n >= MinDate && n <= MaxDate
}

// The least and greatest finite date (5877642-06-25 BC, 5881580-07-10).
const (
	MinDate = -2147483646
	MaxDate = 2147483646
)

// FiniteDate reports whether a date is neither infinity nor -infinity.
func FiniteDate(days int64) bool { return days != InfinityDate && days != -InfinityDate }

// FiniteTimestamp reports whether a timestamp is neither infinity nor -infinity.
func FiniteTimestamp(us int64) bool { return us != InfinityTimestamp && us != -InfinityTimestamp }

// AppendDate appends YYYY-MM-DD, followed by " (BC)" before the year 1.
func AppendDate(dst []byte, days int64) []byte {
	switch days {
	case InfinityDate:
		return append(dst, "infinity"...)
	case -InfinityDate:
		return append(dst, "-infinity"...)
	}
	year, month, day := DateOf(days)
	bc := year <= 0
	if bc {
		year = 1 - year
	}
	for limit := int64(1000); limit > 1 && year < limit; limit /= 10 {
		dst = append(dst, '0')
	}
	dst = numeric.AppendInt(dst, year)
	dst = append(dst, '-', '0'+byte(month/10), '0'+byte(month%10), '-', '0'+byte(day/10), '0'+byte(day%10))
	if bc {
		dst = append(dst, " (BC)"...)
	}
	return dst
}

// AppendTime writes HH:MM:SS and, if there are any, microseconds without trailing zeros.
func AppendTime(dst []byte, us int64) []byte {
	hour, minute, second := us/MicrosPerHour, us/MicrosPerMinute%60, us/MicrosPerSecond%60
	dst = append(dst, '0'+byte(hour/10), '0'+byte(hour%10), ':', '0'+byte(minute/10), '0'+byte(minute%10), ':', '0'+byte(second/10), '0'+byte(second%10))
	if micros := us % MicrosPerSecond; micros > 0 {
		return numeric.AppendMicros(append(dst, '.'), micros)
	}
	return dst
}

// SplitTimestamp returns the date and the time of day of a finite timestamp.
func SplitTimestamp(us int64) (days, micros int64) {
	days = numeric.FloorDiv(us, MicrosPerDay)
	return days, us - days*MicrosPerDay
}

// AppendTimestamp appends the date and the time, separated by sep.
func AppendTimestamp(dst []byte, us int64, sep byte) []byte {
	if !FiniteTimestamp(us) {
		return AppendDate(dst, InfinityAsDate(us))
	}
	days, micros := SplitTimestamp(us)
	dst = AppendDate(dst, days)
	dst = append(dst, sep)
	return AppendTime(dst, micros)
}

// AppendTimestampTZ appends a timestamp with the offset +00.
func AppendTimestampTZ(dst []byte, us int64) []byte {
	dst = AppendTimestamp(dst, us, ' ')
	if !FiniteTimestamp(us) {
		return dst
	}
	return append(dst, "+00"...)
}

// InfinityAsDate converts an infinite timestamp to a date.
func InfinityAsDate(us int64) int64 {
	if us < 0 {
		return -InfinityDate
	}
	return InfinityDate
}

// Infinities of dates and timestamps, as DuckDB stores them.
const (
	InfinityDate      = math.MaxInt32
	InfinityTimestamp = math.MaxInt64
)
