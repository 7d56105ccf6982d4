package expr

import (
	"math"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

// intervalCall binds interval('1 day'), to which the SQL text INTERVAL '1 day' is translated. The
// format of the text is DuckDB's.
func (c *compiler) intervalCall(_ string, xs []operand) (operand, error) {
	if len(xs) != 1 || xs[0].static().lit != stringLit {
		return operand{}, problem.New(problem.Unsupported, "an interval must be a constant")
	}
	x, err := c.castTo(xs[0], typeOf(Interval))
	x.literal = false
	return x, err
}

// parseInterval reads a text as CAST(s AS INTERVAL) does: numbers with units, then h:mm:ss or "ago"
// if given. A number alone is seconds.
func parseInterval(s string) (Value, bool) {
	var p intervalParser
	found := false
	for {
		s = strings.TrimLeft(s, " \t\n")
		switch {
		case s == "":
			return IntervalOf(p.months, p.days, p.us), found
		case s[0] == 'a' || s[0] == 'A':
			if !equalFold(strings.TrimRight(s, " \t\n"), "ago") || p.months == math.MinInt32 || p.days == math.MinInt32 {
				return Value{}, false
			}
			return IntervalOf(-p.months, -p.days, -p.us), found
		case isDigit(s[0]) || s[0] == '-':
		default:
			return Value{}, false
		}
		rest, done, ok := p.item(s, found)
		if !ok || done {
			return IntervalOf(p.months, p.days, p.us), ok
		}
		s, found = rest, true
	}
}

type intervalParser struct {
	months, days int32
	us           int64
}

// item reads one number with its unit, or the last part of an interval: a time, or a number alone.
func (p *intervalParser) item(s string, found bool) (rest string, done, ok bool) {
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
	number, ok := parseInteger(body[:digits], BigInt)
	if digits == 0 || !ok {
		return "", false, false
	}
	fraction, rest := unitFraction(body[digits:])
	if negative {
		number, fraction = -number, -fraction
	}
	rest = strings.TrimLeft(rest, " \t\n")
	letters := 0
	for letters < len(rest) && lowerASCII(rest[letters]) >= 'a' && lowerASCII(rest[letters]) <= 'z' {
		letters++
	}
	if letters == 0 && !found {
		return "", true, strings.Trim(rest, " \t\n") == "" && p.addMicros(number, microsPerSecond, fraction)
	}
	unit, ok := parseDatePart(rest[:letters])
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
func (p *intervalParser) add(unit datePart, number int64, fraction float64) bool {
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
		months, part := math.Modf(fraction * 3)
		return p.addMonths(number, 3, 0) && p.addMonths(int64(months), 1, 0) && p.addDays(0, 30, part)
	case "month":
		days, part := math.Modf(fraction * 30)
		return p.addMonths(number, 1, 0) && p.addDays(int64(days), 1, 0) && p.addMicros(0, microsPerDay, part)
	case "week":
		days, part := math.Modf(fraction * 7)
		return p.addDays(number, 7, 0) && p.addDays(int64(days), 1, 0) && p.addMicros(0, microsPerDay, part)
	case "day":
		return p.addDays(number, 1, 0) && p.addMicros(0, microsPerDay, fraction)
	case "hour":
		return p.addMicros(number, microsPerHour, fraction)
	case "minute":
		return p.addMicros(number, microsPerMinute, fraction)
	case "second":
		return p.addMicros(number, microsPerSecond, fraction)
	case "millisecond":
		return p.addMicros(number, 1000, fraction)
	case "microsecond":
		return p.addMicros(number, 1, 0)
	}
	return false
}

func (p *intervalParser) addMonths(number, factor int64, fraction float64) bool {
	return addPart(&p.months, number, factor, fraction)
}

func (p *intervalParser) addDays(number, factor int64, fraction float64) bool {
	return addPart(&p.days, number, factor, fraction)
}

func addPart(part *int32, number, factor int64, fraction float64) bool {
	n, ok := mulInt64(number, factor)
	n += int64(*part) + roundedPart(factor, fraction)
	*part = int32(n)
	return ok && n >= math.MinInt32 && n <= math.MaxInt32
}

func (p *intervalParser) addMicros(number, factor int64, fraction float64) bool {
	n, ok1 := mulInt64(number, factor)
	us, ok2 := addInt64(p.us, n)
	us, ok3 := addInt64(us, roundedPart(factor, fraction))
	p.us = us
	return ok1 && ok2 && ok3
}

func roundedPart(factor int64, fraction float64) int64 {
	return int64(math.Round(fraction * float64(factor)))
}

// intervalArithmetic adds an interval to a date or time, or subtracts it.
func (c *compiler) intervalArithmetic(op string, a, b operand, s signature) (operand, error) {
	if s.a == Interval {
		a, b, s = b, a, signature{s.b, s.a}
	}
	c.plainInterval(b)
	t := typeOf(s.a)
	if s.a == Date {
		t = typeOf(Timestamp)
	}
	if null, ok := nullArgument(t, a, b); ok {
		return null, nil
	}
	a, err := c.castTo(a, typeOf(s.a))
	if err != nil {
		return operand{}, err
	}
	if b, err = c.castTo(b, typeOf(Interval)); err != nil {
		return operand{}, err
	}
	fixedMonths, fixedDays, fixedMicros := b.val.IntervalParts()
	return strict2(a, b, t, func(x, y Value) (Value, error) {
		months, days, us := fixedMonths, fixedDays, fixedMicros
		if !b.constant {
			months, days, us = y.IntervalParts()
		}
		if op == "-" {
			months, days, us = -months, -days, -us
		}
		if x.kind == Time {
			return IntOf(Time, modulo(x.Int()+us%microsPerDay, microsPerDay)), nil
		}
		r, ok := addInterval(x, months, days, us)
		if !ok {
			return Value{}, problem.New(problem.OutOfRange, "%s %s an interval is out of the range of %s", x, op, t)
		}
		return IntOf(t.Kind, r), nil
	}), nil
}

// plainInterval notes a use of an interval that needs no rich types, if x is a constant.
func (c *compiler) plainInterval(x operand) {
	if x.constant && x.typ.Kind == Interval {
		c.marks.rich--
	}
}

func modulo(a, b int64) int64 { return a - floorDiv(a, b)*b }

// addInterval adds the months, then the days, then the time. If the month has no such day, the
// result of the first step is the last day of the month. If a part is negative, a TIMESTAMPTZ gets
// the time first, as in DuckDB.
func addInterval(v Value, months, days int32, us int64) (int64, bool) {
	i, ok := v.Int(), true
	if v.kind == Date {
		i, ok = timestampOfDate(i)
	}
	if !ok || !finiteTimestamp(i) {
		return i, ok
	}
	timeFirst := v.kind == TimestampTZ && (months < 0 || days < 0 || us < 0)
	if timeFirst {
		if i, ok = addInt64(i, us); !ok {
			return 0, false
		}
	}
	day, clock := splitTimestamp(i)
	if months != 0 {
		year, month, dom := dateOf(day)
		m := year*12 + int64(month-1) + int64(months)
		year, month = floorDiv(m, 12), int(modulo(m, 12))+1
		if dom = min(dom, daysInMonth(year, month)); !validDate(year, month, dom) {
			return 0, false
		}
		day = daysOf(year, month, dom)
	}
	r, ok := timestampOf(day+int64(days), clock)
	if !ok || timeFirst {
		return r, ok
	}
	r, ok = addInt64(r, us)
	return r, ok && finiteTimestamp(r)
}
