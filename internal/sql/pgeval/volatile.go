package pgeval

import (
	"github.com/google/uuid"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/system/clock"
)

// RandomUUID names the function for UUIDs of version 4. Unlike DuckDB's, they come from a
// cryptographically secure generator.
const RandomUUID = "pg_gen_random_uuid"

func volatileFunctions() []expr.Extension {
	return []expr.Extension{
		queryOnly(volatile(RandomUUID, expr.UUID, func() expr.Value { return expr.UUIDOf(uuid.New()) })),
		queryOnly(volatile("pg_clock_timestamp", expr.TimestampTZ, func() expr.Value {
			return expr.IntOf(expr.TimestampTZ, clock.Micros(clock.System{}))
		})),
		// DuckDB evaluates a correlated subquery with this call for each outer row.
		volatile("pg_per_row", expr.Bool, func() expr.Value { return expr.BoolOf(true) }),
	}
}

func volatile(name string, result expr.Kind, f func() expr.Value) expr.Extension {
	eval := func(*expr.Budget, []expr.Value) (expr.Value, error) { return f(), nil }
	return expr.Extension{Name: name, Result: expr.Type{Kind: result}, Volatile: true, Eval: eval}
}
