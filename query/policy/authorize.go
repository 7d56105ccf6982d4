package policy

import (
	"cmp"
	"context"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/read/groupscope"
)

// adminLeaseTimeout bounds how long the write of an administrator waits for the newest catalog.
const adminLeaseTimeout = 2 * time.Second

// RefreshCatalog precedes a check of a writer's privileges. Afterwards the catalog has every revocation for
// which log.Log.AwaitLeases has returned on any node.
func (e *Engine) RefreshCatalog(ctx context.Context, caller *identity.Caller) error {
	return e.RefreshLease(ctx, caller, log.LeaseOf(e.log, 0))
}

// RefreshLease precedes the planning of a write to the groups of a lease. An administrator continues if the
// cluster does not answer.
func (e *Engine) RefreshLease(ctx context.Context, caller *identity.Caller, lease log.Lease) error {
	if caller.Admin && !lease.HasLease() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, adminLeaseTimeout)
		defer cancel()
	}
	if err := lease.RenewLease(ctx); err != nil && !caller.Admin {
		return err
	}
	return e.Confirm(caller)
}

// RefreshCatalogOf is RefreshLease for a statement that may have passed its barrier c, or has a
// materializer.Assumption instead.
func (e *Engine) RefreshCatalogOf(ctx context.Context, caller *identity.Caller, c *log.CatchUp) error {
	switch {
	case c == nil:
		return e.RefreshLease(ctx, caller, log.LeaseOf(e.log, log.CatalogGroup))
	case materializer.AssumptionOf(ctx) != nil:
		return e.Confirm(caller)
	}
	return e.RefreshLease(ctx, caller, c.Lease())
}

// AwaitAccess precedes a check of privileges; see Materializer.AccessFence.
func (e *Engine) AwaitAccess(ctx context.Context, caller *identity.Caller) error {
	return e.AwaitAccessTo(ctx, caller, groupscope.All)
}

// AwaitAccessTo is AwaitAccess for a request that reads only the groups of a scope.
func (e *Engine) AwaitAccessTo(ctx context.Context, caller *identity.Caller, scope groupscope.Scope) error {
	if _, ok := e.state.AccessFence(caller); !ok && e.state.Migrations().IsWhole(e.log) {
		return nil
	}
	if err := e.state.AwaitAccessTo(ctx, e.log, caller, scope); err != nil {
		return err
	}
	return e.Confirm(caller)
}

// Confirm returns an error if one of the callers that are not nil has been signed out or demoted.
func (e *Engine) Confirm(callers ...*identity.Caller) (err error) {
	for _, c := range callers {
		if c != nil && err == nil {
			err = e.state.Catalog().Rights().Confirm(c, clock.Micros(e.clock))
		}
	}
	return err
}

// Authorize begins every mutation.Batch.Authorize of SQL and the row API. It is Confirm, but first
// catches up if apply cannot detect that this node lags. actor may be nil.
func (e *Engine) Authorize(ctx context.Context, caller, actor *identity.Caller) error {
	if e.state.ChecksRevisions() || caller.Name == identity.Root.Name && caller.Login.Token == "" && !caller.Login.Assumed() { // root cannot be demoted
		return e.Confirm(caller, actor)
	}
	return cmp.Or(e.RefreshCatalog(ctx, caller), e.Confirm(actor))
}

// Disclose returns err, the error of a preview of b, if the caller is still authorized. The error may
// quote rows, and apply has not checked the revision.
func (e *Engine) Disclose(ctx context.Context, caller *identity.Caller, b *mutation.Batch, err error) error {
	if err == nil || b.Authorize == nil {
		return err
	}
	return cmp.Or(e.RefreshCatalog(ctx, caller), b.Authorize(ctx), err)
}

// ErrChanged is the error of a batch that must be planned or guarded again.
var ErrChanged = problem.New(problem.Overloaded, "privileges or row policies were changed before the write was applied").
	NothingWritten().WithHint("try again").Because(materializer.ErrRedefined)

// ExpectPolicies extends b.Authorize, for one write of b, so that it returns ErrChanged if the caller
// becomes subject to other policies than in the catalog before.
func (e *Engine) ExpectPolicies(before *catalog.Catalog, caller *identity.Caller, b *mutation.Batch) {
	if b.Authorize == nil || caller.AllRows {
		return
	}
	check, mutations, attempts := b.Authorize, b.Mutations, 0
	b.Authorize = func(ctx context.Context) error {
		attempts++
		err := check(ctx)
		now := e.state.Catalog()
		if err != nil || now == before {
			return err
		}
		// A second attempt follows a revocation, which may concern the table of a subquery.
		suspect := attempts > 1 || !slices.Equal(before.Rights().RolesOf(caller), now.Rights().RolesOf(caller))
		var last log.TableID
		for i := range mutations {
			if mutations[i].Partition.Table == last {
				continue
			}
			last = mutations[i].Partition.Table
			t := now.TableByID(last)
			if t == nil || !authorize.For(now, *caller).HasPoliciesFor(t) {
				continue
			}
			if suspect || !samePolicies(before, now, caller, t) {
				return ErrChanged
			}
		}
		return nil
	}
}

// samePolicies reports whether the policies of t that now apply to the caller applied before.
func samePolicies(before, now *catalog.Catalog, caller *identity.Caller, t *catalog.Table) bool {
	const all = identity.Select | identity.Insert | identity.Update | identity.Delete
	had, wasLimited := authorize.For(before, *caller).PoliciesFor(t, all)
	has, isLimited := authorize.For(now, *caller).PoliciesFor(t, all)
	return !isLimited || wasLimited && slices.Equal(had, has)
}
