package pgeval

import (
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// checkFunctions raise errors that DuckDB omits, or raises too early.
func checkFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("pg_single_row(BIGINT) BOOLEAN", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			if v[0].Int() > 1 {
				return datum.Value{}, invalid("21000", "a subquery that stands for a value returned more than one row")
			}
			return datum.BoolOf(true), nil
		}),
		define("pg_real_range(DOUBLE) DOUBLE", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			if f := math.Abs(v[0].Float()); f > 0 && f < 1 && float32(f) == 0 {
				return datum.Value{}, invalid("22003", "value out of range: underflow")
			}
			return v[0], nil
		}),
		raiseFunction(),
	}
}

// Raise names the function that stands for RAISE in an inlined body. It always fails. Its arguments are the
// SQLSTATE, the message, the detail and the hint.
const Raise = "pg_raise"

func raiseFunction() builtin.Extension {
	f := calledOnNull(define(Raise+"(TEXT, TEXT, TEXT, TEXT) BOOLEAN", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
		if slices.ContainsFunc(v, datum.Value.IsNull) {
			return datum.Value{}, invalid("22004", "RAISE statement option cannot be null")
		}
		p := problem.New(problem.Raised, "%s", v[1].Str())
		p.Detail, p.Hint = v[2].Str(), v[3].Str()
		if len(v[0].Str()) == len("P0001") {
			p.State = v[0].Str()
		}
		return datum.Value{}, p
	}))
	f.Since = feature.Conversions
	return f
}
