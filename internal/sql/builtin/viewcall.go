package builtin

import (
	"math"
	"math/big"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/portable"
)

// viewFunction returns the binder of a call that only expr.CompileInView supports, or nil.
func viewFunction(name string, xs []operand.Operand) binder {
	if part := intervalParts[name]; part != nil && len(xs) == 1 && xs[0].Type.Kind == datum.Interval {
		return strict(datum.TypeOfKind(datum.BigInt), func(v operand.Arguments) (datum.Value, error) {
			return datum.IntOf(datum.BigInt, part(v[0].IntervalParts())), nil
		}, datum.Interval)
	}
	if name == "timezone" && len(xs) == 2 && xs[0].Constant && !strings.EqualFold(xs[0].Value.RawString(), "utc") {
		return atNamedZone
	}
	return extendedFunction(name)
}

// extendedFunction is viewFunction for the functions that no other expression has for any arguments.
func extendedFunction(name string) binder {
	switch name {
	case "to_months":
		return intervalOf(datum.IntervalOf(1, 0, 0))
	case "to_days":
		return intervalOf(datum.IntervalOf(0, 1, 0))
	case "to_microseconds":
		return intervalOf(datum.IntervalOf(0, 0, 1))
	case "gcd", "lcm":
		return commonFactors
	case "list_slice":
		return exactly(3, listSlice)
	case "kalam_jsonb_merge":
		return jsonbMerge().Bind
	case "flatten":
		return exactly(1, flatten)
	}
	return elementary(name)
}

var intervalParts = map[string]func(months, days int32, us int64) int64{
	"year":        func(months, _ int32, _ int64) int64 { return int64(months / 12) },
	"month":       func(months, _ int32, _ int64) int64 { return int64(months % 12) },
	"day":         func(_, days int32, _ int64) int64 { return int64(days) },
	"hour":        func(_, _ int32, us int64) int64 { return us / 3600e6 },
	"minute":      func(_, _ int32, us int64) int64 { return us / 60e6 % 60 },
	"second":      func(_, _ int32, us int64) int64 { return us / 1e6 % 60 },
	"microsecond": func(_, _ int32, us int64) int64 { return us % 60e6 },
}

func intervalOf(unit datum.Value) binder {
	return strict(datum.TypeOfKind(datum.Interval), func(v operand.Arguments) (datum.Value, error) {
		return datum.CombineIntervals(datum.Value{}, unit, v[0].Int())
	}, datum.BigInt)
}

// elementary returns the binder of a function of package portable, or nil.
func elementary(name string) binder {
	double, price := datum.TypeOfKind(datum.Double), func(operand.Arguments) datum.Cost { return datum.Cost{Steps: 20_000} }
	binary := func(f func(x, y float64) float64) binder {
		return priced(double, price, func(v operand.Arguments) (datum.Value, error) {
			return datum.FloatOf(datum.Double, f(v[0].Float(), v[1].Float())), nil
		}, datum.Double, datum.Double)
	}
	switch name {
	case "pow", "power":
		return binary(portable.Pow)
	case "atan2":
		return binary(portable.Atan2)
	case "log":
		name = "log10"
	}
	f, logarithm := portable.Unary(name), name == "ln" || strings.HasPrefix(name, "log")
	if f == nil {
		return nil
	}
	return priced(double, price, func(v operand.Arguments) (datum.Value, error) {
		x := v[0].Float()
		y := f(x)
		if math.IsNaN(y) && !math.IsNaN(x) || logarithm && x == 0 {
			return datum.Value{}, problem.New(problem.OutOfRange, "%s is undefined for %s", name, v[0])
		}
		return datum.FloatOf(datum.Double, y), nil
	}, datum.Double)
}

// commonFactors binds gcd and lcm.
func commonFactors(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	return strict(datum.TypeOfKind(datum.BigInt), func(v operand.Arguments) (datum.Value, error) {
		a, b := big.NewInt(v[0].Int()), big.NewInt(v[1].Int())
		r := new(big.Int).GCD(nil, nil, a, b)
		if name == "lcm" && r.Sign() != 0 {
			r.Abs(r.Quo(a.Mul(a, b), r))
		}
		if !r.IsInt64() {
			return datum.Value{}, problem.New(problem.OutOfRange, "%s(%s, %s) is out of the range of BIGINT", name, v[0], v[1])
		}
		return datum.IntOf(datum.BigInt, r.Int64()), nil
	}, datum.BigInt, datum.BigInt)(c, name, xs)
}

// listSlice binds list_slice, whose bounds are inclusive. Negative ones count from the end.
func listSlice(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	if xs[0].Type.Kind != datum.List || parameters(c, name, xs[1:], datum.BigInt, datum.BigInt) != nil {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	return operand.StrictN(xs, xs[0].Type, func(v []datum.Value) (datum.Value, error) {
		list := v[0].List()
		n := int64(len(list))
		place := func(i int64) int64 {
			if i < 0 {
				return max(n+i+1, 0)
			}
			return i
		}
		end := min(place(v[2].Int()), n)
		return datum.ListOf(list[min(max(place(v[1].Int())-1, 0), end):end:end]), nil
	}), nil
}

func flatten(_ *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	if t := xs[0].Type; t.Kind != datum.List || t.Elem.Kind != datum.List {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	return operand.Strict1(xs[0], *xs[0].Type.Elem, func(v datum.Value) (datum.Value, error) {
		var all []datum.Value
		for _, inner := range v.List() {
			if !inner.IsNull() {
				all = append(all, inner.List()...)
			}
		}
		return datum.ListOf(all), nil
	}), nil
}

// atNamedZone is atTimeZone with the fixed rules of another zone.
func atNamedZone(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	zone := xs[0].Value.RawString()
	rules := calendar.CompleteZoneNamed(zone)
	if rules == nil {
		return atTimeZone(c, name, xs)
	}
	x, err := timeArgument(c, name, xs[1], datum.Timestamp, datum.TimestampTZ)
	if err != nil {
		return x, err
	}
	to, offset, unit := datum.Timestamp, calendar.OffsetAt, int64(calendar.MicrosPerSecond)
	if x.Type.Kind == datum.Timestamp {
		to, offset, unit = datum.TimestampTZ, calendar.LocalOffset, -unit
	}
	return operand.Strict1(x, datum.TypeOfKind(to), func(v datum.Value) (datum.Value, error) {
		if !calendar.FiniteTimestamp(v.Int()) {
			return datum.IntOf(to, v.Int()), nil
		}
		us, ok := numeric.Add(v.Int(), unit*offset(numeric.FloorDiv(v.Int(), calendar.MicrosPerSecond), rules))
		if !ok {
			return datum.Value{}, problem.New(problem.OutOfRange, "%s in the time zone %s is out of range", v, zone)
		}
		return datum.IntOf(to, us), nil
	}), nil
}
