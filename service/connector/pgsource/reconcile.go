package pgsource

import (
	"cmp"
	"context"
	"maps"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/service/connector"
)

// recency says which looks are at least as new as the description of a table.
type recency struct {
	xid         uint32 // the transaction that has last announced it, or 0
	serial      uint64 // of the look from which it was last derived
	unannounced bool   // it could not be provided in the order of the stream
}

// reconciled identifies what a reconciliation has compared.
type reconciled struct {
	survey              *survey
	generation, catalog uint64
}

// reconcile follows the differences that a look has found, and tends the copies. The stream must have passed the
// look, and be between two transactions.
func (a *applier) reconcile(ctx context.Context, l *look) error {
	if err := a.writeSeries(ctx); err != nil {
		return err
	}
	if err := a.finishJob(ctx); err != nil {
		return err
	}
	next, whole := a.admissible(l)
	if now := (reconciled{l.survey, a.generation, a.Materializer.Catalog().Version()}); now != a.reconciled {
		regrouped, err := a.regroup(ctx, next)
		if err == nil {
			err = a.abandonDropped(ctx)
		}
		if err == nil {
			err = a.compare(ctx, next)
		}
		if err != nil {
			return err
		}
		if whole = whole && regrouped; whole {
			a.reconciled = now
		}
	}
	if err := a.tendCopies(ctx, l, next); err != nil {
		return err
	}
	a.reportState()
	if !whole {
		return nil
	}
	a.checked.Store(l)
	a.unannounced, a.caughtUp = false, true
	if a.complete >= l.after || len(a.refused) > 0 || !a.tables.areFollowed() {
		return nil
	}
	a.complete = l.after
	return a.addBatch()
}

// admissible returns the tables of a look. One that is older than the description of a table has nil for that, and
// is not whole.
func (a *applier) admissible(l *look) (next tables, whole bool) {
	next, whole = maps.Clone(l.tables), true
	for oid, r := range a.newer {
		if r.xid != 0 && !l.snapshot.shows(r.xid) || l.serial < r.serial {
			next[oid], whole = nil, false
		} else {
			delete(a.newer, oid)
		}
	}
	return next, whole
}

// compare alters the tables that differ from next, or sets them aside.
func (a *applier) compare(ctx context.Context, next tables) error {
	for _, old := range a.tables.sorted() {
		if next[old.OID] == nil {
			continue
		}
		if err := a.absorb(ctx, a.compareTable(ctx, old, next[old.OID].with(old.state))); err != nil {
			return err
		}
	}
	if _, differs, err := a.usesIn(a.catalog()); err != nil {
		return err
	} else if differs {
		a.marked = 0
		if err := a.evaluate(ctx); err != nil {
			return err
		}
	}
	return a.commit(ctx)
}

func (a *applier) compareTable(ctx context.Context, old, next *table) error {
	if old.Fault != nil {
		shape := next.shape()
		if a.faultShapes[old.OID] = cmp.Or(a.faultShapes[old.OID], shape); a.faultShapes[old.OID] != shape {
			return needsCopy(old, "it has changed since it has stopped")
		}
	}
	if !old.isFollowed() {
		return nil
	}
	if why := old.whyCopy(next); why != "" {
		return needsCopy(old, why)
	}
	if next.equals(old) {
		return nil
	}
	if err := a.emptyPartitions(ctx, old, old.lostPartitions(next), next); err != nil {
		return err
	}
	return a.replace(ctx, old, next)
}

// replace alters the table of old within the current transaction. If Kalam cannot do that with the rows that it has, a
// copy may still succeed.
func (a *applier) replace(ctx context.Context, old, next *table) error {
	if err := a.evaluate(ctx); err != nil {
		return err
	}
	d := a.definer(a.x)
	switch err := d.atomically(ctx, func() error { return d.alter(ctx, old, next, false) }); {
	case err == nil:
		return a.put(a.x, next)
	case problem.Is(err, problem.DependentObjects):
		return blame(old, err)
	case connector.IsFinal(err):
		return needsCopy(old, messageOf(err))
	default:
		return err
	}
}
