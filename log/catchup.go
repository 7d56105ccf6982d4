package log

import (
	"context"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// CatchUp is a barrier that the steps of one request share. It covers the catalog, and all groups unless
// it is limited. A nil CatchUp has nothing to wait for. It is safe for concurrent use.
type CatchUp struct {
	*sharedBarrier
	deferral *Deferral // nil unless it is a result of Deferral.Defer
	deferred GroupSet  // the groups whose barrier deferral has begun; guarded by mu
}

// sharedBarrier is the state of a CatchUp and of those that Deferral.Defer derives from it.
type sharedBarrier struct {
	log *Log

	mu     sync.Mutex
	done   GroupSet          // the groups that have caught up, and with them the catalog
	needs  GroupSet          // the results of scopes so far
	scopes []func() GroupSet // empty: it is not limited
	called int               // the number of scopes whose result is in needs

	onCatalog func()    // see OnCatalog; may be nil
	catalogAt time.Time // when the catalog had caught up
}

// NewCatchUp returns the barrier for a request that has just arrived. It is nil on a node without
// peers, which has applied all that it has acknowledged.
func (l *Log) NewCatchUp() *CatchUp {
	if !l.groups()[0].hasPeers() {
		return nil
	}
	return &CatchUp{sharedBarrier: &sharedBarrier{log: l}}
}

// CatchUpWith is CatchUp.Wait for the first group and some others.
func (l *Log) CatchUpWith(ctx context.Context, others GroupSet) error {
	if !l.groups()[0].hasPeers() {
		return nil
	}
	return l.barrierInTime(ctx, CatalogGroup|others)
}

// barrierInTime is a barrier of some groups with the time limit and the error of Wait. It extends their leases.
func (l *Log) barrierInTime(ctx context.Context, s GroupSet) error {
	_, err := freshness{l}.refresh(ctx, s)
	return err
}

// CanLimit reports whether Limit has any effect.
func (c *CatchUp) CanLimit() bool { return c != nil && len(c.log.groups()) > 1 }

// Limit restricts Wait to the groups that scope and all earlier scopes return. If there are none, any
// group can confirm the catalog. A scope may depend on the catalog, because Wait calls it again when
// the catalog has caught up.
func (c *CatchUp) Limit(scope func() GroupSet) {
	if !c.CanLimit() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scopes = append(c.scopes, scope)
}

// Named returns the groups that the scopes have named so far, or all groups if there is no scope.
func (c *CatchUp) Named() GroupSet {
	if c == nil {
		return AllGroups
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.namedLocked(max(0, c.called-1))
}

// namedLocked calls the scopes from an index on.
func (c *CatchUp) namedLocked(from int) GroupSet {
	if len(c.scopes) == 0 {
		return AllGroups
	}
	for _, scope := range c.scopes[from:] {
		c.needs |= scope()
	}
	c.called = len(c.scopes)
	return c.needs
}

// missing reports whether Wait has yet to wait, and for which groups. The set is empty if any group will do.
func (c *CatchUp) missing() (GroupSet, bool) {
	if c == nil {
		return 0, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	passed := c.done | c.deferred
	if c.log.Placement().Served()&^passed == 0 {
		return 0, false
	}
	rest := freshness{c.log}.toAsk(c.namedLocked(0)) &^ passed
	if passed != 0 && len(c.scopes) > 1 { // only the current statement can still meet a newer catalog
		c.scopes, c.called = c.scopes[len(c.scopes)-1:], 1
	}
	return rest, rest != 0 || passed == 0
}

// Needed reports whether Wait would ask the cluster.
func (c *CatchUp) Needed() bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	begun := c.done|c.deferred != 0
	c.mu.Unlock()
	if !begun {
		return true
	}
	_, needed := c.missing()
	return needed
}

// Wait returns when this node has applied every write to its groups that any node acknowledged before
// NewCatchUp, and the changes of the catalog that concern them. The error is a *problem.Error Timeout if
// no majority answers in time. See also Deferral.Defer.
func (c *CatchUp) Wait(ctx context.Context) error {
	for missing, needed := c.missing(); needed; missing, needed = c.missing() {
		if c.deferral.begin(ctx, c, missing) {
			continue
		}
		if err := c.pass(ctx, missing); err != nil {
			return err
		}
	}
	return nil
}

// pass waits for the barrier of some groups, and records that they have caught up.
func (c *sharedBarrier) pass(ctx context.Context, groups GroupSet) error {
	groups, err := freshness{c.log}.refresh(ctx, groups)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done == 0 {
		c.catalogAt = clock.System{}.Now()
		if c.onCatalog != nil {
			c.onCatalog()
		}
	}
	c.done |= groups
	return nil
}

// OnCatalog makes Wait call f, instead of any earlier function, when the catalog has caught up. It
// reports false if that has happened already. f must not use c.
func (c *CatchUp) OnCatalog(f func()) bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.onCatalog = f
	return c.done == 0
}

// sharingTime is how long the steps of a request share a barrier. A client cannot tell when they begin, so
// it only keeps a long request on an isolated node from continuing with old data.
const sharingTime = time.Second

// Passed returns the groups that have recently caught up, or for which a Deferral confirms that later.
func (c *CatchUp) Passed() GroupSet {
	covered, _ := c.state()
	return covered
}

// Lease returns the lease that the request needs to plan a write. It is the zero Lease if the barrier
// has recently passed.
func (c *CatchUp) Lease() Lease {
	if c == nil || c.Passed() != 0 && !c.Needed() {
		return Lease{}
	}
	return Lease{log: c.log, groups: c.Named}
}

// NextCatchUp returns the barrier for the next statement of a request whose barrier is c, which may be nil.
func (l *Log) NextCatchUp(c *CatchUp) *CatchUp {
	if _, expired := c.state(); c == nil || expired {
		return l.NewCatchUp()
	}
	return c
}

// state returns the groups that c covers. There are none if it has passed more than sharingTime ago.
func (c *CatchUp) state() (covered GroupSet, expired bool) {
	if c == nil {
		return 0, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done != 0 && time.Since(c.catalogAt) >= sharingTime {
		return 0, true
	}
	return c.done | c.deferred, false
}
