package subscribe

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/materializer"
)

var errStale = errors.New("subscribe: the caller may see other rows than before")

// rouse makes Next look again at what the caller may see.
func (s *Subscription) rouse() {
	s.stale.Store(true)
	s.wake()
}

// wake interrupts a Next that waits, so that it sees that stale is set.
func (s *Subscription) wake() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.cancel != nil {
		s.mu.cancel(errStale)
	}
	s.nudge()
}

// lookAgain finds out what the caller may see now. If that has changed the subscriber is told the
// difference or, if it does not have all rows yet, starts over. It returns errAltered if the query
// does not fit the table any more.
func (s *Subscription) lookAgain(ctx context.Context) error {
	if !s.stale.Swap(false) {
		return nil
	}
	t := s.registry.options.Materializer.Catalog().TableByID(s.table)
	if t == nil {
		return nil // followCatalog ends it
	}
	now, err := s.registry.look(ctx, s.caller.Caller(), t, s.sight.Load(), s.alarm)
	if err != nil {
		s.stale.Store(true)
		return err
	}
	s.fresh = true
	before := s.sight.Swap(now)
	now.replace(before)
	if _, err := s.query.recompile(t); err != nil {
		return err
	}
	if err := now.reader.mayRead(s.query); err != nil {
		return err
	}
	if restarted, err := s.followClaims(t); restarted || err != nil || now.owner == before.owner && now.text == before.text {
		return err
	}
	query, err := s.registry.queries.seenBy(s.query, t, now.visibility)
	if err != nil {
		return err
	}
	if s.result != nil {
		s.query = query
		s.result.replace(query)
		return nil
	}
	if s.canChangeOver(query) {
		if err = s.startChangeover(ctx, query); err == nil {
			return nil
		}
	}
	s.query = query
	s.startOverBecause(otherRows)
	return nil
}

// alarm makes the subscription look again soon. It is called with locks held.
func (s *Subscription) alarm() {
	s.stale.Store(true)
	s.registry.alarms.raise(s)
}

// isOutdated is called when there are events that the subscriber does not have yet. It reports whether
// something has changed before them that may hide them, and that s has not looked at. They are left
// alone then, and the next step looks again.
func (s *Subscription) isOutdated() bool {
	fresh := s.fresh
	s.fresh = false
	g := s.sight.Load()
	if fresh || len(g.watches) == 0 || !s.stale.Load() && !g.isBehind() {
		return false
	}
	s.stale.Store(true)
	return true
}

// startOverBecause makes the next Next start over with a reset.
func (s *Subscription) startOverBecause(reason string) {
	if s.result != nil {
		s.result.startOver(reason)
		return
	}
	s.closeView()
	s.closeChanges()
	s.closeChangeover()
	s.resetReason = reason
}

// seesOthers reports whether a caller with these rights may see other rows than s shows.
func (s *Subscription) seesOthers(c *materializer.Catalog, caller identity.Caller, t *materializer.Table) bool {
	g := s.sight.Load()
	return g != nil && !g.holds(c, caller, t)
}
