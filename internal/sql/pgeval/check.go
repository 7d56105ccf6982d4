package pgeval

import (
	"math"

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
	}
}
