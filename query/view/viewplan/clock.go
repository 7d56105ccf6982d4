package viewplan

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// sampleTime is a time in 2030, at which time zones have their latest rules.
const sampleTime = 22_000 * microsPerDay

func refuseClock() {
	refuse("the current time can only be shifted by a constant interval, truncated, or converted to a time zone")
}

// clockOf translates a function of the current time. It compares the two throughout a year, which
// excludes irregular truncations, such as to hours in a zone whose offset changes by 30 minutes.
func clockOf(f expr.Node) *flowplan.Clock {
	c := &flowplan.Clock{Steps: stepsOf(f)}
	check(c.Load())
	const step, steps = 4*microsPerDay + 1_234_567_891, 100
	for i := range int64(steps) {
		if t := sampleTime + i*step; c.At(t) != timeAt(f, t) {
			refuseClock()
		}
	}
	return c
}

func timeAt(f expr.Node, now int64) int64 {
	return valueAt(expr.Cast{X: f, Type: timestampTZ}, now).Int()
}

// tryStepsOf is stepsOf without a refusal.
func tryStepsOf(f expr.Node) (steps []flowplan.ClockStep, ok bool) {
	defer func() {
		switch cause := recover().(type) {
		case nil, refusal:
		default:
			panic(cause)
		}
	}()
	return stepsOf(f), true
}

// stepsOf returns the operations that f applies to the current time, the innermost first.
func stepsOf(f expr.Node) (steps []flowplan.ClockStep) {
	v := valueAt(f, sampleTime)
	if !isInstant(datum.TypeOf(v)) || max(v.Int(), -v.Int()) > 100*sampleTime { // a step could overflow
		refuseClock()
	}
	cast, isCast := f.(expr.Cast)
	c, _ := f.(expr.Call)
	switch sum, _ := f.(expr.Binary); {
	case isClock(f):
	case isCast:
		steps = stepsOf(cast.X)
	case sum.Op == "+" || sum.Op == "-":
		steps = stepsOfSum(sum)
	default:
		steps = stepsOfCall(c)
	}
	if v.Kind() == datum.Date {
		steps = append(steps, flowplan.ClockStep{Op: flowplan.Truncate, Micros: microsPerDay})
	}
	return steps
}

func stepsOfSum(sum expr.Binary) []flowplan.ClockStep {
	if sum.Op == "+" && usesClock(sum.R) {
		sum.L, sum.R = sum.R, sum.L
	}
	if constantOf(sum.R).Kind().IsInteger() {
		sum.R = binary(one(text("day")), "*", sum.R)
	}
	months, days, micros := partsOf(sum.R)
	if sum.Op == "-" {
		months, days, micros = -months, -days, -micros
	}
	date, clock := slices.Concat(shiftBy(months, 0), shiftBy(0, days)), shiftBy(0, micros)
	if min(months, days, micros) < 0 && valueAt(sum.L, sampleTime).Kind() == datum.TimestampTZ { // as builtin.AddInterval does
		return slices.Concat(stepsOf(sum.L), clock, date)
	}
	return slices.Concat(stepsOf(sum.L), date, clock)
}

func stepsOfCall(c expr.Call) []flowplan.ClockStep {
	name, zoned := strings.CutSuffix(c.Name, "_in_zone")
	args, zone := c.Args, ""
	if zoned {
		args, zone = args[1:], constantOf(args[0]).Str()
	}
	switch {
	case name == "pg_add_interval":
		months, days, micros := partsOf(args[1])
		return slices.Concat(stepsOf(args[0]), inZone(zone, shiftBy(months, 0)...), inZone(zone, shiftBy(0, days)...), shiftBy(0, micros))
	case name == "pg_date_trunc":
		if step := truncateTo(one(args[1]), call(name, args...)); step.Micros%microsPerDay == 0 {
			return append(stepsOf(args[0]), inZone(zone, step)...)
		}
		return append(stepsOf(args[0]), truncateTo(one(args[1]), c)) // it keeps the offset
	case name == "date_trunc":
		return append(stepsOf(args[1]), truncateTo(one(args[0]), c))
	case name == "pg_date_bin" && !usesClock(args[2]), name == "time_bucket" && len(args) == 2:
		return append(stepsOf(args[1]), truncateTo(args[0], c))
	case name == "pg_to_local", name == "pg_from_local":
		return append(stepsOf(args[0]), conversion(c, args[1]))
	case name == "timezone" && len(args) == 2:
		return append(stepsOf(args[1]), conversion(c, args[0]))
	}
	refuseClock()
	return nil
}

func shiftBy(months, micros int64) []flowplan.ClockStep {
	if months == 0 && micros == 0 {
		return nil
	}
	return []flowplan.ClockStep{{Op: flowplan.Shift, Months: months, Micros: micros}}
}

// truncateTo returns the last step of f, whose results are width apart.
func truncateTo(width, f expr.Node) flowplan.ClockStep {
	months, days, micros := partsOf(width)
	return flowplan.ClockStep{Op: flowplan.Truncate, Months: months, Micros: days + micros, Origin: timeAt(f, sampleTime)}
}

// conversion returns the step of AT TIME ZONE.
func conversion(c expr.Call, zone expr.Node) flowplan.ClockStep {
	s := flowplan.ClockStep{Op: flowplan.ToLocal, Zone: constantOf(zone).Str(), Postgres: c.Name != "timezone"}
	if valueAt(c, sampleTime).Kind() == datum.TimestampTZ {
		s.Op = flowplan.FromLocal
	}
	return s
}

// inZone applies steps to the local time of a session. An empty zone is UTC.
func inZone(zone string, steps ...flowplan.ClockStep) []flowplan.ClockStep {
	if zone == "" || len(steps) == 0 {
		return steps
	}
	ends := []flowplan.ClockStep{{Op: flowplan.ToLocal, Zone: zone, Postgres: true}, {Op: flowplan.FromLocal, Zone: zone, Postgres: true}}
	return slices.Insert(ends, 1, steps...)
}

// partsOf returns the fields of a constant interval, with the days in microseconds.
func partsOf(interval expr.Node) (months, days, micros int64) {
	const maxDays = 3000 * 366
	m, d, micros := constantOf(expr.Cast{X: interval, Type: intervalType}).IntervalParts()
	months, days = int64(m), int64(d)
	if slices.ContainsFunc([]int64{months * 30, days, micros / microsPerDay}, func(n int64) bool { return max(n, -n) > maxDays }) {
		refuse("it combines the current time with an interval of more than 3,000 years")
	}
	return months, days * microsPerDay, micros
}

func constantOf(n expr.Node) datum.Value {
	if usesClock(n) {
		refuseClock()
	}
	return valueAt(n, 0)
}
