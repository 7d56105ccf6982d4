package write

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/policy"
)

// The catalog may change between the planning of a write and its place in the log.

// send writes a batch if the caller is still allowed to. If the plan is outdated and the statement
// has written nothing yet, the error is restart.ErrCatalogChanged.
func (w *writing) send(ctx context.Context, b *proposal) (receipt materializer.WriteReceipt, err error) {
	kind := policy.Kind{Reads: w.returning != nil || b.probes, CatchUp: w.CatchUp}
	b.Table, b.Authorize = w.table.ID, w.authorize
	if b.found {
		if err := w.authorize(ctx); err != nil {
			return receipt, err
		}
		receipt, err = w.Writer.ReplayElsewhere(ctx, w.CatchUp, &b.Batch, w.Now)
	}
	if err == nil && !receipt.Replayed {
		err = w.Policies.Disclose(ctx, &w.Caller, &b.Batch, w.rehearse(ctx, b, kind))
	}
	if err == nil && !receipt.Replayed {
		receipt, err = w.Policies.Write(ctx, w.Writer, w.Caller, &b.Batch, kind, w.Now)
	}
	if w.sum.Batches == 0 && errors.Is(err, materializer.ErrRedefined) {
		return receipt, restart.ErrCatalogChanged
	}
	w.Once.Note(receipt)
	if withheld := withhold(ctx, err, w.returning != nil, w.permit); withheld != nil {
		return receipt, withheld
	}
	return receipt, rejection.Redact(w.Catalog(w.Materializer), w.Caller, &b.Batch, err)
}

// authorize is the mutation.Batch.Authorize of a statement.
func (w *writing) authorize(ctx context.Context) error {
	err := w.Policies.Authorize(ctx, &w.Caller, w.Actor)
	if err == nil && w.sum.Batches == 0 && w.permit.Outdated() {
		return restart.ErrCatalogChanged
	}
	err = cmp.Or(err, w.permit.Check())
	for _, source := range w.sources {
		err = cmp.Or(err, source.CheckRevoked(w.Catalog(w.Materializer), w.Caller))
	}
	return err
}

// withhold returns an error that replaces the outcome of a write if that may show rows which the
// caller has lost the right to see, else nil. err is that of the write. Only a cluster below feature
// version 6 needs it.
func withhold(ctx context.Context, err error, returns bool, permits ...*policy.Permit) error {
	_, refused := errors.AsType[*rejection.Refusal](err)
	if !refused && (err != nil || !returns) {
		return nil //nolint:nilerr // such an outcome shows no row, so it stays
	}
	for _, permit := range permits {
		overtaken, err := permit.Overtaken(ctx)
		if err != nil {
			return err
		}
		if !overtaken {
			continue
		}
		p := problem.New(problem.Forbidden, "privileges or row policies were changed while the write was in progress")
		if refused {
			return p
		}
		return p.WithHint("this error does not undo the write; its rows are not returned")
	}
	return nil
}

// altered reports whether c has another schema version of t than the one that was planned with.
func altered(c *catalog.Catalog, t *catalog.Table) bool {
	now := c.TableByID(t.ID)
	return now != nil && now.Schema().Version != t.Schema().Version
}

// authorize is the mutation.Batch.Authorize of a transaction.
func (x *Transaction) authorize(ctx context.Context) error {
	err := x.policies.Authorize(ctx, &x.caller, x.actor)
	if err == nil && slices.ContainsFunc(x.permits, (*policy.Permit).Outdated) {
		return policy.ErrChanged
	}
	return err
}

// validate checks a script whose statements have ended with failed, and reports whether they need not
// run again. Without a commit, this is the only check before their results are disclosed.
func (x *Transaction) validate(ctx context.Context, failed error) (valid bool, err error) {
	if len(x.permits) > 0 {
		if err := x.policies.RefreshLease(ctx, &x.caller, x.catchUp.Lease()); err != nil {
			return true, err
		}
	}
	c, undecoded := x.state.Catalog(), errors.Is(failed, row.ErrDamaged)
	misplanned := func(r heldResult) bool { return r.write && (undecoded || r.returning != nil) && altered(c, r.table) }
	valid = !slices.ContainsFunc(x.permits, (*policy.Permit).Outdated) && !slices.ContainsFunc(x.results, misplanned) &&
		x.policies.In(x.changes).TransactionValid(ctx)
	return valid, cmp.Or(failed, x.policies.Confirm(&x.caller, x.actor))
}

// decodeChanged decodes a row that a write has changed, with the columns of t. Apply uses the newest
// schema, so the row may be of a later version. Columns that were dropped since are then NULL.
func (w *writing) decodeChanged(raw []byte) (datum.Row, error) {
	t := w.table
	r, err := t.DecodeRow(raw)
	if err == nil {
		return &r, nil
	}
	now := w.Catalog(w.Materializer).TableByID(t.ID)
	if now == nil {
		return nil, problem.New(problem.UnknownTable, "table %s was dropped after the write", t.QualifiedName())
	}
	if r, err = now.DecodeRow(raw); err != nil {
		return nil, err
	}
	values := make(valueRow, len(t.Schema().Columns))
	for i, c := range t.Schema().Columns {
		place := slices.IndexFunc(now.Schema().Columns, func(n row.Column) bool { return n.ID == c.ID })
		if place < 0 {
			continue
		}
		if values[i] = r.Column(place); values[i].IsNull() || now.Schema().Columns[place].Type.Equal(c.Type) {
			continue
		}
		if values[i], err = datum.CastValue(values[i], c.Type); err != nil {
			return nil, problem.New(problem.OutOfRange, "a column of %s was widened during the write, and RETURNING has its former type", t.QualifiedName()).
				WithHint("this error does not undo the write")
		}
	}
	return values, nil
}

// valueRow is a decoded row.
type valueRow []datum.Value

// Column implements expr.Row.
func (r valueRow) Column(i int) datum.Value { return r[i] }
