package builtin

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
)

// intervalCall binds interval('1 day'), to which the SQL text INTERVAL '1 day' is translated. The
// format of the text is DuckDB's.
func intervalCall(c *operand.Builder, _ string, xs []operand.Operand) (operand.Operand, error) {
	if len(xs) != 1 || xs[0].Static().Literal != typing.StringLiteral {
		return operand.Operand{}, problem.New(problem.Unsupported, "an interval must be a constant")
	}
	x, err := c.CastTo(xs[0], datum.TypeOfKind(datum.Interval))
	x.Literal = false
	return x, err
}

// intervalArithmetic adds an interval to a date or time, or subtracts it.
func intervalArithmetic(c *operand.Builder, op string, a, b operand.Operand, s typing.Signature) (operand.Operand, error) {
	if s.A == datum.Interval {
		a, b, s = b, a, typing.Signature{A: s.B, B: s.A}
	}
	plainInterval(c, b)
	t := datum.TypeOfKind(s.A)
	if s.A == datum.Date {
		t = datum.TypeOfKind(datum.Timestamp)
	}
	if null, ok := nullArgument(t, a, b); ok {
		return null, nil
	}
	a, b, err := castPair(c, a, b, datum.TypeOfKind(s.A), datum.TypeOfKind(datum.Interval))
	if err != nil {
		return operand.Operand{}, err
	}
	fixedMonths, fixedDays, fixedMicros := b.Value.IntervalParts()
	return operand.Strict2(a, b, t, func(x, y datum.Value) (datum.Value, error) {
		months, days, us := fixedMonths, fixedDays, fixedMicros
		if !b.Constant {
			months, days, us = y.IntervalParts()
		}
		if op == "-" {
			months, days, us = -months, -days, -us
		}
		if x.Kind() == datum.Time {
			return datum.IntOf(datum.Time, numeric.Modulo(x.Int()+us%calendar.MicrosPerDay, calendar.MicrosPerDay)), nil
		}
		r, ok := AddInterval(x, months, days, us)
		if !ok {
			return datum.Value{}, problem.New(problem.OutOfRange, "%s %s an interval is out of the range of %s", x, op, t)
		}
		return datum.IntOf(t.Kind, r), nil
	}), nil
}

// plainInterval notes a use of an interval that needs no rich types, if x is a constant.
func plainInterval(c *operand.Builder, x operand.Operand) {
	if x.Constant && x.Type.Kind == datum.Interval {
		c.Marks.Rich--
	}
}

// AddInterval adds the months, then the days, then the time. If the month has no such day, the
// result of the first step is the last day of the month. If a part is negative, a TIMESTAMPTZ gets
// the time first, as in DuckDB.
func AddInterval(v datum.Value, months, days int32, us int64) (int64, bool) {
	i, ok := v.Int(), true
	if v.Kind() == datum.Date {
		i, ok = calendar.TimestampOfDate(i)
	}
	if !ok || !calendar.FiniteTimestamp(i) {
		return i, ok
	}
	timeFirst := v.Kind() == datum.TimestampTZ && (months < 0 || days < 0 || us < 0)
	if timeFirst {
		if i, ok = numeric.Add(i, us); !ok {
			return 0, false
		}
	}
	day, clock := calendar.SplitTimestamp(i)
	if months != 0 {
		year, month, dom := calendar.DateOf(day)
		m := year*12 + int64(month-1) + int64(months)
		year, month = numeric.FloorDiv(m, 12), int(numeric.Modulo(m, 12))+1
		if dom = min(dom, calendar.DaysInMonth(year, month)); !calendar.ValidDate(year, month, dom) {
			return 0, false
		}
		day = calendar.DaysOf(year, month, dom)
	}
	r, ok := calendar.TimestampOf(day+int64(days), clock)
	if !ok || timeFirst {
		return r, ok
	}
	r, ok = numeric.Add(r, us)
	return r, ok && calendar.FiniteTimestamp(r)
}

// intervalOperation returns the overload of an operator whose result is an INTERVAL, or nil.
func intervalOperation(op string, s typing.Signature) func(a, b datum.Value) (datum.Value, error) {
	switch s {
	case typing.Signature{A: datum.Interval, B: datum.Interval}:
		if op == "-" {
			return func(a, b datum.Value) (datum.Value, error) { return datum.CombineIntervals(a, b, -1) }
		}
		return func(a, b datum.Value) (datum.Value, error) { return datum.CombineIntervals(a, b, 1) }
	case typing.Signature{A: datum.Interval, B: datum.BigInt}:
		return func(a, b datum.Value) (datum.Value, error) { return datum.CombineIntervals(datum.Value{}, a, b.Int()) }
	case typing.Signature{A: datum.BigInt, B: datum.Interval}:
		return func(a, b datum.Value) (datum.Value, error) { return datum.CombineIntervals(datum.Value{}, b, a.Int()) }
	case typing.Signature{A: datum.Timestamp, B: datum.Timestamp}, typing.Signature{A: datum.TimestampTZ, B: datum.TimestampTZ}:
		return func(a, b datum.Value) (datum.Value, error) {
			us, ok := numeric.Sub(a.Int(), b.Int())
			if !ok || !calendar.FiniteTimestamp(a.Int()) || !calendar.FiniteTimestamp(b.Int()) {
				return datum.Value{}, overflow(op, a, b, datum.TypeOfKind(datum.Interval))
			}
			return datum.IntervalOf(0, int32(us/calendar.MicrosPerDay), us%calendar.MicrosPerDay), nil
		}
	}
	return nil
}
