package builtin

import (
	"math"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// timeMakeFunctions returns the functions that build dates and times from others or from numbers,
// and texts from dates and times.
func timeMakeFunctions() []function {
	return []function{
		{
			call: "make_date(year, month, day)", about: "the date with the given year, month and day", example: "make_date(2026, 1, 31)",
			bind: strict(datum.TypeOfKind(datum.Date), dateOfNumbers, datum.BigInt, datum.BigInt, datum.BigInt),
		},
		{
			call: "to_timestamp(seconds)", about: "the time that is the given number of seconds after the start of 1970", example: "to_timestamp(1.5)",
			bind: strict(datum.TypeOfKind(datum.TimestampTZ), timestampOfSeconds, datum.Double),
		},
		{
			call: "time_bucket(width, time)", about: "the start of the bucket that contains the time", gives: "the type of `time`",
			example: "time_bucket(INTERVAL '15 minutes', TIMESTAMP '2026-01-31 12:34')", bind: timeBucket,
		},
		{
			call: "strftime(time, format)", about: "the time formatted as text: `%Y` is the year, `%m` the month, `%d` the day, and `%H:%M:%S` the time of day", example: "strftime(DATE '2026-01-31', '%d.%m.%Y')",
			bind: exactly(2, strftime),
		},
		{
			call: "dayname(time)", about: "the English name of the day of the week", example: "dayname(DATE '2026-01-31')",
			bind: exactly(1, nameOfDate),
		},
		{
			call: "monthname(time)", about: "the English name of the month", example: "monthname(DATE '2026-01-31')",
			bind: exactly(1, nameOfDate),
		},
		{
			call: "timezone('UTC', time)", about: "a TIMESTAMPTZ converted to a TIMESTAMP, or the reverse; equivalent to `time AT TIME ZONE 'UTC'`", gives: "TIMESTAMP or TIMESTAMPTZ",
			example: "timezone('UTC', TIMESTAMP '2026-01-31 12:00')", bind: atTimeZone,
		},
		{call: "interval(text)", example: "DATE '2026-01-31' + INTERVAL '1 day'", bind: intervalCall},
	}
}

func dateOfNumbers(v operand.Arguments) (datum.Value, error) {
	year, month, day := v[0].Int(), v[1].Int(), v[2].Int()
	if year > math.MaxInt32 || year < math.MinInt32 || month > 12 || day > 31 || !calendar.ValidDate(year, int(month), int(day)) {
		return datum.Value{}, problem.New(problem.InvalidValue, "%d-%d-%d is no date", year, month, day)
	}
	return datum.IntOf(datum.Date, calendar.DaysOf(year, int(month), int(day))), nil
}

func timestampOfSeconds(v operand.Arguments) (datum.Value, error) {
	us := math.RoundToEven(v[0].RawFloat() * calendar.MicrosPerSecond)
	if !(math.Abs(us) < calendar.InfinityTimestamp) {
		return datum.Value{}, problem.New(problem.OutOfRange, "%s seconds are out of the range of TIMESTAMPTZ", v[0])
	}
	return datum.IntOf(datum.TimestampTZ, int64(us)), nil
}

// time_bucket counts its buckets from these dates: from a Monday if the width is in days or hours,
// from the beginning of a year if it is in months.
const (
	bucketDay   = 10959   // 2000-01-03, in days since 1970-01-01
	bucketMonth = 30 * 12 // 2000-01, in months since 1970-01
)

// timeBucket binds time_bucket, which returns the beginning of the bucket that a date or time is
// in. The width of buckets must be constant.
func timeBucket(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	if len(xs) != 2 || !xs[0].Constant || xs[1].Type.Kind == datum.Time {
		return operand.Operand{}, problem.New(problem.Unsupported, "time_bucket takes a constant interval and a date or timestamp here")
	}
	plainInterval(c, xs[0])
	width, err := c.CastTo(xs[0], datum.TypeOfKind(datum.Interval))
	if err != nil {
		return operand.Operand{}, err
	}
	x, err := timeArgument(c, name, xs[1], datum.Date, datum.Timestamp, datum.TimestampTZ)
	if err != nil {
		return operand.Operand{}, err
	}
	if null, ok := nullArgument(x.Type, width, x); ok {
		return null, nil
	}
	months, days, us := width.Value.IntervalParts()
	span, ok := numeric.Add(int64(days)*calendar.MicrosPerDay, us)
	if !ok || months < 0 || span < 0 || (months == 0) == (span == 0) {
		return operand.Operand{}, problem.New(problem.InvalidValue, "a bucket's width is some months, or some days and time")
	}
	stored := c.Stored // such expressions keep buckets that begin before the first date
	return operand.Strict1(x, x.Type, func(v datum.Value) (datum.Value, error) {
		day, clock, finite := dayAndClock(v)
		if !finite {
			return v, nil
		}
		if months > 0 {
			year, month, _ := calendar.DateOf(day)
			start := numeric.FloorDiv((year-1970)*12+int64(month-1)-bucketMonth, int64(months))*int64(months) + bucketMonth
			day, clock = calendar.DaysOf(1970+numeric.FloorDiv(start, 12), int(numeric.Modulo(start, 12))+1, 1), 0
		} else {
			at, ok := calendar.TimestampOf(day-bucketDay, clock)
			if !ok {
				return datum.Value{}, problem.New(problem.OutOfRange, "time_bucket of %s is out of range", v)
			}
			day, clock = calendar.SplitTimestamp(numeric.FloorDiv(at, span) * span)
			day += bucketDay
		}
		if v.Kind() == datum.Date && (stored || day > -calendar.InfinityDate) {
			return datum.IntOf(datum.Date, day), nil
		}
		r, ok := calendar.TimestampOf(day, clock)
		if !ok {
			return datum.Value{}, problem.New(problem.OutOfRange, "time_bucket of %s is out of range", v)
		}
		return datum.IntOf(v.Kind(), r), nil
	}), nil
}

// atTimeZone binds x AT TIME ZONE 'UTC'. It converts a TIMESTAMPTZ to the TIMESTAMP that clocks in
// UTC show, and the reverse.
func atTimeZone(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	if len(xs) != 2 || !xs[0].Constant || !strings.EqualFold(xs[0].Value.RawString(), "utc") {
		return operand.Operand{}, funckind.SelectOnlyError(zoneOf(xs))
	}
	x, err := timeArgument(c, name, xs[1], datum.Timestamp, datum.TimestampTZ)
	if err != nil {
		return operand.Operand{}, err
	}
	to := datum.TypeOfKind(datum.Timestamp)
	if x.Type.Kind == datum.Timestamp {
		to = datum.TypeOfKind(datum.TimestampTZ)
	}
	if null, ok := nullArgument(to, x); ok {
		return null, nil
	}
	return operand.Strict1(x, to, func(v datum.Value) (datum.Value, error) { return datum.IntOf(to.Kind, v.Int()), nil }), nil
}

// zoneOf returns the time zone that is asked for, for an error message.
func zoneOf(xs []operand.Operand) string {
	if len(xs) == 2 && xs[0].Constant && xs[0].Value.Kind() == datum.Text {
		return "AT TIME ZONE '" + problem.Shorten(xs[0].Value.RawString()) + "'"
	}
	return "AT TIME ZONE with a zone that is not constant"
}

func nameOfDate(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	x, err := timeArgument(c, name, xs[0], datum.Date, datum.Timestamp, datum.TimestampTZ)
	if err != nil {
		return operand.Operand{}, err
	}
	if null, ok := nullArgument(datum.TypeOfKind(datum.Text), x); ok {
		return null, nil
	}
	return operand.Strict1(x, datum.TypeOfKind(datum.Text), func(v datum.Value) (datum.Value, error) {
		days, _, finite := dayAndClock(v)
		if !finite {
			return datum.Value{}, nil
		}
		if name == "dayname" {
			return datum.TextOf(time.Weekday(calendar.ISOWeekday(days) % 7).String()), nil
		}
		_, month, _ := calendar.DateOf(days)
		return datum.TextOf(time.Month(month).String()), nil
	}), nil
}

// strftime binds strftime, which writes a date or time in a constant format.
func strftime(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	if xs[0].Type.Kind == datum.Text && xs[1].Type.Kind != datum.Text { // the arguments may be in either order
		xs = []operand.Operand{xs[1], xs[0]}
	}
	x, err := timeArgument(c, name, xs[0], datum.Date, datum.Timestamp, datum.TimestampTZ)
	if err != nil {
		return operand.Operand{}, err
	}
	format, err := textArgument(c, xs[1], name)
	if err != nil {
		return operand.Operand{}, err
	}
	if null, ok := nullArgument(datum.TypeOfKind(datum.Text), x, format); ok {
		return null, nil
	}
	if !format.Constant {
		return operand.Operand{}, funckind.SelectOnlyError("strftime with a format that is not constant")
	}
	if format = c.Charged(format, datum.PerByte(32, 32)); !format.Constant {
		return operand.Operand{}, c.Budget.Err()
	}
	parts, err := parseTimeFormat(format.Value.RawString())
	if err != nil {
		return operand.Operand{}, err
	}
	return operand.Strict1(x, datum.TypeOfKind(datum.Text), func(v datum.Value) (datum.Value, error) {
		days, clock, finite := dayAndClock(v)
		if !finite {
			return datum.TextOf(v.String()), nil
		}
		var out []byte
		for _, p := range parts {
			out = p(out, days, clock)
		}
		return datum.TextOf(string(out)), nil
	}), nil
}

// timePart appends a part of a date and time. days are days since 1970-01-01, clock is the time of
// day in microseconds.
type timePart func(dst []byte, days, clock int64) []byte

// parseTimeFormat parses a format of strftime.
func parseTimeFormat(s string) ([]timePart, error) {
	if s == "" {
		return nil, problem.New(problem.InvalidValue, "the format is empty")
	}
	var parts []timePart
	for s != "" {
		text, rest, found := strings.Cut(s, "%")
		if text != "" {
			parts = append(parts, func(dst []byte, _, _ int64) []byte { return append(dst, text...) })
		}
		if !found {
			break
		}
		size := 1
		if strings.HasPrefix(rest, "-") {
			size = 2
		}
		if len(rest) < size {
			return nil, problem.New(problem.InvalidValue, "the format ends with %%")
		}
		p := timePartOf(rest[:size])
		if p == nil {
			return nil, funckind.SelectOnlyError("strftime with %" + problem.Shorten(rest[:size]))
		}
		parts, s = append(parts, p), rest[size:]
	}
	return parts, nil
}

// timePartOf returns what a letter of a format stands for, or nil if it is not supported. A -
// before the letter leaves out leading zeros.
func timePartOf(letter string) timePart {
	plain := strings.TrimPrefix(letter, "-")
	padded := plain == letter
	number := func(width int, of func(days, clock int64) int64) timePart {
		if !padded {
			width = 0
		}
		return func(dst []byte, days, clock int64) []byte { return appendPadded(dst, of(days, clock), width) }
	}
	switch plain {
	case "d":
		return number(2, func(days, _ int64) int64 { _, _, day := calendar.DateOf(days); return int64(day) })
	case "m":
		return number(2, func(days, _ int64) int64 { _, month, _ := calendar.DateOf(days); return int64(month) })
	case "y":
		return number(2, func(days, _ int64) int64 { year, _, _ := calendar.DateOf(days); return max(year, -year) % 100 })
	case "j":
		return number(3, func(days, _ int64) int64 {
			year, _, _ := calendar.DateOf(days)
			return days - calendar.DaysOf(year, 1, 1) + 1
		})
	case "H":
		return number(2, func(_, clock int64) int64 { return clock / calendar.MicrosPerHour })
	case "I":
		return number(2, func(_, clock int64) int64 { return (clock/calendar.MicrosPerHour+11)%12 + 1 })
	case "M":
		return number(2, func(_, clock int64) int64 { return clock / calendar.MicrosPerMinute % 60 })
	case "S":
		return number(2, func(_, clock int64) int64 { return clock / calendar.MicrosPerSecond % 60 })
	}
	if !padded {
		return nil
	}
	switch plain {
	case "%":
		return func(dst []byte, _, _ int64) []byte { return append(dst, '%') }
	case "Y":
		return number(4, func(days, _ int64) int64 { year, _, _ := calendar.DateOf(days); return year })
	case "f":
		return number(6, func(_, clock int64) int64 { return clock % calendar.MicrosPerSecond })
	case "g":
		return number(3, func(_, clock int64) int64 { return clock % calendar.MicrosPerSecond / 1000 })
	case "a", "A":
		return func(dst []byte, days, _ int64) []byte {
			return appendName(dst, time.Weekday(calendar.ISOWeekday(days)%7).String(), plain == "a")
		}
	case "b", "B":
		return func(dst []byte, days, _ int64) []byte {
			_, month, _ := calendar.DateOf(days)
			return appendName(dst, time.Month(month).String(), plain == "b")
		}
	case "p":
		return func(dst []byte, _, clock int64) []byte {
			if clock < calendar.MicrosPerDay/2 {
				return append(dst, "AM"...)
			}
			return append(dst, "PM"...)
		}
	}
	return nil
}

func appendName(dst []byte, name string, short bool) []byte {
	if short {
		name = name[:3]
	}
	return append(dst, name...)
}

// appendPadded writes n with leading zeros up to width digits. A negative number gets none.
func appendPadded(dst []byte, n int64, width int) []byte {
	digits := strconv.FormatInt(n, 10)
	if n >= 0 {
		for range width - len(digits) {
			dst = append(dst, '0')
		}
	}
	return append(dst, digits...)
}
