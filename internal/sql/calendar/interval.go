package calendar

import (
	"math"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/format/ascii"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// ParseInterval reads a text as CAST(s AS INTERVAL) does: numbers with units, then h:mm:ss or "ago"
// if given. A number alone is seconds.
func ParseInterval(s string) (months, days int32, us int64, ok bool) {
	var p Span
	found := false
	for {
		s = strings.TrimLeft(s, " \t\n")
		switch {
		case s == "":
			return p.Months, p.Days, p.Micros, found
		case s[0] == 'a' || s[0] == 'A':
			if !ascii.EqualFold(strings.TrimRight(s, " \t\n"), "ago") || p.Months == math.MinInt32 || p.Days == math.MinInt32 {
				return 0, 0, 0, false
			}
			return -p.Months, -p.Days, -p.Micros, found
		case ascii.IsDigit(s[0]) || s[0] == '-':
		default:
			return 0, 0, 0, false
		}
		rest, done, ok := p.item(s, found)
		if !ok || done {
			return p.Months, p.Days, p.Micros, ok
		}
		s, found = rest, true
	}
}

// Span is a sum of months, days and microseconds.
type Span struct {
	Months, Days int32
	Micros       int64
}

// AddMultiple adds factor times another interval, and reports whether the sum is in range.
func (p *Span) AddMultiple(months, days int32, us, factor int64) bool {
	return p.addMonths(int64(months), factor, 0) && p.addDays(int64(days), factor, 0) && p.addMicros(us, factor, 0)
}

// item reads one number with its unit, or the last part of an interval: a time, or a number alone.
func (p *Span) item(s string, found bool) (rest string, done, ok bool) {
	negative := s[0] == '-'
	body := strings.TrimPrefix(s, "-")
	digits := len(body) - len(strings.TrimLeft(body, "0123456789"))
	if digits < len(body) && body[digits] == ':' {
		t := timeScan{s: body}
		us, ok := t.clock(false)
		if negative {
			us = -us
		}
		return "", true, ok && p.addMicros(us, 1, 0)
	}
	number, ok := numeric.ParseInteger(body[:digits], math.MinInt64, math.MaxInt64)
	if digits == 0 || !ok {
		return "", false, false
	}
	fraction, rest := unitFraction(body[digits:])
	if negative {
		number, fraction = -number, -fraction
	}
	rest = strings.TrimLeft(rest, " \t\n")
	letters := 0
	for letters < len(rest) && ascii.Lower(rest[letters]) >= 'a' && ascii.Lower(rest[letters]) <= 'z' {
		letters++
	}
	if letters == 0 && !found {
		return "", true, strings.Trim(rest, " \t\n") == "" && p.addMicros(number, MicrosPerSecond, fraction)
	}
	unit, ok := ParsePart(rest[:letters])
	return rest[letters:], false, ok && p.add(unit, number, fraction)
}

// unitFraction reads a fraction such as .25 if one comes next.
func unitFraction(s string) (fraction float64, rest string) {
	if s == "" || s[0] != '.' {
		return 0, s
	}
	rest = strings.TrimLeft(s[1:], "0123456789")
	fraction, _ = strconv.ParseFloat("0"+s[:len(s)-len(rest)], 64)
	return fraction, rest
}

// add adds a number and a fraction of a unit. A fraction of a month becomes days, of which a month
// has 30, and a fraction of a shorter unit becomes days and time. A fraction of a longer unit is
// rounded to months.
func (p *Span) add(unit Part, number int64, fraction float64) bool {
	switch unit {
	case "millennium":
		return p.addMonths(number, 12_000, fraction)
	case "century":
		return p.addMonths(number, 1200, fraction)
	case "decade":
		return p.addMonths(number, 120, fraction)
	case "year":
		return p.addMonths(number, 12, fraction)
	case "quarter":
		months, part := math.Modf(float64(fraction * 3))
		return p.addMonths(number, 3, 0) && p.addMonths(int64(months), 1, 0) && p.addDays(0, 30, part)
	case "month":
		days, part := math.Modf(float64(fraction * 30))
		return p.addMonths(number, 1, 0) && p.addDays(int64(days), 1, 0) && p.addMicros(0, MicrosPerDay, part)
	case "week":
		days, part := math.Modf(float64(fraction * 7))
		return p.addDays(number, 7, 0) && p.addDays(int64(days), 1, 0) && p.addMicros(0, MicrosPerDay, part)
	case "day":
		return p.addDays(number, 1, 0) && p.addMicros(0, MicrosPerDay, fraction)
	case "hour":
		return p.addMicros(number, MicrosPerHour, fraction)
	case "minute":
		return p.addMicros(number, MicrosPerMinute, fraction)
	case "second":
		return p.addMicros(number, MicrosPerSecond, fraction)
	case "millisecond":
		return p.addMicros(number, 1000, fraction)
	case "microsecond":
		return p.addMicros(number, 1, 0)
	}
	return false
}

func (p *Span) addMonths(number, factor int64, fraction float64) bool {
	return addPart(&p.Months, number, factor, fraction)
}

func (p *Span) addDays(number, factor int64, fraction float64) bool {
	return addPart(&p.Days, number, factor, fraction)
}

func addPart(part *int32, number, factor int64, fraction float64) bool {
	n, ok := numeric.Mul(number, factor)
	n += int64(*part) + roundedPart(factor, fraction)
	*part = int32(n)
	return ok && n >= math.MinInt32 && n <= math.MaxInt32
}

func (p *Span) addMicros(number, factor int64, fraction float64) bool {
	n, ok1 := numeric.Mul(number, factor)
	us, ok2 := numeric.Add(p.Micros, n)
	us, ok3 := numeric.Add(us, roundedPart(factor, fraction))
	p.Micros = us
	return ok1 && ok2 && ok3
}

func roundedPart(factor int64, fraction float64) int64 {
	return int64(math.Round(fraction * float64(factor)))
}
