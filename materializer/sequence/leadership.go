package sequence

import (
	"context"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/premise"
)

// TakeOnPremise implements drafting.Counters. It succeeds on a leader that has a reserved value, but would
// need a barrier for Take.
func (s *Service) TakeOnPremise(q *catalog.Sequence, premises *premise.Set) (int64, bool) {
	group := q.Counter.Group()
	leader, leads := s.leads(group)
	if !leads || s.hasLease(group) {
		return 0, false
	}
	c := s.counter(q.Counter.ID)
	v, ok := c.takeReserved(leader, &q.Counter)
	if ok {
		premises.Add(leadership{s, c, group, leader})
	}
	return v, ok
}

// leadership is the premise that no later leader has handed out values of a counter.
type leadership struct {
	service *Service
	counter *counter
	group   log.GroupID
	leader  log.Leader
}

// Check implements premise.Premise. A later leader writes the row before it hands out a value.
func (l leadership) Check(in log.GroupID) (none mutation.Mutation, _ bool) {
	c := l.counter
	if in != l.group || !c.mu.TryLock() {
		return none, false
	}
	defer c.mu.Unlock()
	if !c.loaded || c.leader != l.leader {
		return none, false
	}
	t := l.service.Catalog().TableByID(catalog.SystemSequenceCounters)
	m, err := t.KeyMutation(mutation.Check, []datum.Value{datum.TextOf(c.rules.ID)})
	m.Version = c.version
	return m, err == nil
}

// Holds implements premise.Premise.
func (l leadership) Holds(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	if err := l.service.renewLease(ctx, l.group); err != nil {
		return false, errNoLeader.Because(err)
	}
	now, _ := l.service.leads(l.group)
	return now == l.leader, nil
}
