package isolation

import (
	"context"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/lock"
)

// onGroup returns a claim on the serializable commits of a Raft group, which hold it in the mode KeyShare.
func onGroup(g log.GroupID, m lock.Mode) lock.Claim {
	return lock.OnKey(fmt.Sprintf("serializable/%d", g), m)
}

// NewView returns a state that can be the snapshot of x, and in which some tables are whole.
//
// A node of a cluster applies each Raft group with its own delay. A serializable snapshot must have the
// serializable commits of one instant, so at most one group may add any while the node catches up.
func (x *Transaction) NewView(ctx context.Context, tables ...log.TableID) (*materializer.View, error) {
	if !x.IsSerializable() || x.log.Groups() == 1 || !x.log.NewCatchUp().Needed() {
		return x.state.WholeView(ctx, tables...)
	}
	v, err := x.quietView(ctx, tables)
	for errors.Is(err, errBusy) || problem.Is(err, problem.Serialization) { // the latter is lock.ErrLost of any node
		v, err = x.lockedView(ctx, tables)
	}
	return v, err
}

var errBusy = errors.New("isolation: several groups have advanced")

// quietView is NewView without locks. It may fail with errBusy.
func (x *Transaction) quietView(ctx context.Context, tables []log.TableID) (*materializer.View, error) {
	before := x.state.Position()
	return x.confirmedView(ctx, tables, func() error {
		if err := x.log.NewCatchUp().Wait(ctx); err != nil {
			return err
		}
		advanced := 0
		for part := range x.state.Position().All() {
			if part != before.Part(part.Group) {
				advanced++
			}
		}
		if advanced > 1 {
			return errBusy
		}
		return nil
	})
}

// lockedView is NewView while the serializable commits of all groups but the first wait.
func (x *Transaction) lockedView(ctx context.Context, tables []log.TableID) (*materializer.View, error) {
	var claims []lock.Claim
	for g := 2; g <= x.log.Groups(); g++ {
		claims = append(claims, onGroup(log.GroupID(g), lock.Update))
	}
	owner := x.state.Locks().NewOwner(x.user, lock.Transaction)
	defer owner.Release(ctx)
	if err := owner.Acquire(ctx, claims...); err != nil {
		return nil, err
	}
	return x.confirmedView(ctx, tables, func() error {
		_, err := owner.Confirm(ctx)
		return err
	})
}

// confirmedView catches up with the cluster, takes a view, and returns it unless confirm then fails.
func (x *Transaction) confirmedView(ctx context.Context, tables []log.TableID, confirm func() error) (*materializer.View, error) {
	if err := x.log.NewCatchUp().Wait(ctx); err != nil {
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
