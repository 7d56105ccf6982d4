package expr

import "kalamlog.dev/kalam/internal/problem"

// timeFunctions returns the functions for dates and times. The time zone is UTC.
func timeFunctions() []function {
	return append([]function{
		{
			call: "date_part(part, time)", aliases: "datepart", grammar: "extract", about: "the named part of a date or time; equivalent to `extract(part FROM time)`", gives: "BIGINT, or DOUBLE for `epoch`",
			example: "date_part('year', DATE '2026-01-31')", bind: exactly(2, (*compiler).namedPart),
		},
		{
			call: "date_trunc(part, time)", aliases: "datetrunc", about: "the time truncated to the precision that `part` names", gives: "TIMESTAMP or TIMESTAMPTZ",
			example: "date_trunc('month', DATE '2026-01-31')", bind: exactly(2, (*compiler).dateTrunc),
		},
		{
			call: "date_diff(part, from, to)", aliases: "datediff", about: "the number of `part` boundaries between two times",
			example: "date_diff('day', DATE '2026-01-31', DATE '2026-02-02')", bind: exactly(3, (*compiler).dateDiff),
		},
		{
			call: "epoch_ms(value)", about: "a time converted to milliseconds since 1970, or milliseconds since 1970 converted to a time", gives: "BIGINT, or TIMESTAMP for a number",
			example: "epoch_ms(TIMESTAMP '2026-01-31 12:00')", bind: exactly(1, (*compiler).epochUnits),
		},
		{
			call: "epoch_us(time)", about: "the number of microseconds since 1970",
			example: "epoch_us(TIMESTAMP '2026-01-31 12:00')", bind: exactly(1, (*compiler).epochUnits),
		},
		{
			call: "last_day(time)", about: "the last day of the month",
			example: "last_day(DATE '2026-02-01')", bind: exactly(1, (*compiler).lastDay),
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
		if part, _ := parseDatePart(p.name); part.clock() {
			time = "TIME '12:30:15.25'"
		}
		out = append(out, function{
			call: p.name + "(time)", aliases: p.aliases, about: p.about, example: p.name + "(" + time + ")", bind: exactly(1, (*compiler).oneTime),
		})
	}
	return out
}

func (c *compiler) namedPart(name string, xs []operand) (operand, error) {
	part, err := constantPart(name, xs[0])
	if err != nil {
		return operand{}, err
	}
	return c.datePart(name, part, xs[1], Time)
}

func constantPart(name string, x operand) (datePart, error) {
	if !x.constant || x.typ.Kind != Text || x.val.kind == Null {
		return "", problem.New(problem.Unsupported, "%s needs the name of a part as a constant", name)
	}
	part, ok := parseDatePart(x.val.str)
	if !ok {
		return "", problem.New(problem.InvalidValue, "%q is not a part of a date or time", shorten(x.val.str)).
			WithHint("parts are year, quarter, month, week, day, dow, isodow, doy, hour, minute, second, epoch and others")
	}
	return part, nil
}

// timeArgument chooses the overload for a date or time and casts x to it.
func (c *compiler) timeArgument(name string, x operand, kinds ...Kind) (operand, error) {
	k, ok := unaryKind(x, kinds)
	if !ok {
		return operand{}, wrongArguments(name, []operand{x})
	}
	if k == Interval || k == timeTZ {
		return operand{}, selectOnlyError(name + " of " + x.typ.String())
	}
	return c.castTo(x, typeOf(k))
}

// oneTime binds a function that has the name of the part that it returns.
func (c *compiler) oneTime(name string, xs []operand) (operand, error) {
	part, _ := parseDatePart(name)
	if part.clock() || part == "epoch" {
		return c.datePart(name, part, xs[0], Time)
	}
	return c.datePart(name, part, xs[0])
}

// datePart extracts a part of a DATE or TIMESTAMP, or of the other kinds that the function accepts.
func (c *compiler) datePart(name string, part datePart, x operand, other ...Kind) (operand, error) {
	t := typeOf(BigInt)
	if part == "epoch" {
		t = typeOf(Double)
	}
	if part == "epoch" && x.typ.Kind == Interval {
		return strict1(x, t, intervalSeconds), nil
	}
	kinds := []Kind{Date, Timestamp, TimestampTZ, Interval}
	if len(other) > 0 {
		kinds = append(append(kinds, other...), timeTZ)
	}
	x, err := c.timeArgument(name, x, kinds...)
	if err != nil {
		return operand{}, err
	}
	if null, ok := nullArgument(t, x); ok {
		return null, nil
	}
	if x.typ.Kind == Time && !part.clock() && part != "epoch" {
		return operand{}, problem.New(problem.Unsupported, "a TIME has no %s", part)
	}
	if part == "epoch" {
		return strict1(x, t, epochSeconds), nil
	}
	zoned := x.typ.Kind == TimestampTZ
	if zoned && (part == "isoyear" || part == "yearweek") {
		return operand{}, problem.New(problem.Unsupported, "%s of TIMESTAMPTZ is not supported", part).
			WithHint("cast it to TIMESTAMP")
	}
	return strict1(x, t, func(v Value) (Value, error) {
		days, us, finite := dayAndClock(v)
		switch {
		case !finite:
			return Value{}, nil
		case part.clock():
			return IntOf(BigInt, part.ofClock(us)), nil
		case part.iso() && !isoWeekExists(days):
			return Value{}, problem.New(problem.OutOfRange, "the %s of %s is out of range", part, v)
		}
		return IntOf(BigInt, part.ofDate(days, zoned)), nil
	}), nil
}

// dayAndClock splits a date or time into the day and the time of day.
func dayAndClock(v Value) (days, us int64, finite bool) {
	i := v.Int()
	if v.kind == Date {
		return i, 0, finiteDate(i)
	}
	if v.kind == Time {
		return 0, i, true
	}
	days, us = splitTimestamp(i)
	return days, us, finiteTimestamp(i)
}

// epochSeconds returns the seconds since 1970. Like DuckDB it computes them from milliseconds for
// TIMESTAMPTZ, which rounds differently.
func epochSeconds(v Value) (Value, error) {
	i := v.Int()
	switch {
	case v.kind == Date && !finiteDate(i):
		return Value{}, nil
	case v.kind == Date:
		return FloatOf(Double, float64(i*86400)), nil
	case v.kind == Time:
		return FloatOf(Double, float64(i)/microsPerSecond), nil
	case !finiteTimestamp(i):
		return Value{}, nil
	}
	if v.kind == TimestampTZ {
		ms := floorDiv(i, 1000)
		seconds := float64(ms) / 1000
		return FloatOf(Double, seconds+float64(float64(i-ms*1000)/microsPerSecond)), nil
	}
	return FloatOf(Double, float64(i)/microsPerSecond), nil
}

// epochUnits binds epoch_ms and epoch_us.
func (c *compiler) epochUnits(name string, xs []operand) (operand, error) {
	kinds := []Kind{Date, Time, Timestamp, TimestampTZ, Interval, timeTZ}
	unit := int64(1)
	if name == "epoch_ms" {
		kinds, unit = append(kinds, BigInt), 1000
	}
	x, err := c.timeArgument(name, xs[0], kinds...)
	if err != nil {
		return operand{}, err
	}
	t := typeOf(BigInt)
	if x.typ.Kind == BigInt {
		t = typeOf(Timestamp)
	}
	if null, ok := nullArgument(t, x); ok {
		return null, nil
	}
	if x.typ.Kind == BigInt {
		return strict1(x, t, timestampOfMillis), nil
	}
	return strict1(x, typeOf(BigInt), func(v Value) (Value, error) {
		i := v.Int()
		_, _, finite := dayAndClock(v)
		switch {
		case !finite:
			return Value{}, nil
		case v.kind == Time:
			return IntOf(BigInt, i/unit), nil
		case v.kind != Date:
			return IntOf(BigInt, roundedQuotient(i, unit)), nil
		}
		r, ok := mulInt64(i, microsPerDay/unit)
		if !ok {
			return Value{}, problem.New(problem.OutOfRange, "%s of %s is out of the range of BIGINT", name, v)
		}
		return IntOf(BigInt, r), nil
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

func timestampOfMillis(v Value) (Value, error) {
	us, ok := mulInt64(v.Int(), 1000)
	if !ok {
		return Value{}, problem.New(problem.OutOfRange, "%s milliseconds are out of the range of TIMESTAMP", v)
	}
	return IntOf(Timestamp, us), nil
}

func (c *compiler) dateTrunc(name string, xs []operand) (operand, error) {
	part, err := constantPart(name, xs[0])
	if err != nil {
		return operand{}, err
	}
	if part == "era" {
		return operand{}, selectOnlyError(name + " to an era")
	}
	x, err := c.timeArgument(name, xs[1], Date, Interval, Timestamp, TimestampTZ)
	if err != nil {
		return operand{}, err
	}
	t := x.typ
	if t.Kind == Date {
		t = typeOf(Timestamp)
	}
	if null, ok := nullArgument(t, x); ok {
		return null, nil
	}
	zoned := t.Kind == TimestampTZ
	return strict1(x, t, func(v Value) (Value, error) {
		days, us, finite := dayAndClock(v)
		if !finite {
			return cast(v, x.typ, t)
		}
		days, err := part.truncateDate(days, zoned)
		if err != nil {
			return Value{}, err
		}
		r, ok := timestampOf(days, part.truncateClock(us))
		if !ok {
			return Value{}, problem.New(problem.OutOfRange, "%s of %s is out of the range of TIMESTAMP", name, v)
		}
		return IntOf(t.Kind, r), nil
	}), nil
}

// dateDiff binds date_diff, which counts the boundaries of a part, such as the beginnings of
// months, between two dates or timestamps.
func (c *compiler) dateDiff(name string, xs []operand) (operand, error) {
	part, err := constantPart(name, xs[0])
	if err != nil {
		return operand{}, err
	}
	kinds := []signature{{Date, Date}, {Time, Time}, {Timestamp, Timestamp}, {TimestampTZ, TimestampTZ}}
	s, ok := chooseOverload(xs[1].static(), xs[2].static(), kinds)
	switch {
	case !ok:
		return operand{}, wrongArguments(name, xs)
	case s.a == Time, s.a == TimestampTZ, part == "epoch", part == "era", part == "isoyear", part == "yearweek":
		return operand{}, selectOnlyError(name + " by " + string(part) + " of " + s.a.String())
	}
	if null, ok := nullArgument(typeOf(BigInt), xs...); ok {
		return null, nil
	}
	args := xs[1:]
	if err := c.castAll(args, typeOf(s.a)); err != nil {
		return operand{}, err
	}
	return strict2(args[0], args[1], typeOf(BigInt), func(a, b Value) (Value, error) { return boundaries(part, a, b) }), nil
}

func boundaries(part datePart, a, b Value) (Value, error) {
	d1, _, ok1 := dayAndClock(a)
	d2, _, ok2 := dayAndClock(b)
	if !ok1 || !ok2 {
		return Value{}, nil
	}
	y1, m1, _ := dateOf(d1)
	y2, m2, _ := dateOf(d2)
	switch part {
	case "year":
		return IntOf(BigInt, y2-y1), nil
	case "month":
		return IntOf(BigInt, (y2-y1)*12+int64(m2-m1)), nil
	case "quarter":
		return IntOf(BigInt, (y2*12+int64(m2-1))/3-(y1*12+int64(m1-1))/3), nil
	case "decade":
		return IntOf(BigInt, y2/10-y1/10), nil
	case "century":
		return IntOf(BigInt, y2/100-y1/100), nil
	case "millennium":
		return IntOf(BigInt, y2/1000-y1/1000), nil
	case "week":
		return IntOf(BigInt, (d2-d1)/7), nil
	case "day", "dow", "isodow", "doy":
		return IntOf(BigInt, d2-d1), nil
	}
	return clockBoundaries(part, a, b, d1, d2)
}

// clockBoundaries counts boundaries of a part of the time of day. It computes in seconds if it can,
// because the microseconds of a distant date are out of range.
func clockBoundaries(part datePart, a, b Value, d1, d2 int64) (Value, error) {
	unit := part.micros()
	if a.kind == Date && unit >= microsPerSecond {
		unit /= microsPerSecond
		return IntOf(BigInt, d2*86400/unit-d1*86400/unit), nil
	}
	perDay := microsPerDay / unit
	t1, ok1 := mulInt64(d1, perDay)
	t2, ok2 := mulInt64(d2, perDay)
	if a.kind != Date {
		t1, ok1 = floorDiv(int64(a.lo), unit), true
		t2, ok2 = floorDiv(int64(b.lo), unit), true
	}
	r, ok := subInt64(t2, t1)
	if !ok || !ok1 || !ok2 {
		return Value{}, problem.New(problem.OutOfRange, "the difference of %s and %s is out of range", b, a)
	}
	return IntOf(BigInt, r), nil
}

func (c *compiler) lastDay(name string, xs []operand) (operand, error) {
	x, err := c.timeArgument(name, xs[0], Date, Timestamp, TimestampTZ)
	if err != nil {
		return operand{}, err
	}
	if null, ok := nullArgument(typeOf(Date), x); ok {
		return null, nil
	}
	return strict1(x, typeOf(Date), func(v Value) (Value, error) {
		days, _, finite := dayAndClock(v)
		if !finite {
			return Value{}, nil
		}
		year, month, _ := dateOf(days)
		last := daysOf(year, month, daysInMonth(year, month))
		if last >= maxDate {
			return Value{}, problem.New(problem.OutOfRange, "last_day(%s) is out of range", v)
		}
		return IntOf(Date, last), nil
	}), nil
}
