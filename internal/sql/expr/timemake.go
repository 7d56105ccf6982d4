package expr

import (
	"math"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
)

// timeMakeFunctions returns the functions that build dates and times from others or from numbers,
// and texts from dates and times.
func timeMakeFunctions() []function {
	return []function{
		{
			call: "make_date(year, month, day)", about: "the date with the given year, month and day", example: "make_date(2026, 1, 31)",
			bind: strict(typeOf(Date), dateOfNumbers, BigInt, BigInt, BigInt),
		},
		{
			call: "to_timestamp(seconds)", about: "the time that is the given number of seconds after the start of 1970", example: "to_timestamp(1.5)",
			bind: strict(typeOf(TimestampTZ), timestampOfSeconds, Double),
		},
		{
			call: "time_bucket(width, time)", about: "the start of the bucket that contains the time", gives: "the type of `time`",
			example: "time_bucket(INTERVAL '15 minutes', TIMESTAMP '2026-01-31 12:34')", bind: (*compiler).timeBucket,
		},
		{
			call: "strftime(time, format)", about: "the time formatted as text: `%Y` is the year, `%m` the month, `%d` the day, and `%H:%M:%S` the time of day", example: "strftime(DATE '2026-01-31', '%d.%m.%Y')",
			bind: exactly(2, (*compiler).strftime),
		},
		{
			call: "dayname(time)", about: "the English name of the day of the week", example: "dayname(DATE '2026-01-31')",
			bind: exactly(1, (*compiler).nameOfDate),
		},
		{
			call: "monthname(time)", about: "the English name of the month", example: "monthname(DATE '2026-01-31')",
			bind: exactly(1, (*compiler).nameOfDate),
		},
		{
			call: "timezone('UTC', time)", about: "a TIMESTAMPTZ converted to a TIMESTAMP, or the reverse; equivalent to `time AT TIME ZONE 'UTC'`", gives: "TIMESTAMP or TIMESTAMPTZ",
			example: "timezone('UTC', TIMESTAMP '2026-01-31 12:00')", bind: (*compiler).atTimeZone,
		},
		{call: "interval(text)", example: "DATE '2026-01-31' + INTERVAL '1 day'", bind: (*compiler).intervalCall},
	}
}

func dateOfNumbers(v arguments) (Value, error) {
	year, month, day := v[0].Int(), v[1].Int(), v[2].Int()
	if year > math.MaxInt32 || year < math.MinInt32 || month > 12 || day > 31 || !validDate(year, int(month), int(day)) {
		return Value{}, problem.New(problem.InvalidValue, "%d-%d-%d is no date", year, month, day)
	}
	return IntOf(Date, daysOf(year, int(month), int(day))), nil
}

func timestampOfSeconds(v arguments) (Value, error) {
	us := math.RoundToEven(v[0].float() * microsPerSecond)
	if !(math.Abs(us) < infinityTimestamp) {
		return Value{}, problem.New(problem.OutOfRange, "%s seconds are out of the range of TIMESTAMPTZ", v[0])
	}
	return IntOf(TimestampTZ, int64(us)), nil
}

// time_bucket counts its buckets from these dates: from a Monday if the width is in days or hours,
// from the beginning of a year if it is in months.
const (
	bucketDay   = 10959   // 2000-01-03, in days since 1970-01-01
	bucketMonth = 30 * 12 // 2000-01, in months since 1970-01
)

// timeBucket binds time_bucket, which returns the beginning of the bucket that a date or time is
// in. The width of buckets must be constant.
func (c *compiler) timeBucket(name string, xs []operand) (operand, error) {
	if len(xs) != 2 || !xs[0].constant || xs[1].typ.Kind == Time {
		return operand{}, problem.New(problem.Unsupported, "time_bucket takes a constant interval and a date or timestamp here")
	}
	c.plainInterval(xs[0])
	width, err := c.castTo(xs[0], typeOf(Interval))
	if err != nil {
		return operand{}, err
	}
	x, err := c.timeArgument(name, xs[1], Date, Timestamp, TimestampTZ)
	if err != nil {
		return operand{}, err
	}
	if null, ok := nullArgument(x.typ, width, x); ok {
		return null, nil
	}
	months, days, us := width.val.IntervalParts()
	span, ok := addInt64(int64(days)*microsPerDay, us)
	if !ok || months < 0 || span < 0 || (months == 0) == (span == 0) {
		return operand{}, problem.New(problem.InvalidValue, "a bucket's width is some months, or some days and time")
	}
	stored := c.stored // such expressions keep buckets that begin before the first date
	return strict1(x, x.typ, func(v Value) (Value, error) {
		day, clock, finite := dayAndClock(v)
		if !finite {
			return v, nil
		}
		if months > 0 {
			year, month, _ := dateOf(day)
			start := floorDiv((year-1970)*12+int64(month-1)-bucketMonth, int64(months))*int64(months) + bucketMonth
			day, clock = daysOf(1970+floorDiv(start, 12), int(modulo(start, 12))+1, 1), 0
		} else {
			at, ok := timestampOf(day-bucketDay, clock)
			if !ok {
				return Value{}, problem.New(problem.OutOfRange, "time_bucket of %s is out of range", v)
			}
			day, clock = splitTimestamp(floorDiv(at, span) * span)
			day += bucketDay
		}
		if v.kind == Date && (stored || day > -infinityDate) {
			return IntOf(Date, day), nil
		}
		r, ok := timestampOf(day, clock)
		if !ok {
			return Value{}, problem.New(problem.OutOfRange, "time_bucket of %s is out of range", v)
		}
		return IntOf(v.kind, r), nil
	}), nil
}

// atTimeZone binds x AT TIME ZONE 'UTC'. It converts a TIMESTAMPTZ to the TIMESTAMP that clocks in
// UTC show, and the reverse.
func (c *compiler) atTimeZone(name string, xs []operand) (operand, error) {
	if len(xs) != 2 || !xs[0].constant || !strings.EqualFold(xs[0].val.str, "utc") {
		return operand{}, selectOnlyError(zoneOf(xs))
	}
	x, err := c.timeArgument(name, xs[1], Timestamp, TimestampTZ)
	if err != nil {
		return operand{}, err
	}
	to := typeOf(Timestamp)
	if x.typ.Kind == Timestamp {
		to = typeOf(TimestampTZ)
	}
	if null, ok := nullArgument(to, x); ok {
		return null, nil
	}
	return strict1(x, to, func(v Value) (Value, error) { return IntOf(to.Kind, v.Int()), nil }), nil
}

// zoneOf returns the time zone that is asked for, for an error message.
func zoneOf(xs []operand) string {
	if len(xs) == 2 && xs[0].constant && xs[0].val.kind == Text {
		return "AT TIME ZONE '" + shorten(xs[0].val.str) + "'"
	}
	return "AT TIME ZONE with a zone that is not constant"
}

func (c *compiler) nameOfDate(name string, xs []operand) (operand, error) {
	x, err := c.timeArgument(name, xs[0], Date, Timestamp, TimestampTZ)
	if err != nil {
		return operand{}, err
	}
	if null, ok := nullArgument(typeOf(Text), x); ok {
		return null, nil
	}
	return strict1(x, typeOf(Text), func(v Value) (Value, error) {
		days, _, finite := dayAndClock(v)
		if !finite {
			return Value{}, nil
		}
		if name == "dayname" {
			return TextOf(time.Weekday(isoWeekday(days) % 7).String()), nil
		}
		_, month, _ := dateOf(days)
		return TextOf(time.Month(month).String()), nil
	}), nil
}

// strftime binds strftime, which writes a date or time in a constant format.
func (c *compiler) strftime(name string, xs []operand) (operand, error) {
	if xs[0].typ.Kind == Text && xs[1].typ.Kind != Text { // the arguments may be in either order
		xs = []operand{xs[1], xs[0]}
	}
	x, err := c.timeArgument(name, xs[0], Date, Timestamp, TimestampTZ)
	if err != nil {
		return operand{}, err
	}
	format, err := c.textArgument(xs[1], name)
	if err != nil {
		return operand{}, err
	}
	if null, ok := nullArgument(typeOf(Text), x, format); ok {
		return null, nil
	}
	if !format.constant {
		return operand{}, selectOnlyError("strftime with a format that is not constant")
	}
	if format = c.charged(format, perByte(32, 32)); !format.constant {
		return operand{}, c.budget.err()
	}
	parts, err := parseTimeFormat(format.val.str)
	if err != nil {
		return operand{}, err
	}
	return strict1(x, typeOf(Text), func(v Value) (Value, error) {
		days, clock, finite := dayAndClock(v)
		if !finite {
			return TextOf(v.String()), nil
		}
		var out []byte
		for _, p := range parts {
			out = p(out, days, clock)
		}
		return TextOf(string(out)), nil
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
			return nil, selectOnlyError("strftime with %" + shorten(rest[:size]))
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
		return number(2, func(days, _ int64) int64 { _, _, day := dateOf(days); return int64(day) })
	case "m":
		return number(2, func(days, _ int64) int64 { _, month, _ := dateOf(days); return int64(month) })
	case "y":
		return number(2, func(days, _ int64) int64 { year, _, _ := dateOf(days); return max(year, -year) % 100 })
	case "j":
		return number(3, func(days, _ int64) int64 { year, _, _ := dateOf(days); return days - daysOf(year, 1, 1) + 1 })
	case "H":
		return number(2, func(_, clock int64) int64 { return clock / microsPerHour })
	case "I":
		return number(2, func(_, clock int64) int64 { return (clock/microsPerHour+11)%12 + 1 })
	case "M":
		return number(2, func(_, clock int64) int64 { return clock / microsPerMinute % 60 })
	case "S":
		return number(2, func(_, clock int64) int64 { return clock / microsPerSecond % 60 })
	}
	if !padded {
		return nil
	}
	switch plain {
	case "%":
		return func(dst []byte, _, _ int64) []byte { return append(dst, '%') }
	case "Y":
		return number(4, func(days, _ int64) int64 { year, _, _ := dateOf(days); return year })
	case "f":
		return number(6, func(_, clock int64) int64 { return clock % microsPerSecond })
	case "g":
		return number(3, func(_, clock int64) int64 { return clock % microsPerSecond / 1000 })
	case "a", "A":
		return func(dst []byte, days, _ int64) []byte {
			return appendName(dst, time.Weekday(isoWeekday(days)%7).String(), plain == "a")
		}
	case "b", "B":
		return func(dst []byte, days, _ int64) []byte {
			_, month, _ := dateOf(days)
			return appendName(dst, time.Month(month).String(), plain == "b")
		}
	case "p":
		return func(dst []byte, _, clock int64) []byte {
			if clock < microsPerDay/2 {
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
