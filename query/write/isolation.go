package write

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/readset"
	"kalamlog.dev/kalam/query/session/isolation"
)

// This file has what writes do differently above READ COMMITTED.

// detectConflicts makes the evaluation of s fail at a row that differs from the snapshot, until end is called.
func (x *Interactive) detectConflicts(s *statement) (end func()) {
	snapshot := cmp.Or(x.Isolation, s.Isolation)
	if snapshot == nil {
		return func() {}
	}
	p, _ := x.Changes().Preview() // the evaluation reports the error
	p.Meets = func(c materializer.Contact) error {
		if s.inserts && c.Op == mutation.Patch && !c.Exists { // ON CONFLICT inserts the row next
			return nil
		}
		err := snapshot.Meet(c, s.blind)
		if isolation.IsConflict(err) && x.Changes().Changed(c.Address) { // its own row has replaced a deleted one
			return nil
		}
		return err
	}
	return func() { p.Meets = nil }
}

// snapshot is view for the snapshot of the transaction.
func (c *changer) snapshot(ctx context.Context) (_ *materializer.View, err error) {
	if err := c.Isolation.Use(ctx, c.table.ID); err != nil {
		return nil, err
	}
	if c.seen, err = c.policies().For(ctx, c.Caller, c.table, identity.Select, c.Now); err != nil {
		return nil, err
	}
	return c.Isolation.View()
}

// pathsTo returns the paths to the rows of the statement, and records them if the transaction is serializable.
func (c *changer) pathsTo(ctx context.Context, in *catalog.Catalog, rows *predicate.Rows) []*access.Path {
	paths := c.withinPolicies(ctx, in, c.table, &c.seen, c.filter.Where, c.plannedPaths(ctx, in, rows))
	if c.Isolation != nil && !c.Isolation.HasIndexes(c.table) {
		paths = []*access.Path{access.Through(nil, rows, nil)}
	}
	if c.Isolation.IsSerializable() {
		r := &readset.Read{Table: c.table, User: c.Restricted(), Retained: expr.Size(c.filter.Where)}
		c.seen.Restrict(r)
		filter := c.filter // the read outlives c
		r.Where = func(x *row.Row) bool {
			ok, err := filter.Match(nil, x)
			return ok || err != nil
		}
		for _, p := range paths {
			r.AddPath(p, nil)
		}
		c.Isolation.Record(r)
	}
	return paths
}

// checkSnapshot fails if a row has had a change since the snapshot that its lock would have prevented.
func (l *rowLocker) checkSnapshot(r *lockedRow) error {
	if l.Isolation == nil {
		return nil
	}
	t := r.of.table
	if r.claim.Mode != lock.KeyShare && !r.of.may.Limited {
		return l.Isolation.CheckRow(t, r.Address())
	}
	then, err := l.Isolation.Row(t, r.Address())
	if err != nil {
		return err
	}
	if gone, err := l.deletedSince(r.Address(), then.Version+1, nil); gone {
		return cmp.Or[error](err, isolation.ErrUpdated)
	}
	if r.claim.Mode == lock.KeyShare {
		return nil
	}
	return l.Isolation.CheckRow(t, r.Address())
}

// decide calls propose with the checks that must precede the changes. A serializable transaction may need
// several calls. in is a partition of the changes.
func (x *Interactive) decide(ctx context.Context, in log.Partition, propose isolation.Propose) error {
	group := x.engine.Log.GroupOf(in)
	if claims := x.Isolation.Claims(group); len(claims) > 0 {
		if err := x.Locks.Lock(ctx, claims...); err != nil {
			return err
		}
		x.Locks.Relies = true
	}
	checks, err := x.preconditions(ctx)
	if err != nil {
		return err
	}
	return x.Isolation.Commit(ctx, group, func(ctx context.Context, guards []mutation.Mutation) error {
		return propose(ctx, append(guards, checks...))
	})
}
