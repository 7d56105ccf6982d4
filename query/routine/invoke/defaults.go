package invoke

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// mayCall reports whether an INSERT or COPY may leave a column of t to such a default.
func mayCall(in *parse.Insert, t *catalog.Table) bool {
	return slices.ContainsFunc(t.Schema().Columns, func(c row.Column) bool {
		return drafting.CallsFunction(&c) && (!slices.Contains(in.Columns, c.Name) || !in.Select.Empty() ||
			slices.ContainsFunc(in.Rows, func(values []expr.Node) bool { return slices.Contains(values, nil) }))
	})
}

// usesCalledDefaults reports whether st may compute a called default. Built-in functions such as
// txid_current make these possible in a catalog without routines.
func usesCalledDefaults(c *call.Call, cat *catalog.Catalog, st parse.Statement) bool {
	var name parse.TableName
	switch x := st.(type) {
	case parse.Insert:
		name = x.Table
	case parse.Update:
		name = x.Table
	case parse.Merge:
		name = x.Table
	case parse.AlterTable, nil: // nil stands for the rows of another interface
		return true
	default:
		return false
	}
	t := cat.TableNamed(c.NamespaceOf(name), name.Name)
	return t != nil && slices.ContainsFunc(t.Schema().Columns, func(c row.Column) bool { return drafting.CallsFunction(&c) })
}

// DefaultsNeedTransaction reports whether st is an INSERT that may run a function for a default. It must
// begin in a transaction, because starting again later would waste sequence values.
func DefaultsNeedTransaction(c *call.Call, cat *catalog.Catalog, st parse.Statement) bool {
	in, ok := st.(parse.Insert)
	if !ok || c.Routines == nil {
		return false
	}
	t := cat.TableNamed(c.NamespaceOf(in.Table), in.Table.Name)
	return t != nil && mayCall(&in, t)
}

// WithDefaults returns a call in which the defaults of columns can call users' functions. cat is its catalog.
func WithDefaults(ctx context.Context, c *call.Call, cat *catalog.Catalog, st parse.Statement) (*call.Call, error) {
	if c.Routines == nil || !cat.Objects().Any() && !usesCalledDefaults(c, cat, st) {
		return c, nil
	}
	if write.TransactionOf(c) == nil && DefaultsNeedTransaction(c, cat, st) {
		return nil, write.ErrNeedsTransaction
	}
	own := *c
	own.Defaults = func(column *row.Column) func() (datum.Value, error) {
		if !drafting.CallsFunction(column) {
			return c.Defaults.Of(column)
		}
		return func() (v datum.Value, err error) {
			err = c.Routines.Run(duck.Nested(ctx), c, "SELECT "+column.Default.Source.SQL, nil, result.Rows(func(values []datum.Value) error {
				v = values[0].Clone()
				return nil
			}))
			return v, err
		}
	}
	return &own, nil
}
