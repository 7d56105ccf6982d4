package pgeval

import (
	"cmp"
	"math"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

func arithmeticFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("pg_integer_div(BIGINT, BIGINT) BIGINT", integerDiv),
		define("pg_integer_mod(BIGINT, BIGINT) BIGINT", integerMod),
		define("pg_shift(BIGINT, BIGINT, TEXT, TEXT) BIGINT", shiftBits),
		define("pg_float_div(DOUBLE, DOUBLE) DOUBLE", floatDiv),
		define("pg_float_domain(DOUBLE, TEXT) DOUBLE", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			return v[0], checkDomain(v[1].Str(), v[0].Float())
		}),
		extended(define("pg_positive(BIGINT, TEXT) BIGINT", windowArgument)),
		extended(define("pg_float_base(DOUBLE, DOUBLE) DOUBLE", checkedBase)),
		define("pg_float_round(DOUBLE) DOUBLE", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			return datum.FloatOf(datum.Double, math.RoundToEven(v[0].Float())), nil
		}),
	}
}

func valueOverflows(typeName string) error {
	return problem.New(problem.OutOfRange, "%s out of range", typeName).WithState("22003")
}

func integerDiv(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	switch a, b := v[0].Int(), v[1].Int(); {
	case b == 0:
		return datum.Value{}, zeroDivisor()
	case b == -1 && a == math.MinInt64:
		return datum.Value{}, valueOverflows("bigint")
	default:
		return datum.IntOf(datum.BigInt, a/b), nil
	}
}

func integerMod(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	if v[1].Int() == 0 {
		return datum.Value{}, zeroDivisor()
	}
	return datum.IntOf(datum.BigInt, v[0].Int()%v[1].Int()), nil
}

// shiftBits takes the operands, the operator and the type. The result and the count wrap around.
func shiftBits(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	n, count, unused := v[0].Int(), v[1].Int()&63, 0
	switch v[3].Str() {
	case "SMALLINT":
		count, unused = count&31, 48
	case "INTEGER":
		count, unused = count&31, 32
	}
	if v[2].Str() == ">>" {
		return datum.IntOf(datum.BigInt, n>>count), nil
	}
	return datum.IntOf(datum.BigInt, n<<count<<unused>>unused), nil
}

func floatDiv(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	a, b := v[0].Float(), v[1].Float()
	if b == 0 && !math.IsNaN(a) {
		return datum.Value{}, zeroDivisor()
	}
	return datum.FloatOf(datum.Double, a/b), nil
}

func windowArgument(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	state := "22016"
	if v[0].Int() > 0 {
		return v[0], nil
	} else if v[1].Str() == "ntile" {
		state = "22014"
	}
	return v[0], invalid(state, "argument of %s must be greater than zero", v[1])
}

// checkDomain refuses the arguments for which DuckDB's function would return NaN or infinity.
func checkDomain(function string, x float64) error {
	var outside bool
	switch function {
	case "ln", "log10":
		if x <= 0 {
			return checkLogarithm(0)
		}
	case "sqrt":
		if x < 0 {
			return negativeRoot()
		}
	case "exp":
		outside = !math.IsInf(x, 0) && (x > 1024*math.Ln2 || x < -1075*math.Ln2)
	case "asin", "acos", "atanh":
		outside = math.Abs(x) > 1
	case "percentile":
		outside = x < 0 || x > 1
	case "acosh":
		outside = x < 1
	default:
		outside = math.IsInf(x, 0)
	}
	if outside {
		return valueOverflows("input is")
	}
	return nil
}

// checkedBase returns the base of a power that is defined.
func checkedBase(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	base, exponent := v[0].Float(), v[1].Float()
	if math.IsNaN(base) || math.IsNaN(exponent) {
		return v[0], nil
	}
	return v[0], checkPower(cmp.Compare(base, 0), cmp.Compare(exponent, 0), exponent == math.Floor(exponent))
}
