package pgeval

import (
	"math"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

func intervalFunctions() []builtin.Extension {
	mapping := func(name string, f func(span) span) builtin.Extension {
		return define(name+"(INTERVAL) INTERVAL", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) { return f(spanOf(v[0])).value() })
	}
	return []builtin.Extension{
		mapping("pg_interval_neg", func(s span) span { return span{-s.months, -s.days, -s.micros} }),
		mapping("pg_justify_hours", span.justifyHours),
		mapping("pg_justify_days", span.justifyDays),
		mapping("pg_justify_interval", func(s span) span {
			return span{0, s.months*daysPerMonth + s.days, s.micros}.justifyHours().justifyDays()
		}),
		define("pg_interval_add(INTERVAL, INTERVAL) INTERVAL", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) { return spanOf(v[0]).plus(spanOf(v[1])) }),
		define("pg_interval_mul(INTERVAL, DOUBLE) INTERVAL", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			return spanOf(v[0]).scaled(v[1].Float(), 1)
		}),
		define("pg_interval_div(INTERVAL, DOUBLE) INTERVAL", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			return spanOf(v[0]).scaled(1, v[1].Float())
		}),
		define("pg_make_interval(INTEGER, INTEGER, INTEGER, INTEGER, INTEGER, INTEGER, DOUBLE) INTERVAL", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			us, ok := roundMicros(v[6].Float() * microsPerSecond)
			if !ok {
				return datum.Value{}, errIntervalRange
			}
			clock := v[4].Int()*microsPerHour + v[5].Int()*microsPerMinute
			return span{12*v[0].Int() + v[1].Int(), 7*v[2].Int() + v[3].Int(), clock}.plus(span{micros: us})
		}),
		define("pg_zone_offset(INTERVAL) INTERVAL", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			s := spanOf(v[0])
			if s.months != 0 || s.days != 0 {
				return datum.Value{}, invalid("22023", "an interval time zone must not include months or days")
			}
			return span{micros: s.micros - s.micros%microsPerSecond}.value()
		}),
	}
}

// span is an interval whose fields may be out of range.
type span struct{ months, days, micros int64 }

// spanOf returns the fields of an INTERVAL or a TIME.
func spanOf(v datum.Value) span {
	if v.Kind() != datum.Interval {
		return span{micros: v.Int()}
	}
	months, days, micros := v.IntervalParts()
	return span{int64(months), int64(days), micros}
}

func (s span) value() (datum.Value, error) {
	if max(s.months, s.days) > math.MaxInt32 || min(s.months, s.days) < math.MinInt32 || s.micros == math.MinInt64 {
		return datum.Value{}, errIntervalRange
	}
	return datum.IntervalOf(int32(s.months), int32(s.days), s.micros), nil
}

func sumMicros(a, b int64) (int64, error) {
	return a + b, choose(a+b > a == (b > 0), nil, errIntervalRange)
}

func roundMicros(us float64) (_ int64, ok bool) {
	return int64(math.RoundToEven(us)), math.Abs(us) < math.MaxInt64
}

func (s span) plus(t span) (datum.Value, error) {
	us, err := sumMicros(s.micros, t.micros)
	if err != nil {
		return datum.Value{}, err
	}
	return span{s.months + t.months, s.days + t.days, us}.value()
}

// scaled carries fractions of months to days, and fractions of days to the time. The conversions to
// float64 prevent fused operations, whose results depend on the processor.
func (s span) scaled(factor, divisor float64) (datum.Value, error) {
	if divisor == 0 {
		return datum.Value{}, zeroDivisor()
	}
	scale := func(n int64) float64 { return float64(float64(n) * factor / divisor) }
	round := func(x float64) float64 { return math.RoundToEven(x*microsPerSecond) / microsPerSecond }
	months, monthFraction := math.Modf(scale(s.months))
	days, dayFraction := math.Modf(scale(s.days))
	carried := round(monthFraction * daysPerMonth)
	seconds := round((dayFraction + carried - math.Trunc(carried)) * secondsPerDay)
	days += math.Trunc(carried) + math.Trunc(seconds/secondsPerDay)
	us, ok := roundMicros(scale(s.micros) + float64(math.Mod(seconds, secondsPerDay)*microsPerSecond))
	if !ok || max(math.Abs(months), math.Abs(days)) > math.MaxUint32 {
		return datum.Value{}, errIntervalRange
	}
	return span{int64(months), int64(days), us}.value()
}

// carry moves whole units from low to high, and gives both the same sign.
func carry(high, low, unit int64) (_, _ int64) {
	switch high, low = high+low/unit, low%unit; {
	case high > 0 && low < 0:
		return high - 1, low + unit
	case high < 0 && low > 0:
		return high + 1, low - unit
	}
	return high, low
}

func (s span) justifyHours() span {
	s.days, s.micros = carry(s.days, s.micros, microsPerDay)
	return s
}

func (s span) justifyDays() span {
	s.months, s.days = carry(s.months, s.days, daysPerMonth)
	return s
}
