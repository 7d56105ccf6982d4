package log

import (
	"context"
	"errors"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
)

// FencedFold is a Fold of the first group whose changes of the catalog are followed by fences in the groups
// that they concern. A barrier of such a group can replace that of the first group.
type FencedFold interface {
	// CatalogFence returns the index in the first group that the applied fences of some groups need. ok is
	// false if some nodes may not write those fences.
	CatalogFence(groups GroupSet) (i Index, ok bool)
}

// freshness brings groups up to date together with the catalog.
type freshness struct{ log *Log }

func (f freshness) fence(groups GroupSet) (Index, bool) {
	if fold, ok := f.log.options.Fold.(FencedFold); ok {
		return fold.CatalogFence(groups)
	}
	return 0, false
}

// toAsk returns the groups whose barriers a request for some groups needs. The result is empty if any
// group will do.
func (f freshness) toAsk(groups GroupSet) GroupSet {
	served := f.log.Placement().Served()
	if _, ok := f.fence(0); !ok || served == CatalogGroup {
		groups |= CatalogGroup
	}
	return groups & served
}

// refresh waits for the barriers of some groups, or of any group if there are none, and returns the groups
// that have caught up. The error is that of CatchUp.Wait.
func (f freshness) refresh(ctx context.Context, groups GroupSet) (_ GroupSet, err error) {
	asking, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	if groups == 0 {
		groups, err = f.askAny(asking)
	} else {
		err = f.ask(asking, groups)
	}
	if err != nil && errors.Is(asking.Err(), context.DeadlineExceeded) {
		return 0, problem.New(problem.Timeout, "this node could not catch up with the cluster in time").
			WithHint("ask another node; writes need a majority of the nodes").Because(err)
	}
	return groups, err
}

// ask is refresh without a time limit, for at least one group. It extends the leases of the groups.
func (f freshness) ask(ctx context.Context, groups GroupSet) error {
	began, served := time.Since(leaseEpoch), groups&f.log.Placement().Served()
	_, err := f.log.barrierOf(ctx, groups, (*group).confirmReign)
	if err != nil {
		return err
	}
	if served &= f.log.Placement().Served(); served == 0 { // the barrier ignores a group that has left this node
		return f.ask(ctx, CatalogGroup)
	}
	if err := f.awaitFences(ctx, served); err != nil {
		return err
	}
	for g := range served.All() {
		f.log.lease[g-firstGroup].extend(began + leaseTime)
	}
	return nil
}

// awaitFences returns when the first group has reached the fences that some groups have applied.
func (f freshness) awaitFences(ctx context.Context, groups GroupSet) error {
	i, _ := f.fence(groups)
	return f.log.groups()[0].store.Wait(ctx, i)
}

// firstGroupPatience is how long askAny waits for the first group before it also asks the others.
const firstGroupPatience = 500 * time.Millisecond

// askAny returns the group that answers first. It prefers the first group, because another one may have
// missed an optional fence.
func (f freshness) askAny(ctx context.Context) (GroupSet, error) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		group GroupSet
		err   error
	}
	served, patient := f.log.Placement().Served(), f.log.groups()[0].hasLeader()
	answers := make(chan answer, len(f.log.lease))
	for g := range served.All() {
		asking.Go(func() {
			if g != firstGroup && patient && !clock.Sleep(ctx, firstGroupPatience) {
				return
			}
			group := GroupSet(0).With(g)
			if err := f.ask(ctx, group); err == nil || g == firstGroup {
				answers <- answer{group, err}
			}
		})
	}
	a := <-answers
	return a.group, a.err
}
