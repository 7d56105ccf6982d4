package write

import (
	"cmp"
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/groupscope"
	"kalamlog.dev/kalam/query/write/txlock"
)

// Scan calls f with each row of t, in key order, and an empty Patch of it. It checks no privileges.
func (x *Interactive) Scan(ctx context.Context, t *catalog.Table, f func(mutation.Mutation, *row.Row) error) error {
	if err := x.engine.Log.CatchUpWith(ctx, groupscope.GroupOf(x.Catalog(), t.ID)); err != nil {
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
		if err = cmp.Or(err, admission.Yield(ctx)); err != nil {
			return err
		}
		m.Partition, m.Key = log.Partition{Table: t.ID, ID: r.Partition}, r.Key
		if err := f(m, &r.Row); err != nil {
			return err
		}
	}
	return nil
}

// Stream adds any number of mutations of locked tables as one statement, and returns their number. They
// are evaluated after produce has passed all of them to emit. Stream checks no privileges.
func (x *Interactive) Stream(ctx context.Context, produce func(emit func(mutation.Mutation) error) error) (int64, error) {
	return x.stream(ctx, constraint.End{Modes: x.modes}, produce)
}

func (x *Interactive) stream(ctx context.Context, end constraint.End, produce func(emit func(mutation.Mutation) error) error) (int64, error) {
	all, bytes := x.NewSpool(), 0
	defer all.Close()
	err := produce(func(m mutation.Mutation) error {
		if bytes += m.Size(); bytes > maxInteractiveBytes && !x.engine.canSpill() {
			return errOversized
		}
		if all.rows%maxChunkRows == 0 {
			x.progress.Report(phaseCollecting, all.rows)
		}
		return cmp.Or(admission.Yield(ctx), all.Add(m))
	})
	if err != nil || all.rows == 0 {
		return 0, err
	}
	if fits, err := x.inMemory(ctx, int(all.rows), bytes, func() error { return x.writeInMemory(ctx, all, end) }); fits || err != nil {
		return all.rows, err
	}
	if err := x.spill(ctx); err != nil {
		return 0, err
	}
	return all.rows, x.inChunks(ctx, all, end, func() {}, func(c *chunk) error { return x.writeChunk(ctx, c, c.mutations) })
}

func (x *Interactive) writeInMemory(ctx context.Context, from *Spool, end constraint.End) error {
	if from.rows > maxInteractiveRows {
		return errOversized
	}
	all := make([]mutation.Mutation, 0, from.rows+1)
	err := from.Each(func(m mutation.Mutation) error {
		all = append(all, m)
		return nil
	})
	all = append(all, end.Mutation(from.table))
	for ; err == nil; err = x.Locks.Lock(ctx, x.Locks.Needed...) {
		if err := x.tx.changes.Evaluate(all); !errors.Is(err, txlock.ErrUnlocked) {
			return cmp.Or(err, x.count(all...))
		}
	}
	return err
}
