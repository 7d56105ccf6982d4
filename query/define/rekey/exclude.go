package rekey

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/read/groupscope"
)

// This file keeps writers out of a table that is copied outside a transaction. They wait for a lock.
// Locks can be lost, so the log also verifies that nothing was written.

// errOvertaken reports that the old table had passed the first offset of its copy when it was locked.
var errOvertaken = errors.New("rekey: the copy begins too low")

// minMargin is the least Change.margin for a table that is being written.
const minMargin = 1 << 16

func (r *Change) runAlone(ctx context.Context) (log.Position, error) {
	for {
		at, err := r.lockAndCopy(ctx)
		if !errors.Is(err, errOvertaken) {
			return at, err
		}
		r.margin = max(minMargin, 2*(r.margin+r.afterTombstones(r.ends)-r.hidden.FirstOffset))
		if err := r.step(ctx, func(d *ddl.Editor) error { return d.DropTable(r.hidden, false).Err() }); err != nil {
			return at, err
		}
	}
}

func (r *Change) lockAndCopy(ctx context.Context) (none log.Position, _ error) {
	if err := r.step(ctx, r.create); err != nil { // first, or it would keep the lock of the catalog
		return none, err
	}
	locked, locks := lock.NewRetries(ctx, func() {})
	defer locks.Release(ctx)
	if r.Caller.Admin {
		locked = lock.WithPriority(locked)
	}
	claims := func() []lock.Claim { return []lock.Claim{lock.OnTable(r.Old.ID, lock.Update)} }
	if err := locks.Lock(locked, r.Materializer.Locks(), r.Caller.Name, claims); err != nil {
		return none, err
	}
	err := r.catchUp(ctx)
	if err == nil {
		r.ends, err = r.endsOf(r.Old)
	}
	if err == nil && r.afterTombstones(r.ends) > r.hidden.FirstOffset && r.Writer.Has(feature.Recovery) {
		err = errOvertaken
	}
	if err == nil {
		err = r.checkHistory(ctx)
	}
	if err == nil {
		err = r.copyAlone(ctx)
	}
	if err != nil {
		return none, err
	}
	return r.finish(locked)
}

// catchUp waits until each Raft group has its definitions, and this node has applied all writes to the table.
func (r *Change) catchUp(ctx context.Context) error {
	if err := r.Writer.CopyDefinitions(ctx); err != nil {
		return err
	}
	if err := r.Log.CatchUpWith(ctx, groupscope.GroupOf(r.Materializer.Catalog(), r.Old.ID)); err != nil {
		return err
	}
	return r.Materializer.AwaitLarge(ctx, r.Old.ID)
}

// endsOf returns the committed end offsets of t.
func (r *Change) endsOf(t *catalog.Table) ([]log.Offset, error) {
	if t.IsNew() {
		return startsOf(t), nil
	}
	v, err := r.Materializer.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	if v.Catalog().TableByID(t.ID) == nil {
		return nil, restart.ErrCatalogChanged
	}
	return v.Ends(t)
}

// checkUnwritten makes the statement start again if the table was written in spite of the lock.
func (r *Change) checkUnwritten() error {
	if r.ends == nil {
		return nil
	}
	now, err := r.endsOf(r.Old)
	if err == nil && !slices.Equal(now, r.ends) {
		return restart.ErrCatalogChanged
	}
	return err
}

// expecting makes apply reject a change if the table is altered or written after it was planned.
func (r *Change) expecting(change proposal.Change) proposal.Change {
	return func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		all, err := change(c)
		if err != nil || r.ends == nil {
			return all, err
		}
		d := ddl.Edit(c).ExpectUnchanged(c.TableByID(r.Old.ID))
		for i := 0; r.Writer.CanMigrate(r.Old) && i < len(r.ends); i++ {
			d.Add([]mutation.Mutation{catalog.ExpectEnd(log.Partition{Table: r.Old.ID, ID: log.PartitionID(i)}, r.ends[i])}, nil)
		}
		return d.Add(all, nil).Result()
	}
}

// seal makes the Raft group of the table reject writes to it, if the change of the catalog cannot expect
// its offsets yet. The seal of the copy tells readers that it has all rows.
func (r *Change) seal(ctx context.Context) error {
	if r.Transaction() != nil || r.Writer.CanMigrate(r.Old) {
		return nil
	}
	seal := catalog.Constraint{
		Name: r.Name, Expr: expr.Encode(expr.Literal{Value: datum.BoolOf(true)}), Unproven: true,
		Guard: &catalog.Guard{Node: r.Log.Node(), Statement: r.Name, Seals: true},
	}
	var sealed *catalog.Table
	if err := r.step(ctx, func(d *ddl.Editor) error {
		for _, id := range []log.TableID{r.Old.ID, r.hidden.ID} {
			if t := d.Catalog.TableByID(id); t != nil {
				a := ddl.Alter(t)
				d.Add(nil, a.AddCheck(seal)).ReplaceTable(a.Table(), r.Now)
			}
		}
		err := d.Apply()
		sealed = d.Catalog.TableByID(r.Old.ID)
		return err
	}); err != nil {
		return err
	}
	r.Old = sealed
	return r.catchUp(ctx)
}
