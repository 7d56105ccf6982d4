package policy

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/session/isolation"
)

// Under returns the engine whose subqueries read the snapshot of a transaction, or e if x is nil. e must have
// the changes of that transaction.
func (e *Engine) Under(x *isolation.Transaction) *Engine {
	if x == nil || e.changes == nil {
		return e
	}
	next := *e
	next.isolation, next.complete = x, true // a lookup reads the present
	return &next
}

// snapshotKey is the key of a result of inSnapshot in the Memo of a transaction.
type snapshotKey memoKey

var errWithdrawn = isolation.Conflict("a row that a policy relies on has changed since the snapshot of the transaction")

// inSnapshot is For above READ COMMITTED. Access that was granted after the snapshot has no effect. Access
// that was withdrawn fails the statement, so that a transaction cannot outlast a revocation.
func (e *Engine) inSnapshot(ctx context.Context, caller identity.Caller, t *catalog.Table, key boundKey, now int64) (_ Bound, err error) {
	memo := snapshotKey{boundKey: key}
	if c := e.newestCatalog(); c.IsPrivate() {
		memo.private = c
	}
	b, ok := e.changes.Memo[memo].(Bound)
	if !ok || !b.holdsAt(now) || b.version != e.state.Catalog().GeneralVersion() || slices.ContainsFunc(b.Sets, func(s Set) bool { return e.changes.Count(s.Table) != s.changes }) {
		if b, err = e.bindSnapshot(ctx, caller, t, key, now); err != nil {
			return Bound{}, err
		}
	}
	if !e.Current(&b) {
		if b.Sets, err = e.confirmSets(ctx, b.Sets); err != nil {
			return Bound{}, err
		}
	}
	e.changes.Memo[memo] = b
	return b, nil
}

// bindSnapshot binds the policies as of the snapshot, and records what their subqueries read.
func (e *Engine) bindSnapshot(ctx context.Context, caller identity.Caller, t *catalog.Table, key boundKey, now int64) (Bound, error) {
	x := e.isolation
	b, err := e.inTransaction(ctx, caller, t, key, now)
	if err != nil || len(b.Sets) == 0 {
		return b, err
	}
	for _, s := range b.Sets {
		if err := cmp.Or(x.Use(ctx, s.Table.ID), isolation.CheckDefinition(x.Catalog, e.newestCatalog(), s.Table)); err != nil {
			return b, err
		}
	}
	if !e.Current(&b) || slices.ContainsFunc(b.Sets, func(s Set) bool { return !x.IsUnchanged(s.Table) }) {
		then := *e
		then.past = &Past{Position: x.Position}
		earlier, err := then.bind(ctx, &caller, t.ID, key.access, now, nil)
		if err != nil {
			return b, err
		}
		b = *earlier
	}
	for i := 0; x.IsSerializable() && i < len(b.Sets); i++ {
		r := b.Sets[i].newRead()
		r.AddPath(b.Sets[i].read.path, nil)
		x.Record(r)
	}
	return b, nil
}

// confirmSets fails unless sets are Valid. It returns them with later ends, from which the next check starts.
func (e *Engine) confirmSets(ctx context.Context, sets []Set) ([]Set, error) {
	v, err := e.state.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	if !e.Valid(ctx, sets) {
		return nil, cmp.Or[error](ctx.Err(), errWithdrawn)
	}
	sets = slices.Clone(sets)
	for i := 0; err == nil && i < len(sets); i++ {
		sets[i].ends, err = (&binding{view: v}).ends(sets[i].Table)
	}
	return sets, err
}

// rewindToSnapshot is rewind for the last Set of a transaction, which also gets the ends of the snapshot.
func (b *binding) rewindToSnapshot(q *subquery, ends []log.Offset) error {
	if q.of.IsNew() {
		return nil
	}
	starts, err := b.isolation.Ends(q.of)
	if err := cmp.Or(err, b.log.Wait(b.ctx, b.view.Position())); err != nil {
		return err
	}
	if !b.undo(q, starts, ends) {
		return isolation.ErrExpired
	}
	b.sets[len(b.sets)-1].ends = starts
	return nil
}

// ForgetSnapshot precedes a statement that has a snapshot of its own.
func ForgetSnapshot(changes *access.Pending) {
	maps.DeleteFunc(changes.Memo, func(key, _ any) bool {
		_, ok := key.(snapshotKey)
		return ok
	})
}
