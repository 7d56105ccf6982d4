package pgeval

import (
	"math/rand/v2"

	"github.com/google/uuid"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/system/clock"
)

// RandomUUID names the function for UUIDs of version 4. Unlike DuckDB's, they come from a
// cryptographically secure generator.
const RandomUUID = "pg_gen_random_uuid"

// Random names the form of random() that the node that proposes a write evaluates.
const Random = "pg_random"

// CalledDefault is the stored form of a default whose expr.Source is Called. It always fails.
const CalledDefault = "pg_called_default"

func calledDefault(*meter.Budget, []datum.Value) (datum.Value, error) {
	return datum.Value{}, problem.New(problem.Unsupported, "a default that calls a function cannot be computed in this kind of write").
		WithHint("give the column a value")
}

func volatileFunctions() []builtin.Extension {
	return []builtin.Extension{
		{Name: CalledDefault, Result: datum.Type{Kind: datum.Text}, Volatile: true, Scope: builtin.QueryOnly, Eval: calledDefault},
		queryOnly(volatile(RandomUUID, datum.UUID, func() datum.Value { return datum.UUIDOf(uuid.New()) })),
		queryOnly(volatile(Random, datum.Double, func() datum.Value { return datum.FloatOf(datum.Double, rand.Float64()) })),
		queryOnly(volatile("pg_clock_timestamp", datum.TimestampTZ, func() datum.Value {
			return datum.IntOf(datum.TimestampTZ, clock.Micros(clock.System{}))
		})),
		// DuckDB evaluates a correlated subquery with this call for each outer row.
		volatile("pg_per_row", datum.Bool, func() datum.Value { return datum.BoolOf(true) }),
	}
}

func volatile(name string, result datum.Kind, f func() datum.Value) builtin.Extension {
	eval := func(*meter.Budget, []datum.Value) (datum.Value, error) { return f(), nil }
	return builtin.Extension{Name: name, Result: datum.Type{Kind: result}, Volatile: true, Eval: eval}
}
