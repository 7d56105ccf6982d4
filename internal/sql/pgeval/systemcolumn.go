package pgeval

import (
	"math"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// RowVersion names the function that converts the offset of a row to its xmin.
const RowVersion = "pg_row_version"

func systemColumnFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("pg_row_identity(LIST) TEXT", recordOutput),
		define(RowVersion+"(BIGINT) BIGINT", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			const reserved = 3 // PostgreSQL gives no transaction a lower ID
			return datum.IntOf(datum.BigInt, reserved+v[0].Int()%(math.MaxUint32-reserved)), nil
		}),
	}
}
