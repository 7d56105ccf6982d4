package isolation

import (
	"context"
	"errors"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/view/align"
)

// NewView returns a state that can be the snapshot of x, and in which some tables are whole.
//
// Nobody knows which Raft groups the transaction will read. The state is current in the groups of the
// tables, and in all other served groups that have a leader.
func (x *Transaction) NewView(ctx context.Context, tables ...log.TableID) (*materializer.View, error) {
	if x.log.Groups() == 1 || x.log.NewCatchUp() == nil {
		x.caughtUp = log.AllGroups
		return x.state.WholeView(ctx, tables...)
	}
	needed := x.groupsOf(x.state.Catalog(), tables)
	if !x.IsSerializable() && needed&^x.caughtUp == 0 {
		return x.state.WholeView(ctx, tables...)
	}
	for groups := x.log.Placement().Served(); ; groups = needed | x.ledGroups() {
		led, stop := x.whileLed(ctx, groups&^needed)
		v, err := x.viewOf(led, groups, tables)
		stop()
		if err == nil {
			x.caughtUp = groups
		}
		if err == nil || !errors.Is(context.Cause(led), errLeaderless) {
			return v, err
		}
	}
}

// groupsOf returns the first group, and the served groups that have the rows of some tables or their sources.
func (x *Transaction) groupsOf(c *catalog.Catalog, tables []log.TableID) log.GroupSet {
	groups := log.CatalogGroup
	for _, id := range align.Upstream(c, tables) {
		groups = groups.With(x.groupOf(id))
		if t := c.TableByID(id); t != nil && id < catalog.FirstUserTable && t.Partitions > 1 {
			groups = log.AllGroups
		}
	}
	return groups & x.log.Placement().Served()
}

// ledGroups returns the served groups that have a leader.
func (x *Transaction) ledGroups() (led log.GroupSet) {
	for g := range x.log.Placement().Served().All() {
		if x.log.LeaderOf(g).Replica != 0 {
			led = led.With(g)
		}
	}
	return led
}

// A snapshot omits a group that has had no leader at electionPolls checks in a row. Most elections are shorter.
const (
	leaderPoll    = 50 * time.Millisecond
	electionPolls = 5
)

// whileLed returns a context that ends with errLeaderless when one of some groups remains without a leader.
func (x *Transaction) whileLed(ctx context.Context, groups log.GroupSet) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		defer cancel(errLeaderless)
		for missed := 0; missed < electionPolls && clock.Sleep(ctx, leaderPoll); {
			if missed++; groups&^x.ledGroups() == 0 {
				missed = 0
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// viewOf is NewView for some groups.
//
// A node of a cluster applies each Raft group with its own delay. A serializable snapshot must have the
// serializable commits of one instant, so at most one group may add any while the node catches up.
func (x *Transaction) viewOf(ctx context.Context, groups log.GroupSet, tables []log.TableID) (*materializer.View, error) {
	if !x.IsSerializable() {
		return x.confirmedView(ctx, groups, tables, func() error { return nil })
	}
	v, err := x.quietView(ctx, groups, tables)
	for ctx.Err() == nil && (errors.Is(err, errBusy) || problem.Is(err, problem.Serialization)) { // the latter is lock.ErrLost of any node
		v, err = x.lockedView(ctx, groups, tables)
	}
	if errors.Is(err, errBusy) {
		return nil, context.Cause(ctx)
	}
	return v, err
}

var errBusy = errors.New("isolation: the snapshot needs locks")

// quietView is viewOf without locks. It fails with errBusy if several groups have advanced, or if a commit
// that has lost the lock on a group which it has read may still be in flight.
func (x *Transaction) quietView(ctx context.Context, groups log.GroupSet, tables []log.TableID) (*materializer.View, error) {
	before := x.state.Position()
	return x.confirmedView(ctx, groups, tables, func() error {
		if err := x.log.CatchUpWith(ctx, groups); err != nil {
			return err
		}
		advanced := 0
		for part := range groups.Of(x.state.Position()).All() {
			if part != before.Part(part.Group) {
				advanced++
			}
		}
		if settled, _ := x.state.Locks().Settled(groups); advanced > 1 || !settled {
			return errBusy
		}
		return nil
	})
}

// lockedView is viewOf while the serializable commits wait, except those within the first group.
func (x *Transaction) lockedView(ctx context.Context, groups log.GroupSet, tables []log.TableID) (*materializer.View, error) {
	claims := []lock.Claim{lock.OnGroup(1, lock.KeyShare)}
	for g := range (groups &^ log.CatalogGroup).All() {
		claims = append(claims, lock.OnGroup(g, lock.Update))
	}
	_, settle := x.state.Locks().Settled(groups)
	owner := x.state.Locks().NewOwner(x.user, lock.Transaction)
	defer owner.Release(ctx)
	if err := owner.Acquire(ctx, claims...); err != nil {
		return nil, err
	}
	return x.confirmedView(ctx, groups, tables, func() error {
		_, err := owner.Confirm(ctx)
		if err == nil {
			settle()
		}
		return err
	})
}

// confirmedView catches up with some groups, takes a view, and returns it unless confirm then fails.
func (x *Transaction) confirmedView(ctx context.Context, groups log.GroupSet, tables []log.TableID, confirm func() error) (*materializer.View, error) {
	if err := x.log.CatchUpWith(ctx, groups); err != nil {
		return nil, err
	}
	v, err := x.state.WholeView(ctx, tables...)
	if err != nil {
		return nil, err
	}
	if err := confirm(); err != nil {
		v.Close()
		return nil, err
	}
	return v, nil
}
