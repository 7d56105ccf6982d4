package query

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/freshness"
	"kalamlog.dev/kalam/query/read/groupscope"
)

// Table returns a table of the newest catalog on which the caller of ctx has each of the rights in
// a. If it is not there, a node that lags first catches up with everything that was acknowledged.
// The error is a *problem.Error.
func (e *Engine) Table(ctx context.Context, a identity.Access, namespace, table string) (*catalog.Table, error) {
	caller, ok := identity.FromContext(ctx)
	if !ok {
		return nil, problem.New(problem.Forbidden, "the request has no caller")
	}
	c := e.Materializer.Catalog()
	t, err := authorize.For(c, caller).TableFor(a, namespace, table)
	if err != nil && e.Materializer.CatchUp(ctx, e.Log, c.Version(), err) {
		return authorize.For(e.Materializer.Catalog(), caller).TableFor(a, namespace, table)
	}
	return t, err
}

// TableColumns is Table for code that checks each column with the result: the caller may have the
// rights on some columns only.
func (e *Engine) TableColumns(ctx context.Context, a identity.Access, namespace, table string) (*catalog.Table, *authorize.ColumnRights, error) {
	caller, ok := identity.FromContext(ctx)
	if !ok {
		return nil, nil, problem.New(problem.Forbidden, "the request has no caller")
	}
	_, t, may, err := e.tableFor(ctx, caller, a, namespace, table)
	return t, may, err
}

// Writable is TableColumns for a write, and also returns the mutation.Batch.Authorize of its batches.
func (e *Engine) Writable(ctx context.Context, caller identity.Caller, a identity.Access, namespace, table string) (*catalog.Table, *authorize.ColumnRights, func(context.Context) error, error) {
	if err := e.policies.RefreshLease(ctx, &caller, e.leaseOf(namespace, table)); err != nil {
		return nil, nil, nil, err
	}
	c, t, may, err := e.tableFor(ctx, caller, a, namespace, table)
	if err == nil {
		err = c.CheckUnfed(t)
	}
	if err != nil {
		return nil, nil, nil, err
	}
	permit := e.policies.Permit(c, caller, t, a)
	return t, may, func(ctx context.Context) error {
		return cmp.Or(e.policies.Authorize(ctx, &caller, nil), permit.Check())
	}, nil
}

// leaseOf returns the lease on the definition of a table, which may not exist.
func (e *Engine) leaseOf(namespace, table string) log.Lease {
	c := e.Materializer.Catalog()
	if t := c.TableNamed(namespace, table); t != nil {
		return log.LeaseOf(e.Log, groupscope.GroupOf(c, t.ID))
	}
	return log.LeaseOf(e.Log, log.CatalogGroup)
}

// tableFor is TableColumns, and also returns the catalog that has decided.
func (e *Engine) tableFor(ctx context.Context, caller identity.Caller, a identity.Access, namespace, table string) (*catalog.Catalog, *catalog.Table, *authorize.ColumnRights, error) {
	for caughtUp := false; ; caughtUp = true {
		if err := e.policies.AwaitAccessTo(ctx, &caller, groupscope.OfName(e.Materializer, namespace, table)); err != nil {
			return nil, nil, nil, err
		}
		var may *authorize.ColumnRights
		c := e.Materializer.Catalog()
		t, err := c.Table(namespace, table)
		if err != nil {
			err = authorize.For(c, caller).Missing(a, namespace, table, err)
		} else {
			may, err = authorize.For(c, caller).RequireSome(a, t)
		}
		if err == nil || caughtUp || !e.Materializer.CatchUp(ctx, e.Log, c.Version(), err) {
			return c, t, may, err
		}
	}
}

// Lookup reads one row by its key without SQL. The key of a user table may leave out the user, who
// then is the caller. The error is a *problem.Error: KeyNotFound, UnknownTable, TypeMismatch,
// Forbidden.
func (e *Engine) Lookup(ctx context.Context, namespace, table string, key []datum.Value, atLeast log.Position) (Row, error) {
	if err := e.Log.Reach(ctx, atLeast); err != nil {
		return Row{}, err
	}
	t, may, err := e.TableColumns(ctx, identity.Select, namespace, table)
	if err != nil {
		return Row{}, err
	}
	return e.LookupIn(ctx, t, may, key)
}

// LookupIn is Lookup in a table that TableColumns has returned for Select. The caller must be allowed
// to read the key, and the row has the columns that it may read.
func (e *Engine) LookupIn(ctx context.Context, t *catalog.Table, may *authorize.ColumnRights, key []datum.Value) (Row, error) {
	caller, ok := identity.FromContext(ctx)
	if !ok {
		return Row{}, problem.New(problem.Forbidden, "the request has no caller")
	}
	var err error
	if t.Kind == catalog.Stream {
		return Row{}, problem.New(problem.Unsupported, "%s is a stream: its rows cannot be read by key", t.QualifiedName())
	}
	for _, k := range t.Schema().Key {
		if err := may.Require(identity.Select, &t.Schema().Columns[k]); err != nil {
			return Row{}, err
		}
	}
	if key, err = completeKey(caller, t, key); err != nil {
		return Row{}, err
	}
	report := freshness.Inspect(e.Materializer.Catalog(), e.policies, caller, freshness.NameOf(t))
	if err := report.Check(ctx); err != nil {
		return Row{}, err
	}
	if err := e.Materializer.Readiness().AwaitView(ctx, t); err != nil {
		return Row{}, err
	}
	for {
		seen, err := e.policies.For(ctx, caller, t, identity.Select, policy.Present)
		if err != nil {
			return Row{}, err
		}
		var row Row
		err = e.Materializer.RetryAfterCommit(ctx, func() (err error) {
			row, err = e.row(t, may, key, &seen)
			return err
		})
		if err != nil && !problem.Is(err, problem.KeyNotFound) || e.policies.Current(&seen) || ctx.Err() != nil {
			row.Warnings = report.Warnings()
			if len(row.Warnings) > 0 && problem.Is(err, problem.KeyNotFound) {
				err = problem.New(problem.KeyNotFound, "%s, but %s", problem.As(err).Message, row.Warnings[0])
			}
			return row, err
		}
	}
}

// completeKey casts the key's values and puts the caller before a user table's own columns.
func completeKey(caller identity.Caller, t *catalog.Table, key []datum.Value) ([]datum.Value, error) {
	s := t.Schema()
	if t.Kind == catalog.User && len(key) == len(s.Key)-1 {
		key = append([]datum.Value{datum.TextOf(caller.Name)}, key...)
	}
	if len(key) != len(s.Key) {
		return nil, problem.New(problem.BadRequest, "the key of %s has %d columns, not %d", t.QualifiedName(), len(s.Key), len(key))
	}
	out := make([]datum.Value, len(key))
	for i, v := range key {
		c := s.Columns[s.Key[i]]
		w, err := datum.CastInput(v, c.Type)
		if err != nil {
			return nil, err
		}
		if w.IsNull() {
			return nil, problem.New(problem.NotNull, "key column %q is NULL", c.Name)
		}
		out[i] = c.Trim(w)
	}
	if t.Kind == catalog.User && !caller.AllRows && out[0].Str() != caller.Name {
		return nil, problem.New(problem.Forbidden, "these are the rows of another user")
	}
	return out, nil
}

// row reads a row that the caller may see by its key.
func (e *Engine) row(t *catalog.Table, may *authorize.ColumnRights, key []datum.Value, seen *policy.Bound) (Row, error) {
	key, err := drafting.StoredKey(t, e.Materializer, key)
	if err != nil {
		return Row{}, err
	}
	p, raw, err := access.AddressOf(t, key)
	if err != nil {
		return Row{}, err
	}
	row, position, err := e.Materializer.Row(t, p, raw)
	if err != nil {
		return Row{}, err
	}
	if shown, err := seen.Shows(&row.Row); err != nil {
		return Row{}, err
	} else if !shown {
		return Row{}, materializer.NoSuchKey(t, raw)
	}
	columns := t.Schema().Columns
	out := Row{Version: row.Version, Position: position, Columns: make([]string, 0, len(columns)), Values: make([]datum.Value, 0, len(columns))}
	for i := range columns {
		if !columns[i].Hidden && may.Has(identity.Select, &columns[i]) {
			out.Columns, out.Values = append(out.Columns, columns[i].Name), append(out.Values, row.Row.Column(i))
		}
	}
	return out, nil
}
