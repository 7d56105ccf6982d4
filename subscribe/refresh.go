package subscribe

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

var errStale = errors.New("subscribe: the caller may see other rows than before")

// invalidateVisibility makes Next re-evaluate what the caller may see.
func (s *Subscription) invalidateVisibility() {
	s.stale.Store(true)
	s.wake()
}

// wake interrupts a waiting Next, so that it notices that stale is set.
func (s *Subscription) wake() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.cancel != nil {
		s.mu.cancel(errStale)
	}
	s.signal()
}

// refreshVisibility re-evaluates what the caller may see. If that has changed, the subscriber
// receives the difference or, if it does not have all rows yet, starts over. It returns errAltered
// if the query no longer fits the table.
func (s *Subscription) refreshVisibility(ctx context.Context) error {
	if !s.stale.Swap(false) {
		return nil
	}
	if err := s.passFence(ctx); err != nil {
		s.stale.Store(true)
		return err
	}
	c := s.registry.options.Materializer.Catalog()
	if s.isReplaced(c, s.table) {
		return s.followName(ctx, c)
	}
	t := c.TableByID(s.table)
	if t == nil {
		return nil // followCatalog ends it
	}
	now, err := s.registry.evaluateVisibility(ctx, s.caller.Caller(), t, &s.request, s.statement, s.visibility.Load(), s.alarm)
	if err != nil {
		s.stale.Store(true)
		return err
	}
	before := s.visibility.Swap(now)
	now.replace(before)
	if _, err := s.query.recompile(t); err != nil {
		return err
	}
	if err := now.callerInfo.mayRead(s.query); err != nil {
		return err
	}
	if restarted, err := s.followClaims(t); restarted || err != nil {
		return err
	}
	return s.followVisibility(ctx, t)
}

// followVisibility brings the subscriber's rows in line with the current visibility state. t is the
// current definition of the table. If ctx ends, the next refreshVisibility repeats the attempt.
func (s *Subscription) followVisibility(ctx context.Context, t *catalog.Table) error {
	vs, query := s.visibility.Load(), s.query
	if s.changeover != nil {
		query = s.changeover.now
	}
	same := vs.owner == query.bound.owner && vs.text == query.bound.text
	var err error
	if !same {
		if query, err = s.registry.queries.withVisibility(s.query, t, vs.visibility); err != nil {
			return err
		}
	}
	switch {
	case s.result != nil && !same:
		s.query = query
		s.result.replace(query)
		return nil
	case same && (s.result != nil || s.resetReason != "" || s.inFiles):
		return nil
	case same && (s.changeover == nil || s.changeover.begun):
		// A membership may have been removed and restored.
		var interim []*liveQuery
		if interim, err = s.registry.interimQueries(ctx, vs, query, s.rowsPosition()); err == nil && len(interim) == 0 {
			return nil
		}
	}
	if err == nil && s.canChangeOver(query) {
		if err = s.startChangeover(ctx, query); err == nil {
			return nil
		}
	}
	if err != nil && isEndOf(ctx, err) {
		if s.changeover != nil && !s.changeover.begun {
			s.closeChangeover()
		}
		s.stale.Store(true)
		return err
	}
	s.query = query
	s.startOverBecause(otherRows)
	return nil
}

// checkResumed calls followVisibility for a new subscription that resumes with the tag of its
// query. The caller's visibility may have been different for part of the time since that position.
func (s *Subscription) checkResumed(ctx context.Context) error {
	history := s.request.Since != nil && *s.request.Since != Latest // uses the current privileges
	if !s.resumed || history || s.changeover != nil || len(s.visibility.Load().watches) == 0 {
		return nil
	}
	return s.followVisibility(ctx, s.query.table)
}

// rowsPosition returns the position of the rows that the subscriber has, or is being sent.
func (s *Subscription) rowsPosition() log.Position {
	if c := s.changeover; c != nil && c.begun {
		return s.tablePart(c.view.Position())
	}
	return s.tablePart(s.from.Max(s.ResumePosition()))
}

// tablePart returns the part of p for the Raft group of the table.
func (s *Subscription) tablePart(p log.Position) log.Position {
	return log.PositionOf(p.Part(s.registry.options.Log.GroupOf(log.Partition{Table: s.table})))
}

// alarm makes the subscription re-evaluate its visibility soon. It is called with locks held.
func (s *Subscription) alarm() {
	s.stale.Store(true)
	s.registry.alarms.raise(s)
}

// isOutdated is called after rows have been read and before they are sent. It reports whether a
// subquery set of the visibility state has changed or isFenced holds, which may hide the rows. In
// that case they are not sent, and the next step re-evaluates the visibility.
func (s *Subscription) isOutdated() bool {
	if len(s.visibility.Load().watches) == 0 && !s.isFenced() {
		return false
	}
	s.checkVisibility()
	return s.stale.Load()
}

// checkVisibility sets stale if isFenced holds or the log contains a change to a subquery set of
// the visibility state. The log must cover a view before that view is checked.
func (s *Subscription) checkVisibility() {
	if vs := s.visibility.Load(); s.isFenced() || vs.isBehind() && !s.stale.Load() && !s.registry.setsUnchanged(vs) {
		s.stale.Store(true)
	}
}

// mayBeOutdated is the variant of isOutdated for a feed, which must not read the log. The order of
// the checks matters: a feed raises its alarms before it stops being behind.
func (s *Subscription) mayBeOutdated() bool {
	return s.isFenced() || s.visibility.Load().isBehind() || s.stale.Load()
}

// startOverBecause makes the following call of Next start over with a reset.
func (s *Subscription) startOverBecause(reason string) {
	if s.result != nil {
		s.result.startOver(reason)
		return
	}
	s.closeView()
	s.closeChanges()
	s.closeChangeover()
	s.closeReplay()
	s.resetReason = reason
}

// visibilityDiffers reports whether a caller with these privileges may see different rows from
// those that s shows.
func (s *Subscription) visibilityDiffers(c *catalog.Catalog, caller identity.Caller, t *catalog.Table) bool {
	vs := s.visibility.Load()
	return vs != nil && !vs.isValidFor(c, caller, t)
}
