package isolation

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/query/view/align"
)

// A commit whose guards are rejected waits a little longer each time, and gives up after about a minute.
const (
	maxAttempts = 1200
	maxDelay    = 50 * time.Millisecond
)

// Propose writes the batch of a transaction with guards as its first mutations. The rejection.Refusal of
// its error counts them.
type Propose = func(ctx context.Context, guards []mutation.Mutation) error

// Claims returns the locks that a commit to a Raft group must hold and confirm. x may be nil.
//
// Apply can check only the locks of that group. A commit that has read others therefore excludes all
// serializable commits from its own, so that none can precede it after it has lost another lock.
func (x *Transaction) Claims(group log.GroupID) (claims []lock.Claim) {
	if !x.IsSerializable() || x.log.Groups() == 1 {
		return nil
	}
	modes := make(map[log.GroupID]lock.Mode)
	for _, id := range slices.Concat(x.tables(), x.sources()) {
		modes[x.groupOf(id)] = lock.Update
	}
	if modes[group] = lock.Update; len(modes) == 1 {
		modes[group] = lock.KeyShare
	}
	for _, g := range slices.Sorted(maps.Keys(modes)) {
		claims = append(claims, lock.OnGroup(g, modes[g]))
	}
	return claims
}

// Commit validates the reads and calls propose, until apply accepts the guards. group is the Raft group of
// the changes. After an error of its own, nothing was written. x may be nil.
func (x *Transaction) Commit(ctx context.Context, group log.GroupID, propose Propose) error {
	if x == nil || len(x.reads) == 0 {
		return propose(ctx, nil)
	}
	c := &commit{Transaction: x, group: group, validated: map[log.TableID][]log.Offset{}}
	used := x.groupsOf(x.Catalog, x.tables()).With(group)
	if len(x.Claims(group)) > 1 {
		if err := x.log.CatchUpWith(ctx, used); err != nil {
			return err
		}
	}
	defer c.resume()
	for attempt := range maxAttempts {
		guards, err := c.validate(ctx)
		if err != nil {
			return err
		}
		err = propose(ctx, guards)
		refusal, refused := errors.AsType[*rejection.Refusal](err)
		if !refused || refusal.Mutation >= len(guards) {
			return err
		}
		if attempt > 0 { // the first rejection is often a real conflict
			ctx = c.pause(ctx, guards[refusal.Mutation].Partition.Table)
			clock.Sleep(ctx, min(time.Duration(attempt)*time.Millisecond, maxDelay))
		}
		if err := cmp.Or(ctx.Err(), x.log.CatchUpWith(ctx, used)); err != nil {
			return err
		}
	}
	return Conflict("the tables that the transaction has read change too often to validate it")
}

// validateUntil fails if a change up to a position affects a read.
func (x *Transaction) validateUntil(ctx context.Context, at log.Position) error {
	if err := x.log.Wait(ctx, at); err != nil {
		return err
	}
	for _, r := range x.reads {
		from, err := x.Ends(r.table)
		if err != nil {
			return err
		}
		until, err := x.log.EndsAt(r.table.ID, r.table.Partitions, at)
		if err != nil {
			return ErrExpired
		}
		if err := r.validate(ctx, x.log, from, until); err != nil {
			return err
		}
	}
	return nil
}

func (x *Transaction) tables() []log.TableID { return slices.Sorted(maps.Keys(x.reads)) }

func (x *Transaction) groupOf(id log.TableID) log.GroupID {
	return x.log.GroupOf(log.Partition{Table: id})
}

// sources returns the materialized views that were read, and the tables whose writes can change them.
func (x *Transaction) sources() []log.TableID {
	return align.Upstream(x.Catalog, slices.DeleteFunc(x.tables(), func(id log.TableID) bool { return !x.reads[id].table.IsMaterialized() }))
}

// commit is one call of Commit.
type commit struct {
	*Transaction
	group     log.GroupID
	validated map[log.TableID][]log.Offset // the ends up to which no change affects the reads
	pauses    map[log.TableID]pause
}

type pause struct {
	ended  func() error
	resume func()
}

// pause delays the other writers of a table, and returns a context whose writes pass.
func (c *commit) pause(ctx context.Context, id log.TableID) context.Context {
	if c.pauses == nil {
		c.pauses, ctx = map[log.TableID]pause{}, lock.Unpaused(ctx)
	}
	if p, ok := c.pauses[id]; !ok || p.ended() != nil {
		paused, resume := c.state.Locks().Pause(ctx, align.Upstream(c.Catalog, []log.TableID{id}))
		c.pauses[id] = pause{paused.Err, resume}
	}
	return ctx
}

func (c *commit) resume() {
	for _, p := range c.pauses {
		p.resume()
	}
}

// validate tests the changes that this node has applied, and returns the guards against later ones.
func (c *commit) validate(ctx context.Context) (_ []mutation.Mutation, err error) {
	var g guards
	if err := c.awaitViews(ctx, &g); err != nil {
		return nil, err
	}
	if g.view, err = c.state.WholeView(ctx, c.tables()...); err != nil {
		return nil, err
	}
	defer g.view.Close()
	if g.view.FeatureVersion() >= feature.Recovery {
		g.budget = guardBudget
	}
	if err := c.log.Wait(ctx, g.view.Position()); err != nil {
		return nil, err
	}
	for _, id := range c.tables() {
		if err := c.validateTable(ctx, &g, id); err != nil {
			return nil, err
		}
	}
	return g.list, nil
}

func (c *commit) validateTable(ctx context.Context, g *guards, id log.TableID) error {
	t, then := g.view.Catalog().TableByID(id), c.Catalog.TableByID(id)
	if t == nil || then == nil || !c.reads[id].follow(t, then) {
		return errRedefined
	}
	from, err := c.Ends(t)
	if err != nil {
		return err
	}
	if later := c.validated[id]; later != nil {
		from = later
	}
	until, err := g.view.Ends(t)
	if err == nil {
		err = c.reads[id].validate(ctx, c.log, from, until)
	}
	if err == nil && c.groupOf(id) == c.group {
		g.add(t, c.reads[id], until)
	}
	c.validated[id] = until
	return err
}

// awaitViews lets the views that were read catch up. A change of a source counts from its own commit on, so the
// sources are guarded as they were before the wait.
func (c *commit) awaitViews(ctx context.Context, g *guards) error {
	sources := c.sources()
	if len(sources) == 0 {
		return nil
	}
	v, err := c.state.WholeView(ctx, sources...)
	if err != nil {
		return err
	}
	defer v.Close()
	for _, id := range sources {
		switch t := v.Catalog().TableByID(id); {
		case t == nil:
			err = errRedefined
		case t.IsMaterialized():
			if c.reads[id] != nil {
				err = c.state.Readiness().AwaitView(ctx, t)
			}
		case c.groupOf(id) == c.group:
			var ends []log.Offset
			ends, err = v.Ends(t)
			g.addWhole(t, ends)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
