package query

import (
	"context"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/write/returning"
)

// Generated holds the values that the server assigns to new rows: the columns whose default is a
// generated ID or calls a stored function, and the version of an event.
type Generated struct {
	Columns []row.Column
	Rows    [][]datum.Value
}

// Generates reports whether t has a column for Generated.
func Generates(t *catalog.Table) bool {
	return t.Kind == catalog.Events || slices.ContainsFunc(t.Schema().Columns, isGeneratedID)
}

func isGeneratedID(c row.Column) bool {
	if c.Hidden || c.Default == nil {
		return false
	}
	f, _ := c.Default.Call().(expr.Call)
	return f.Name == "snowflake_id" || f.Name == "uuid_v7" || f.Name == pgeval.RandomUUID || c.Sequence() != "" || drafting.CallsFunction(&c)
}

// Generated returns the generated values of rows that the caller has written to a table. They are
// read from the log, because a repeated request must get those of its first execution.
//
// An ID can be a secret. It is omitted if the caller may not select its column, and is NULL if a
// policy hides its row. The version of an event is not a secret to those who may append.
func (e *Engine) Generated(ctx context.Context, table log.TableID, written []mutation.Applied) (g Generated, err error) {
	caller, _ := identity.FromContext(ctx)
	c := e.Materializer.Catalog()
	t := c.TableByID(table)
	if t == nil {
		return g, fmt.Errorf("table %d was dropped", table)
	}
	schema, version := t.Schema(), -1
	if t.Kind == catalog.Events {
		version = schema.Key[len(schema.Key)-1]
	}
	var places []int
	may, denied := authorize.For(c, caller).RequireSome(identity.Select, t)
	for i, column := range schema.Columns {
		if i == version || isGeneratedID(column) && denied == nil && may.Has(identity.Select, &column) {
			places, g.Columns = append(places, i), append(g.Columns, column)
		}
	}
	if len(places) == 0 {
		return g, nil
	}
	seen, err := e.policies.For(ctx, caller, t, identity.Select, policy.Present)
	if err != nil {
		return g, err
	}
	var changes returning.ChangeReader
	for _, a := range written {
		change, err := changes.Read(e.Log, a, len(written) > 1)
		if err != nil {
			return g, err
		}
		r, err := t.DecodeRow(change.New)
		if err != nil {
			return g, err
		}
		shown, err := seen.Shows(&r)
		if err != nil {
			return g, err
		}
		values := make([]datum.Value, len(places))
		for i, place := range places {
			if shown || place == version {
				values[i] = r.Column(place).Clone()
			}
		}
		g.Rows = append(g.Rows, values)
	}
	return g, nil
}
