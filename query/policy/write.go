package policy

import (
	"context"
	"errors"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/read/groupscope"
)

// Write writes a batch as the policies allow it; see Guard.
func (e *Engine) Write(ctx context.Context, w *materializer.Writer, caller identity.Caller, b *mutation.Batch, kind Kind, now int64) (materializer.WriteReceipt, error) {
	for {
		receipt, err := e.write(ctx, w, caller, b, kind, now)
		if !errors.Is(err, ErrChanged) || b.Propose.Queued != nil { // later writes may have overtaken it
			return receipt, err
		}
	}
}

// write is Write for the present policies. Its error is ErrChanged if they change.
func (e *Engine) write(ctx context.Context, w *materializer.Writer, caller identity.Caller, b *mutation.Batch, kind Kind, now int64) (materializer.WriteReceipt, error) {
	var receipt materializer.WriteReceipt
	attempt := func(ctx context.Context) (lost bool, err error) {
		guarded := *b
		e.ExpectPolicies(e.state.Catalog(), &caller, &guarded)
		g, refused := e.Guard(ctx, caller, b, kind, now)
		if refused != nil {
			receipt, err = e.repeated(ctx, w, b, e.Disclose(ctx, &caller, &guarded, refused))
			return false, err
		}
		if g == nil {
			receipt, err = w.Write(ctx, &guarded)
			return false, err
		}
		guarded.Mutations = g.Mutations
		receipt, err = w.Write(ctx, &guarded)
		if g.Lost(err) {
			return true, err
		}
		return false, e.Hide(ctx, caller, b, err)
	}
	if _, reads := limitedIn(e.state.Catalog(), caller, b.Mutations); !reads {
		_, err := attempt(ctx)
		return receipt, err
	}
	if err := kind.CatchUp.Wait(ctx); err != nil { // before the turn, which others wait for
		return receipt, err
	}
	err := e.retries.Repeat(ctx, b.Mutations[0].Partition.Table, attempt)
	return receipt, err
}

// CatchUpFor returns the barrier of a request that writes some batches. It covers the Raft groups of
// their tables, and of the tables that their policies read.
func (e *Engine) CatchUpFor(batches ...*mutation.Batch) *log.CatchUp {
	c := e.log.NewCatchUp()
	if !c.CanLimit() {
		return c
	}
	var tables []log.TableID
	for _, b := range batches {
		for i := range b.Mutations {
			if id := b.Mutations[i].Partition.Table; !slices.Contains(tables, id) {
				tables = append(tables, id)
			}
		}
	}
	c.Limit(groupscope.OfTables(e.state, tables...))
	return c
}

// WriteAll writes batches of the same table, as materializer.Writer.WriteAll does, as the policies
// allow them. Those of a caller who is subject to policies are written one after the other.
func (e *Engine) WriteAll(ctx context.Context, w *materializer.Writer, caller identity.Caller, batches []*mutation.Batch, o log.ProposeOptions, now int64) []materializer.Written {
	cat := e.state.Catalog()
	limited := func(b *mutation.Batch) bool {
		limited, _ := limitedIn(cat, caller, b.Mutations)
		return limited
	}
	if !slices.ContainsFunc(batches, limited) {
		e.ExpectPolicies(cat, &caller, batches[0])
		for _, b := range batches {
			b.Authorize = batches[0].Authorize
		}
		return w.WriteAll(ctx, batches, o)
	}
	all, kind := make([]materializer.Written, len(batches)), Kind{CatchUp: e.CatchUpFor(batches...)}
	for i, b := range batches {
		all[i].Receipt, all[i].Err = e.Write(ctx, w, caller, b, kind, now)
	}
	return all
}

// repeated answers a batch that is refused now. If it has an idempotency key it may have been applied
// before, which only the log knows: it is asked with a mutation that is refused if not.
func (e *Engine) repeated(ctx context.Context, w *materializer.Writer, b *mutation.Batch, refused error) (materializer.WriteReceipt, error) {
	if b.IdempotencyKey == "" {
		return materializer.WriteReceipt{}, refused
	}
	asked := *b
	m := b.Mutations[0]
	asked.Mutations = []mutation.Mutation{{
		Op: mutation.Remove, Partition: m.Partition, Schema: m.Schema, Key: m.Key, Version: math.MaxInt64, Miss: mutation.Refuse,
	}}
	if receipt, err := w.Write(ctx, &asked); err == nil || problem.Is(err, problem.IdempotencyMismatch) {
		return receipt, err
	}
	return materializer.WriteReceipt{}, refused
}
