package log

import (
	"context"
	"errors"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
)

// CatchUp is a barrier that the steps of one request share. It covers all groups unless it is limited.
// A nil CatchUp has nothing to wait for. It is safe for concurrent use.
type CatchUp struct {
	log *Log

	mu     sync.Mutex
	done   GroupSet          // the groups that have caught up
	needs  GroupSet          // the results of the scopes that were removed
	scopes []func() GroupSet // empty: it is not limited

	onCatalog func()    // see OnCatalog; may be nil
	catalogAt time.Time // when the first group had caught up
}

// NewCatchUp returns the barrier for a request that has just arrived. It is nil on a node without
// peers, which has applied all that it has acknowledged.
func (l *Log) NewCatchUp() *CatchUp {
	if !l.groups()[0].hasPeers() {
		return nil
	}
	return &CatchUp{log: l}
}

// CatchUpWith is CatchUp.Wait for the first group and some others.
func (l *Log) CatchUpWith(ctx context.Context, others GroupSet) error {
	if !l.groups()[0].hasPeers() {
		return nil
	}
	return l.barrierInTime(ctx, CatalogGroup|others)
}

// CanLimit reports whether Limit has any effect.
func (c *CatchUp) CanLimit() bool { return c != nil && len(c.log.groups()) > 1 }

// Limit restricts Wait to the first group and the groups that scope and all earlier scopes return. A
// scope may depend on the catalog, because Wait calls it again when the first group has caught up.
func (c *CatchUp) Limit(scope func() GroupSet) {
	if !c.CanLimit() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scopes = append(c.scopes, scope)
}

// missing returns the groups for which Wait has yet to wait.
func (c *CatchUp) missing() GroupSet {
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	rest := c.log.groups().set() &^ c.done
	if rest == 0 || len(c.scopes) == 0 {
		return rest
	}
	needs := c.needs | CatalogGroup
	for _, scope := range c.scopes {
		needs |= scope()
	}
	if c.done.Has(firstGroup) { // only the current statement can still meet a newer catalog
		c.needs, c.scopes = needs, c.scopes[len(c.scopes)-1:]
	}
	return rest & needs
}

// Needed reports whether Wait would ask the cluster.
func (c *CatchUp) Needed() bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	begun := c.done != 0
	c.mu.Unlock()
	return !begun || c.missing() != 0
}

// Wait returns when this node has applied every write to its groups that any node acknowledged before
// NewCatchUp. The error is a *problem.Error Timeout if no majority answers in time.
func (c *CatchUp) Wait(ctx context.Context) error {
	for missing := c.missing(); missing != 0; missing = c.missing() {
		if err := c.log.barrierInTime(ctx, missing); err != nil {
			return err
		}
		c.note(missing)
	}
	return nil
}

// note records that some groups have caught up.
func (c *CatchUp) note(groups GroupSet) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if groups.Has(firstGroup) && !c.done.Has(firstGroup) {
		c.catalogAt = clock.System{}.Now()
		if c.onCatalog != nil {
			c.onCatalog()
		}
	}
	c.done |= groups
}

// OnCatalog makes Wait call f, instead of any earlier function, when the first group has caught up. It
// reports false if that has happened already, or if there is no leader to ask. f must not use c.
func (c *CatchUp) OnCatalog(f func()) bool {
	if c == nil || c.log.Leader().Replica == 0 {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.onCatalog = f
	return !c.done.Has(firstGroup)
}

// sharingTime is how long the steps of a request share a barrier. A client cannot tell when they begin, so
// it only keeps a long request on an isolated node from continuing with old data.
const sharingTime = time.Second

// ReplacesLease reports whether the first group has caught up, so that the request need not call
// RenewLease as well.
func (c *CatchUp) ReplacesLease() bool {
	passed, recent := c.catalogState()
	return passed && recent
}

// Passed returns the groups that have caught up, if that was recently.
func (c *CatchUp) Passed() GroupSet {
	if !c.ReplacesLease() {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.done
}

// NextCatchUp returns the barrier for the next statement of a request whose barrier is c, which may be nil.
func (l *Log) NextCatchUp(c *CatchUp) *CatchUp {
	if passed, recent := c.catalogState(); c == nil || passed && !recent {
		return l.NewCatchUp()
	}
	return c
}

// catalogState reports whether the first group has caught up, and whether that was within sharingTime.
func (c *CatchUp) catalogState() (passed, recent bool) {
	if c == nil {
		return false, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.done.Has(firstGroup), time.Since(c.catalogAt) < sharingTime
}

// barrierInTime is a barrier of some groups with the time limit and the error of Wait. If it includes
// the first group, it extends the lease.
func (l *Log) barrierInTime(ctx context.Context, s GroupSet) error {
	asking, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	began := time.Since(leaseEpoch)
	_, err := l.barrierOf(asking, s, (*group).barrier)
	if err == nil && s.Has(firstGroup) {
		l.lease.extend(began + leaseTime)
	}
	if err != nil && errors.Is(asking.Err(), context.DeadlineExceeded) {
		return problem.New(problem.Timeout, "this node could not catch up with the cluster in time").
			WithHint("ask another node; writes need a majority of the nodes").Because(err)
	}
	return err
}
