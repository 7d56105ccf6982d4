package pgeval

import (
	"math"

	"kalamlog.dev/kalam/internal/sql/expr"
)

// checkFunctions raise errors that DuckDB omits, or raises too early.
func checkFunctions() []expr.Extension {
	return []expr.Extension{
		define("pg_single_row(BIGINT) BOOLEAN", func(_ *expr.Budget, v []expr.Value) (expr.Value, error) {
			if v[0].Int() > 1 {
				return expr.Value{}, invalid("21000", "a subquery that stands for a value returned more than one row")
			}
			return expr.BoolOf(true), nil
		}),
		define("pg_real_range(DOUBLE) DOUBLE", func(_ *expr.Budget, v []expr.Value) (expr.Value, error) {
			if f := math.Abs(v[0].Float()); f > 0 && f < 1 && float32(f) == 0 {
				return expr.Value{}, invalid("22003", "value out of range: underflow")
			}
			return v[0], nil
		}),
	}
}
