package policy

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

// bindCommitted is tryBind, which waits for a large transaction if the earlier rows of a subquery are
// unavailable.
func (e *Engine) bindCommitted(ctx context.Context, caller *identity.Caller, table log.TableID, a identity.Access, now int64, old *Bound) (b *Bound, err error) {
	err = e.state.RetryAfterCommit(ctx, func() (err error) {
		b, err = e.tryBind(ctx, caller, table, a, now, old)
		return err
	})
	return b, err
}

// readsCommitting reports whether a large transaction is writing a table that b has read.
func (e *Engine) readsCommitting(b *Bound) bool {
	return slices.ContainsFunc(b.Sets, func(s Set) bool { return e.state.Readiness().IsCommitting(s.Table.ID) })
}

// awaitCommits waits for the large transactions in the tables of b, whose stored rows a guard examines.
func (e *Engine) awaitCommits(ctx context.Context, b *mutation.Batch) (err error) {
	for i := 0; i < len(b.Mutations) && err == nil; i++ {
		err = e.state.Readiness().AwaitCommit(ctx, b.Mutations[i].Partition.Table)
	}
	return err
}
