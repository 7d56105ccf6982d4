package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// inequality is a comparison whose left operand combines a function of the current time with numbers or
// with values of the row. Solving it for that function gives a clockComparison.
type inequality struct {
	rewriter
	expr.Binary
	clock expr.Node // the only function of the current time in L
}

// solution returns r with the columns that it needs, and a clockComparison.
type solution func(r *relation) (*relation, expr.Binary)

// solutionOf returns nil unless n is an inequality that it can solve exactly. It leaves functions of the
// current date to a Tick.
func (rw rewriter) solutionOf(n expr.Node) solution {
	b, _ := n.(expr.Binary)
	if mirrored[b.Op] == "" || b.Op == "=" || usesClock(b.L) == usesClock(b.R) || rw.symbols.version == flowplan.FirstVersion {
		return nil
	}
	if usesClock(b.R) {
		b = expr.Binary{Op: mirrored[b.Op], L: b.R, R: b.L}
	}
	var clocks []expr.Node
	expr.Replace(b.L, func(n expr.Node) expr.Node {
		if symbolsIn(n) != nil || !isClockComparison(binary(n, "<", expr.Literal{})) {
			return nil
		}
		clocks = append(clocks, n)
		return n
	})
	if len(clocks) != 1 {
		return nil
	}
	if steps, _ := tryStepsOf(clocks[0]); slices.ContainsFunc(steps, isDaily) {
		return nil
	}
	q := inequality{rw, b, clocks[0]}
	switch c, _ := b.L.(expr.Call); {
	case c.Name == "pg_age" || c.Name == "pg_age_in_zone":
		return q.age(c)
	case q.typeOf(b.L).Kind.IsTimestamp():
		return q.shifted()
	case rw.symbols.deep:
		return q.bisected()
	}
	return nil
}

// at returns n with the time t in place of the clock.
func (q inequality) at(n, t expr.Node) expr.Node {
	t = q.symbols.cast(t, datum.TypeOf(valueAt(q.clock, sampleTime)))
	return expr.Replace(n, func(n expr.Node) expr.Node {
		if same(n, q.clock) {
			return t
		}
		return nil
	})
}

func (q inequality) typeOf(n expr.Node) datum.Type {
	return q.symbols.typeOf(q.at(n, instant(sampleTime)))
}

// shifted solves clock - ttl < x, with any number of intervals. Only the first can have months.
func (q inequality) shifted() solution {
	var first expr.Node
	var has intervalFields
	for n := q.L; !same(n, q.clock); {
		c, _ := n.(expr.Call)
		zoned, sum := c.Name == "pg_add_interval_in_zone", asSum(n)
		if zoned {
			sum = expr.Binary{Op: "+", L: c.Args[1], R: c.Args[2]}
		}
		if sum.Op == "+" && usesClock(sum.R) {
			sum.L, sum.R = sum.R, sum.L
		}
		if sum.Op != "+" && sum.Op != "-" || usesClock(sum.R) || has&hasMonths != 0 {
			return nil
		}
		if has = fieldsOf(sum.R); zoned && has&^hasTime != 0 { // the length of a day depends on the date
			return nil
		}
		first, n = n, sum.L
	}
	_, plain := first.(expr.Binary)
	switch {
	case has&hasMonths == 0:
		return q.linear(false, nil)
	case !plain || has&hasTime == 0 || q.typeOf(q.clock).Kind != datum.TimestampTZ:
		return q.linear(true, nil)
	}
	// builtin.AddInterval can add the time first, so the length of the months changes when the sum passes
	// midnight.
	return q.linear(true, func(day expr.Node) expr.Node {
		return binary(binary(day, "+", duration(microsPerDay)), "-", timeOfDay(q.at(first, day)))
	})
}

// age solves age(clock, ts) < constant. In such a comparison, a month has 30 days.
func (q inequality) age(c expr.Call) solution {
	if symbolsIn(q.R) != nil || constantOf(q.R).IsNull() {
		return nil
	}
	months, days, micros := partsOf(q.R)
	length, now, ts := months*30*microsPerDay+days+micros, c.Args[len(c.Args)-2], c.Args[len(c.Args)-1]
	if usesClock(ts) {
		now, ts, length, q.Op = ts, now, -length, mirrored[q.Op]
	}
	if !same(now, q.clock) {
		return nil
	}
	if c.Name == "pg_age_in_zone" {
		if max(length, -length) < 3*microsPerDay { // a repeated hour can give an age of over two days
			return nil
		}
		q.clock, ts = call("pg_to_local", now, c.Args[0]), call("pg_to_local", ts, c.Args[0])
	}
	if max(length, -length) < 28*microsPerDay { // an age without months is the plain difference
		q.L, q.R = binary(q.clock, "-", duration(length)), ts
		return q.linear(false, nil)
	}
	ts = q.symbols.cast(ts, timestampTZ)
	q.L, q.R = call("pg_age", q.clock, ts), duration(length)
	return q.linear(true, func(day expr.Node) expr.Node { // a month is complete at the time of day of ts
		t := binary(day, "+", timeOfDay(ts))
		return ifElse(binary(ts, ">", t), binary(t, "+", duration(1)), t)
	})
}

// linear solves an inequality whose left operand has a constant offset from the clock. If daily is set,
// the offset can change at midnight, and also at the time that jump returns for a day. A row for which it
// does so gets one version for each part of the day.
func (q inequality) linear(daily bool, jump func(day expr.Node) expr.Node) solution {
	if daily && q.keys.queue { // each day would bring another job
		return nil
	}
	return func(r *relation) (*relation, expr.Binary) {
		keep := func(n expr.Node) expr.Node {
			var symbol string
			r, symbol = q.symbols.extend(r, n)
			return ref(symbol)
		}
		offset := func(t expr.Node) expr.Node { return binary(q.micros(keep(q.at(q.L, t))), "-", q.micros(t)) }
		start, x := instant(sampleTime), q.R
		if daily {
			r, start = q.ticking(r, call("date_trunc", text("day"), q.clock))
			start = q.symbols.cast(start, timestampTZ)
		}
		shift := keep(offset(start))
		if jump != nil {
			at := keep(jump(start))
			later := keep(offset(at))
			split := binary(binary(later, "<>", shift), "AND", binary(at, "<", binary(start, "+", duration(microsPerDay))))
			at = keep(ifElse(split, at, infinity))
			r = q.symbols.repeated(r, ifElse(call("isfinite", at), integer(2), integer(1)))
			second := binary(ref(r.Name), "=", integer(2))
			var from, until flowplan.Bound
			r, from = q.turningPoint(r, expr.Binary{Op: ">=", L: q.clock, R: ifElse(second, at, minusInfinity)})
			r, until = q.turningPoint(r, expr.Binary{Op: "<", L: q.clock, R: ifElse(second, infinity, at)})
			r, shift = during(r, from, until), ifElse(second, later, shift)
		}
		if q.typeOf(q.L).Kind != datum.Interval {
			x = q.symbols.cast(x, timestampTZ)
		}
		t := keep(binary(q.micros(keep(x)), "-", shift))
		return r, expr.Binary{Op: q.Op, L: q.clock, R: expr.Case{Whens: []expr.When{
			{Cond: binary(t, ">", integer(flowplan.Far)), Then: infinity},
			{Cond: binary(t, "<", integer(-flowplan.Far)), Then: minusInfinity},
		}, Else: instantOf(t)}}
	}
}

// micros converts a time or an interval to a number that cannot overflow.
func (q inequality) micros(n expr.Node) expr.Node {
	wide := func(n expr.Node) expr.Node {
		return expr.Cast{X: n, Type: datum.Type{Kind: datum.Decimal, Precision: 38}}
	}
	if q.symbols.typeOf(n).Kind != datum.Interval {
		return expr.Case{Whens: []expr.When{
			{Cond: binary(n, "=", infinity), Then: wide(text("100000000000000000000"))},
			{Cond: binary(n, "=", minusInfinity), Then: wide(text("-100000000000000000000"))},
		}, Else: wide(call("epoch_us", n))}
	}
	sum := call("year", n)
	for i, field := range []string{"month", "day", "hour", "minute"} {
		sum = binary(binary(sum, "*", integer([]int{12, 30, 24, 60}[i])), "+", call(field, n))
	}
	return binary(binary(wide(sum), "*", integer(60e6)), "+", call("microsecond", n))
}

// intervalFields is a set of the fields of an interval.
type intervalFields int

const (
	hasMonths intervalFields = 1 << iota
	hasDays
	hasTime
	hasAll = hasMonths | hasDays | hasTime
)

// fieldsOf returns the fields of an interval that can differ from zero.
func fieldsOf(n expr.Node) (has intervalFields) {
	c, _ := n.(expr.Call)
	switch b, _ := n.(expr.Binary); {
	case symbolsIn(n) == nil:
		if v := constantOf(n); v.Kind() == datum.Interval {
			months, days, micros := v.IntervalParts()
			for i, part := range []int64{int64(months), int64(days), micros} {
				if part != 0 {
					has |= 1 << i
				}
			}
			return has
		}
	case b.Op == "*": // by an integer, for which the result is hasAll
		return fieldsOf(b.L) & fieldsOf(b.R)
	case c.Name == "pg_interval_neg":
		return fieldsOf(c.Args[0])
	case c.Name == "pg_interval_mul": // fractions spill into the smaller fields
		has = fieldsOf(c.Args[0])
		return (has | has<<1 | has<<2) & hasAll
	case c.Name == "pg_make_interval":
		for i, field := range []intervalFields{hasMonths, hasMonths, hasDays, hasDays, hasTime, hasTime, hasTime} {
			if arg := c.Args[i]; symbolsIn(arg) != nil || !valueAt(binary(arg, "IS NOT DISTINCT FROM", integer(0)), 0).Bool() {
				has |= field
			}
		}
		return has
	case c.Name == "to_days":
		return hasDays
	}
	return hasAll
}

var (
	infinity      = expr.Cast{X: text("infinity"), Type: timestampTZ}
	minusInfinity = expr.Cast{X: text("-infinity"), Type: timestampTZ}
)

func instant(micros int64) expr.Node {
	return expr.Literal{Value: datum.IntOf(datum.TimestampTZ, micros)}
}

func instantOf(micros expr.Node) expr.Node {
	return binary(instant(0), "+", call("to_microseconds", expr.Cast{X: micros, Type: bigint}))
}

func duration(micros int64) expr.Node { return expr.Literal{Value: datum.IntervalOf(0, 0, micros)} }

func timeOfDay(t expr.Node) expr.Node { return binary(t, "-", call("date_trunc", text("day"), t)) }

func ifElse(condition, then, otherwise expr.Node) expr.Node {
	return expr.Case{Whens: []expr.When{{Cond: condition, Then: then}}, Else: otherwise}
}
