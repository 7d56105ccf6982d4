package duck

// #include "live.h"
import "C"

import (
	"context"
	"errors"
	"strconv"
	"strings"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
)

// seenFunction is an SQL function that is always true. DuckDB does not know that, and
// takes it for one that may give another answer each time. So it leaves conditions on columns that
// depend on it above the SELECT that has them.
const seenFunction = "kalam_seen"

// Behind returns a subquery of the named columns of source, in which only those rows exist for the
// query around it that fulfil a condition. DuckDB evaluates conditions in an order of its own, and
// may evaluate one of the query on rows that others leave out: an error would then tell what is in
// a hidden row. Columns of the subquery are no plain columns, so that DuckDB cannot do this.
func Behind(source string, columns []string, where string) string {
	return Barrier(columns) + source + " WHERE " + where + ")"
}

// Barrier returns the beginning of a subquery like that of Behind, up to and including FROM.
//
// The ELSE is never evaluated. DuckDB has no statistics of it, and so none of the column. It would
// otherwise pass on the least and greatest value of all rows, which bitstring_agg, for one, shows.
func Barrier(columns []string) string {
	items := make([]string, len(columns))
	for i, c := range columns {
		c = sqlquote.Ident(c)
		items[i] = "CASE WHEN " + seenFunction + "() THEN " + c + " ELSE cast_to_type(" + seenFunction + "()::VARCHAR, " + c + ") END AS " + c
	}
	return "(SELECT " + strings.Join(items, ", ") + " FROM "
}

// Name gives a subquery of a table a name, which is that of a view, for places where a subquery
// cannot stand.
func (s *Snapshot) Name(ctx context.Context, table log.TableID, subquery string) (string, error) {
	s.named++
	name := "seen" + strconv.Itoa(s.named) + "_" + ViewName(table)
	return "temp.main." + name, s.Exec(ctx, "CREATE TEMP VIEW "+name+" AS SELECT * FROM "+subquery)
}

// registerSeen adds seenFunction to the database of c.
func registerSeen(c *Conn) error {
	f := capi.CreateScalarFunction()
	defer capi.DestroyScalarFunction(&f)
	capi.ScalarFunctionSetName(f, seenFunction)
	seen := capi.CreateLogicalType(capi.TypeBoolean)
	capi.ScalarFunctionSetReturnType(f, seen)
	capi.DestroyLogicalType(&seen)
	capi.ScalarFunctionSetVolatile(f)
	capi.ScalarFunctionSetFunction(f, C.kalam_seen)
	if capi.RegisterScalarFunction(c.conn, f) == capi.StateError {
		return errors.New("register function " + seenFunction)
	}
	return nil
}
