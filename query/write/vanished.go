package write

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/write/returning"
)

// errVanished reports that a row was deleted during a wait for its lock. It may have got another key,
// so the search is repeated, up to maxSearches times.
var errVanished = errors.New("write: a row has vanished")

const maxSearches = 8

// maxTraced is the number of changes that one search reads from the log to find deletions of its rows.
// Beyond it, another search is cheaper, and that finds the rows locked.
const maxTraced = 1000

// awaitFound waits for the transactions that are deleting the found rows.
func (c *changer) awaitFound(ctx context.Context, w *writing) error {
	if w.sum.Batches > 0 || c.searches >= maxSearches || c.Isolation != nil {
		return nil
	}
	x := c.Interactive()
	if c.isLarge() || x != nil && x.outgrows(x.checkFits(len(c.batch.Mutations), sizeOf(c.batch.Mutations))) {
		return c.awaitLarge(ctx)
	}
	if waited, err := c.awaitRows(ctx); x != nil && x.outgrows(err) {
		return c.awaitLarge(ctx)
	} else if !waited || err != nil {
		return err
	}
	if now := c.Catalog(c.Materializer).TableByID(c.table.ID); now == nil || !now.OnlyIndexesBuiltSince(c.table) {
		return restart.ErrCatalogChanged
	}
	for i := range c.batch.Mutations {
		if err := c.checkRemains(ctx, c.batch.Mutations[i].Address(), c.versions[i]+1); err != nil {
			return err
		}
	}
	return nil
}

// checkRemains returns errVanished if another transaction has deleted a found row at an offset or later.
func (c *changer) checkRemains(ctx context.Context, at mutation.Address, since log.Offset) error {
	if c.Changes().Changed(at) {
		return nil
	}
	return c.Materializer.RetryAfterCommit(ctx, func() error {
		gone, err := c.deletedSince(at, since, &c.traced)
		if gone && err == nil {
			return errVanished
		}
		return cmp.Or(err, ctx.Err())
	})
}

// awaitLarge is awaitFound for a large statement.
func (c *changer) awaitLarge(ctx context.Context) error {
	if c.aside == nil && len(c.batch.Mutations) == 0 {
		return nil
	}
	if err := c.setAside(c.batch, nil); err != nil {
		return err
	}
	c.batch.Mutations = nil
	if err := c.escalate(ctx, c.table); err != nil {
		return err
	}
	if err := c.awaitAside(ctx); err != nil {
		return err
	}
	now, err := c.table.Ends(c.Materializer.End)
	switch {
	case err != nil || slices.Equal(now, c.ends):
		return err
	case c.Interactive().Locks.Excludes(c.table.ID):
		c.searches = maxSearches // nobody else can write now
		return errVanished
	case c.ends == nil: // the transaction was in memory during the search
		return errVanished
	}
	return c.aside.each(func(r *spooled) error { return c.checkRemains(ctx, r.Address(), c.ends[r.Partition.ID]) })
}

// awaitAside is awaitRows for the mutations that were set aside.
func (c *changer) awaitAside(ctx context.Context) error {
	x := c.Interactive()
	mark := c.ownMark()
	if yielded, err := c.yielding(ctx, func(ctx context.Context) error { return c.lockAside(ctx, c.table) }); yielded || err != nil {
		return cmp.Or(err, errVanished)
	}
	if c.awaited = true; authorize.For(x.Catalog(), c.Caller).HasPoliciesFor(c.table) { // they may still exclude the rows
		x.Locks.ReleaseFrom(ctx, mark)
	}
	return nil
}

// deletedSince reports whether the row at an address was deleted at an offset or later, even if
// another row has its key now. It counts the changes that it reads in traced, which may be nil, and
// also reports true if they exceed maxTraced.
func (e *Engine) deletedSince(at mutation.Address, since log.Offset, traced *int) (bool, error) {
	version, err := e.Materializer.VersionAt(at)
	if err != nil || version == problem.NoVersion {
		return true, err
	}
	for offset := log.Offset(version); offset >= since; {
		if traced != nil && *traced == maxTraced {
			return true, nil
		} else if traced != nil {
			*traced++
		}
		c, unread := new(returning.ChangeReader).Read(e.Log, mutation.Applied{Partition: at.Partition, Offset: offset}, false)
		if unread != nil || !c.HasPrevious {
			return true, nil //nolint:nilerr // in doubt, the search is repeated
		}
		offset = c.Previous
	}
	return false, nil
}

// awaitRows reports whether it may have waited.
func (c *changer) awaitRows(ctx context.Context) (waited bool, err error) {
	table := lock.OnTable(c.table.ID, lock.KeyShare)
	claims := func() (all []lock.Claim) {
		waited, all = true, []lock.Claim{table}
		for i := range c.batch.Mutations {
			claim, _ := materializer.RowClaim(c.table, c.batch.Mutations[i].Op, c.batch.Mutations[i].Address())
			all = append(all, claim)
		}
		return all
	}
	if x := c.Interactive(); x != nil {
		if authorize.For(x.Catalog(), c.Caller).HasPoliciesFor(c.table) { // they may still exclude the rows
			return true, x.Locks.Await(ctx, c.table, claims())
		}
		return true, x.Locks.Lock(ctx, claims()...)
	}
	pass, err := c.Materializer.Locks().Admit(ctx, []*mutation.Batch{&c.batch.Batch}, claims, table)
	pass.Done(ctx)
	return waited, err
}
