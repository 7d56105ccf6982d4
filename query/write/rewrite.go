package write

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/predicate"
)

var errSteps = errors.New("write: the statement has several steps")

// ErrNeedsTransaction is returned, before any change, by a statement of several steps that is not in
// an interactive transaction.
var ErrNeedsTransaction = problem.New(problem.Unsupported, "this statement cannot run inside another").Because(errSteps)

// NeedsTransaction reports whether err is derived from ErrNeedsTransaction.
func NeedsTransaction(err error) bool { return errors.Is(err, errSteps) }

// Scan calls f with each row of t, in key order, and an empty Patch of it. It checks no privileges.
func (x *Interactive) Scan(ctx context.Context, t *catalog.Table, f func(mutation.Mutation, *row.Row) error) error {
	if err := x.engine.Log.NewCatchUp().Wait(ctx); err != nil {
		return err
	}
	v, err := x.engine.Materializer.WholeView(ctx, t.ID)
	if err != nil {
		return err
	}
	defer v.Close()
	if err := x.Isolation.Rewrite(ctx, t); err != nil {
		return err
	}
	m := mutation.Mutation{Op: mutation.Patch, Schema: t.Schema().Version, Version: mutation.AnyVersion}
	for r, err := range x.Changes().Rows(access.To(predicate.Filtered(t, nil, ""), nil), v, true) {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		m.Partition, m.Key = log.Partition{Table: t.ID, ID: r.Partition}, r.Key
		if err := f(m, &r.Row); err != nil {
			return err
		}
	}
	return nil
}

// ForRows is a Scan that appends the results of f to all, up to the limits of a transaction.
func (x *Interactive) ForRows(ctx context.Context, all []mutation.Mutation, t *catalog.Table, f func(mutation.Mutation, *row.Row) (mutation.Mutation, error)) ([]mutation.Mutation, error) {
	size := 0
	err := x.Scan(ctx, t, func(m mutation.Mutation, r *row.Row) error {
		m, err := f(m, r)
		if all, size = append(all, m), size+m.Size(); len(all) > maxInteractiveRows || size > maxInteractiveBytes {
			return errTransactionSize.WithHint("this statement writes every row of %s", t.QualifiedName())
		}
		return cmp.Or(err, x.reserve(len(all), size))
	})
	return all, err
}

// Write adds mutations of locked tables as one statement. It checks no privileges.
func (x *Interactive) Write(ctx context.Context, all []mutation.Mutation) (err error) {
	if len(all) == 0 {
		return nil
	}
	all = append(slices.Clip(all), constraint.End{Modes: x.modes}.Mutation(all[0].Partition.Table))
	for ; err == nil; err = x.Lock(ctx, x.missing...) {
		if err := x.tx.changes.Evaluate(all); !errors.Is(err, errUnlocked) {
			return cmp.Or(err, x.count(all...))
		}
	}
	return err
}

// Stream is Write for any number of mutations, which produce passes to emit. It returns their number.
func (x *Interactive) Stream(ctx context.Context, produce func(emit func(mutation.Mutation) error) error) (int64, error) {
	var all []mutation.Mutation
	if err := produce(func(m mutation.Mutation) error {
		all = append(all, m)
		return nil
	}); err != nil {
		return 0, err
	}
	return int64(len(all)), x.Write(ctx, all)
}
