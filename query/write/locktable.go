package write

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/duck"
)

// LockTable locks t. The error is duck.ErrCatalogChanged if t was altered or dropped during the wait.
func (x *Interactive) LockTable(ctx context.Context, t *catalog.Table, mode lock.Mode, nowait bool) error {
	claim, take := lock.OnTable(t.ID, mode), x.owner.Acquire
	if nowait {
		take = x.owner.Try
	}
	if err := take(ctx, claim); err != nil {
		return err
	}
	if !x.owner.Holds(claim) {
		return problem.New(problem.LockNotAvailable, "could not obtain lock on relation %q", t.Name)
	}
	if x.relies = true; x.Catalog().TableByID(t.ID) != t {
		return duck.ErrCatalogChanged
	}
	return nil
}

// Blocked returns a context whose waits for locks also block the transaction.
func (x *Interactive) Blocked(ctx context.Context) context.Context {
	return lock.WithPartner(ctx, x.owner.ID())
}

// ExpectEpoch makes Commit fail if the locks that were confirmed with an epoch may have been lost.
func (x *Interactive) ExpectEpoch(epoch string) { x.epoch = epoch }

// Requires makes Commit fail if the caller loses one of the privileges in a on t.
func (x *Interactive) Requires(t *catalog.Table, a identity.Access) {
	x.permit(x.engine.Policies.Permit(x.Catalog(), x.tx.caller, t, a))
}
