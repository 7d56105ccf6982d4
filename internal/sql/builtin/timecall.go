package builtin

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
)

// timeFunctions returns the functions for dates and times. The time zone is UTC.
func timeFunctions() []function {
	return append([]function{
		{
			call: "date_part(part, time)", aliases: "datepart", grammar: "extract", about: "the named part of a date or time; equivalent to `extract(part FROM time)`", gives: "BIGINT, or DOUBLE for `epoch`",
			example: "date_part('year', DATE '2026-01-31')", bind: exactly(2, namedPart),
		},
		{
			call: "date_trunc(part, time)", aliases: "datetrunc", about: "the time truncated to the precision that `part` names", gives: "TIMESTAMP or TIMESTAMPTZ",
			example: "date_trunc('month', DATE '2026-01-31')", bind: exactly(2, dateTrunc),
		},
		{
			call: "date_diff(part, from, to)", aliases: "datediff", about: "the number of `part` boundaries between two times",
			example: "date_diff('day', DATE '2026-01-31', DATE '2026-02-02')", bind: exactly(3, dateDiff),
		},
		{
			call: "epoch_ms(value)", about: "a time converted to milliseconds since 1970, or milliseconds since 1970 converted to a time", gives: "BIGINT, or TIMESTAMP for a number",
			example: "epoch_ms(TIMESTAMP '2026-01-31 12:00')", bind: exactly(1, epochUnits),
		},
		{
			call: "epoch_us(time)", about: "the number of microseconds since 1970",
			example: "epoch_us(TIMESTAMP '2026-01-31 12:00')", bind: exactly(1, epochUnits),
		},
		{
			call: "last_day(time)", about: "the last day of the month",
			example: "last_day(DATE '2026-02-01')", bind: exactly(1, lastDay),
		},
	}, datePartFunctions()...)
}

// datePartFunctions returns the functions that have the name of a part of a date or time, such as
// year().
func datePartFunctions() []function {
	var out []function
	for _, p := range []struct{ name, aliases, about string }{
		{"year", "", "the year"},
		{"quarter", "", "the quarter, 1 to 4"},
		{"month", "", "the month"},
		{"week", "weekofyear", "the ISO week"},
		{"day", "dayofmonth", "the day of the month"},
		{"dayofweek", "weekday", "the day of the week, where Sunday is 0"},
		{"isodow", "", "the day of the week, where Monday is 1"},
		{"dayofyear", "", "the day of the year"},
		{"hour", "", "the hour"},
		{"minute", "", "the minute"},
		{"second", "", "the second"},
		{"millisecond", "", "the number of milliseconds since the start of the minute"},
		{"microsecond", "", "the number of microseconds since the start of the minute"},
		{"decade", "", "the year divided by 10"},
		{"century", "", "the century"},
		{"millennium", "", "the millennium"},
		{"era", "", "1, or 0 before the year 1"},
		{"isoyear", "", "the year to which the ISO week belongs"},
		{"yearweek", "", "the ISO year and week as one number"},
		{"epoch", "", "the number of seconds since 1970, including the fractional part"},
	} {
		time := "DATE '2026-01-31'"
		if part, _ := calendar.ParsePart(p.name); part.IsClock() {
			time = "TIME '12:30:15.25'"
		}
		out = append(out, function{
			call: p.name + "(time)", aliases: p.aliases, about: p.about, example: p.name + "(" + time + ")", bind: exactly(1, oneTime),
		})
	}
	return out
}

func namedPart(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	part, err := constantPart(name, xs[0])
	if err != nil {
		return operand.Operand{}, err
	}
	return datePart(c, name, part, xs[1], datum.Time)
}

func constantPart(name string, x operand.Operand) (calendar.Part, error) {
	if !x.Constant || x.Type.Kind != datum.Text || x.Value.IsNull() {
		return "", problem.New(problem.Unsupported, "%s needs the name of a part as a constant", name)
	}
	part, ok := calendar.ParsePart(x.Value.RawString())
	if !ok {
		return "", problem.New(problem.InvalidValue, "%q is not a part of a date or time", problem.Shorten(x.Value.RawString())).
			WithHint("parts are year, quarter, month, week, day, dow, isodow, doy, hour, minute, second, epoch and others")
	}
	return part, nil
}

// timeArgument chooses the overload for a date or time and casts x to it.
func timeArgument(c *operand.Builder, name string, x operand.Operand, kinds ...datum.Kind) (operand.Operand, error) {
	k, ok := unaryKind(x, kinds)
	if !ok {
		return operand.Operand{}, wrongArguments(name, []operand.Operand{x})
	}
	if k == datum.Interval || k == datum.TimeTZ {
		return operand.Operand{}, funckind.SelectOnlyError(name + " of " + x.Type.String())
	}
	return c.CastTo(x, datum.TypeOfKind(k))
}

// oneTime binds a function that has the name of the part that it returns.
func oneTime(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	part, _ := calendar.ParsePart(name)
	if part.IsClock() || part == "epoch" {
		return datePart(c, name, part, xs[0], datum.Time)
	}
	return datePart(c, name, part, xs[0])
}

// datePart extracts a part of a DATE or TIMESTAMP, or of the other kinds that the function accepts.
func datePart(c *operand.Builder, name string, part calendar.Part, x operand.Operand, other ...datum.Kind) (operand.Operand, error) {
	t := datum.TypeOfKind(datum.BigInt)
	if part == "epoch" {
		t = datum.TypeOfKind(datum.Double)
	}
	if part == "epoch" && x.Type.Kind == datum.Interval {
		return operand.Strict1(x, t, datum.IntervalSeconds), nil
	}
	kinds := []datum.Kind{datum.Date, datum.Timestamp, datum.TimestampTZ, datum.Interval}
	if len(other) > 0 {
		kinds = append(append(kinds, other...), datum.TimeTZ)
	}
	x, err := timeArgument(c, name, x, kinds...)
	if err != nil {
		return operand.Operand{}, err
	}
	if null, ok := nullArgument(t, x); ok {
		return null, nil
	}
	if x.Type.Kind == datum.Time && !part.IsClock() && part != "epoch" {
		return operand.Operand{}, problem.New(problem.Unsupported, "a TIME has no %s", part)
	}
	if part == "epoch" {
		return operand.Strict1(x, t, epochSeconds), nil
	}
	zoned := x.Type.Kind == datum.TimestampTZ
	if zoned && (part == "isoyear" || part == "yearweek") {
		return operand.Operand{}, problem.New(problem.Unsupported, "%s of TIMESTAMPTZ is not supported", part).
			WithHint("cast it to TIMESTAMP")
	}
	return operand.Strict1(x, t, func(v datum.Value) (datum.Value, error) {
		days, us, finite := dayAndClock(v)
		switch {
		case !finite:
			return datum.Value{}, nil
		case part.IsClock():
			return datum.IntOf(datum.BigInt, part.OfClock(us)), nil
		case part.IsISO() && !calendar.ISOWeekExists(days):
			return datum.Value{}, problem.New(problem.OutOfRange, "the %s of %s is out of range", part, v)
		}
		return datum.IntOf(datum.BigInt, part.OfDate(days, zoned)), nil
	}), nil
}

// dayAndClock splits a date or time into the day and the time of day.
func dayAndClock(v datum.Value) (days, us int64, finite bool) {
	i := v.Int()
	if v.Kind() == datum.Date {
		return i, 0, calendar.FiniteDate(i)
	}
	if v.Kind() == datum.Time {
		return 0, i, true
	}
	days, us = calendar.SplitTimestamp(i)
	return days, us, calendar.FiniteTimestamp(i)
}

// epochSeconds returns the seconds since 1970. Like DuckDB it computes them from milliseconds for
// TIMESTAMPTZ, which rounds differently.
func epochSeconds(v datum.Value) (datum.Value, error) {
	i := v.Int()
	switch {
	case v.Kind() == datum.Date && !calendar.FiniteDate(i):
		return datum.Value{}, nil
	case v.Kind() == datum.Date:
		return datum.FloatOf(datum.Double, float64(i*86400)), nil
	case v.Kind() == datum.Time:
		return datum.FloatOf(datum.Double, float64(i)/calendar.MicrosPerSecond), nil
	case !calendar.FiniteTimestamp(i):
		return datum.Value{}, nil
	}
	if v.Kind() == datum.TimestampTZ {
		ms := numeric.FloorDiv(i, 1000)
		seconds := float64(ms) / 1000
		return datum.FloatOf(datum.Double, seconds+float64(float64(i-ms*1000)/calendar.MicrosPerSecond)), nil
	}
	return datum.FloatOf(datum.Double, float64(i)/calendar.MicrosPerSecond), nil
}

// epochUnits binds epoch_ms and epoch_us.
func epochUnits(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	kinds := []datum.Kind{datum.Date, datum.Time, datum.Timestamp, datum.TimestampTZ, datum.Interval, datum.TimeTZ}
	unit := int64(1)
	if name == "epoch_ms" {
		kinds, unit = append(kinds, datum.BigInt), 1000
	}
	x, err := timeArgument(c, name, xs[0], kinds...)
	if err != nil {
		return operand.Operand{}, err
	}
	t := datum.TypeOfKind(datum.BigInt)
	if x.Type.Kind == datum.BigInt {
		t = datum.TypeOfKind(datum.Timestamp)
	}
	if null, ok := nullArgument(t, x); ok {
		return null, nil
	}
	if x.Type.Kind == datum.BigInt {
		return operand.Strict1(x, t, timestampOfMillis), nil
	}
	return operand.Strict1(x, datum.TypeOfKind(datum.BigInt), func(v datum.Value) (datum.Value, error) {
		i := v.Int()
		_, _, finite := dayAndClock(v)
		switch {
		case !finite:
			return datum.Value{}, nil
		case v.Kind() == datum.Time:
			return datum.IntOf(datum.BigInt, i/unit), nil
		case v.Kind() != datum.Date:
			return datum.IntOf(datum.BigInt, roundedQuotient(i, unit)), nil
		}
		r, ok := numeric.Mul(i, calendar.MicrosPerDay/unit)
		if !ok {
			return datum.Value{}, problem.New(problem.OutOfRange, "%s of %s is out of the range of BIGINT", name, v)
		}
		return datum.IntOf(datum.BigInt, r), nil
	}), nil
}

// roundedQuotient divides by a positive unit and rounds half away from zero.
func roundedQuotient(i, unit int64) int64 {
	quo, rem := i/unit, i%unit
	switch {
	case 2*rem >= unit:
		return quo + 1
	case 2*rem <= -unit:
		return quo - 1
	}
	return quo
}

func timestampOfMillis(v datum.Value) (datum.Value, error) {
	us, ok := numeric.Mul(v.Int(), 1000)
	if !ok {
		return datum.Value{}, problem.New(problem.OutOfRange, "%s milliseconds are out of the range of TIMESTAMP", v)
	}
	return datum.IntOf(datum.Timestamp, us), nil
}

func dateTrunc(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	part, err := constantPart(name, xs[0])
	if err != nil {
		return operand.Operand{}, err
	}
	if part == "era" {
		return operand.Operand{}, funckind.SelectOnlyError(name + " to an era")
	}
	x, err := timeArgument(c, name, xs[1], datum.Date, datum.Interval, datum.Timestamp, datum.TimestampTZ)
	if err != nil {
		return operand.Operand{}, err
	}
	t := x.Type
	if t.Kind == datum.Date {
		t = datum.TypeOfKind(datum.Timestamp)
	}
	if null, ok := nullArgument(t, x); ok {
		return null, nil
	}
	zoned := t.Kind == datum.TimestampTZ
	return operand.Strict1(x, t, func(v datum.Value) (datum.Value, error) {
		days, us, finite := dayAndClock(v)
		if !finite {
			return datum.CastTyped(v, x.Type, t)
		}
		days, err := part.TruncateDate(days, zoned)
		if err != nil {
			return datum.Value{}, err
		}
		r, ok := calendar.TimestampOf(days, part.TruncateClock(us))
		if !ok {
			return datum.Value{}, problem.New(problem.OutOfRange, "%s of %s is out of the range of TIMESTAMP", name, v)
		}
		return datum.IntOf(t.Kind, r), nil
	}), nil
}

// dateDiff binds date_diff, which counts the boundaries of a part, such as the beginnings of
// months, between two dates or timestamps.
func dateDiff(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	part, err := constantPart(name, xs[0])
	if err != nil {
		return operand.Operand{}, err
	}
	kinds := []typing.Signature{{A: datum.Date, B: datum.Date}, {A: datum.Time, B: datum.Time}, {A: datum.Timestamp, B: datum.Timestamp}, {A: datum.TimestampTZ, B: datum.TimestampTZ}}
	s, ok := typing.ChooseOverload(xs[1].Static(), xs[2].Static(), kinds)
	switch {
	case !ok:
		return operand.Operand{}, wrongArguments(name, xs)
	case s.A == datum.Time, s.A == datum.TimestampTZ, part == "epoch", part == "era", part == "isoyear", part == "yearweek":
		return operand.Operand{}, funckind.SelectOnlyError(name + " by " + string(part) + " of " + s.A.String())
	}
	if null, ok := nullArgument(datum.TypeOfKind(datum.BigInt), xs...); ok {
		return null, nil
	}
	args := xs[1:]
	if err := c.CastAll(args, datum.TypeOfKind(s.A)); err != nil {
		return operand.Operand{}, err
	}
	return operand.Strict2(args[0], args[1], datum.TypeOfKind(datum.BigInt), func(a, b datum.Value) (datum.Value, error) { return boundaries(part, a, b) }), nil
}

func boundaries(part calendar.Part, a, b datum.Value) (datum.Value, error) {
	d1, _, ok1 := dayAndClock(a)
	d2, _, ok2 := dayAndClock(b)
	if !ok1 || !ok2 {
		return datum.Value{}, nil
	}
	y1, m1, _ := calendar.DateOf(d1)
	y2, m2, _ := calendar.DateOf(d2)
	switch part {
	case "year":
		return datum.IntOf(datum.BigInt, y2-y1), nil
	case "month":
		return datum.IntOf(datum.BigInt, (y2-y1)*12+int64(m2-m1)), nil
	case "quarter":
		return datum.IntOf(datum.BigInt, (y2*12+int64(m2-1))/3-(y1*12+int64(m1-1))/3), nil
	case "decade":
		return datum.IntOf(datum.BigInt, y2/10-y1/10), nil
	case "century":
		return datum.IntOf(datum.BigInt, y2/100-y1/100), nil
	case "millennium":
		return datum.IntOf(datum.BigInt, y2/1000-y1/1000), nil
	case "week":
		return datum.IntOf(datum.BigInt, (d2-d1)/7), nil
	case "day", "dow", "isodow", "doy":
		return datum.IntOf(datum.BigInt, d2-d1), nil
	}
	return clockBoundaries(part, a, b, d1, d2)
}

// clockBoundaries counts boundaries of a part of the time of day. It computes in seconds if it can,
// because the microseconds of a distant date are out of range.
func clockBoundaries(part calendar.Part, a, b datum.Value, d1, d2 int64) (datum.Value, error) {
	unit := part.Micros()
	if a.Kind() == datum.Date && unit >= calendar.MicrosPerSecond {
		unit /= calendar.MicrosPerSecond
		return datum.IntOf(datum.BigInt, d2*86400/unit-d1*86400/unit), nil
	}
	perDay := calendar.MicrosPerDay / unit
	t1, ok1 := numeric.Mul(d1, perDay)
	t2, ok2 := numeric.Mul(d2, perDay)
	if a.Kind() != datum.Date {
		t1, ok1 = numeric.FloorDiv(a.RawInt(), unit), true
		t2, ok2 = numeric.FloorDiv(b.RawInt(), unit), true
	}
	r, ok := numeric.Sub(t2, t1)
	if !ok || !ok1 || !ok2 {
		return datum.Value{}, problem.New(problem.OutOfRange, "the difference of %s and %s is out of range", b, a)
	}
	return datum.IntOf(datum.BigInt, r), nil
}

func lastDay(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	x, err := timeArgument(c, name, xs[0], datum.Date, datum.Timestamp, datum.TimestampTZ)
	if err != nil {
		return operand.Operand{}, err
	}
	if null, ok := nullArgument(datum.TypeOfKind(datum.Date), x); ok {
		return null, nil
	}
	return operand.Strict1(x, datum.TypeOfKind(datum.Date), func(v datum.Value) (datum.Value, error) {
		days, _, finite := dayAndClock(v)
		if !finite {
			return datum.Value{}, nil
		}
		year, month, _ := calendar.DateOf(days)
		last := calendar.DaysOf(year, month, calendar.DaysInMonth(year, month))
		if last >= calendar.MaxDate {
			return datum.Value{}, problem.New(problem.OutOfRange, "last_day(%s) is out of range", v)
		}
		return datum.IntOf(datum.Date, last), nil
	}), nil
}
