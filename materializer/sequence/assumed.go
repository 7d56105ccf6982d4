package sequence

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// TakeAssuming returns a reserved value of q without confirming that this node still leads. Instead, a
// then also assumes that no other node has moved the counter. ok is false if the caller has to use Take.
func (s *Service) TakeAssuming(a *materializer.Assumption, q *catalog.Sequence) (v int64, ok bool) {
	cat := s.Catalog()
	key, err := cat.TableByID(catalog.SystemSequenceCounters).KeyMutation(mutation.Check, []datum.Value{datum.TextOf(q.Counter.ID)})
	if err != nil {
		return 0, false
	}
	leader := s.o.Log.LeaderOf(cat.GroupOf(key.Partition))
	if leader.Node() != s.o.Log.Node() {
		return 0, false
	}
	c := s.counter(q.Counter.ID)
	ok = a.RelyOn(key, func() (int64, bool) { return c.versionUnder(leader, &key) }, func() (taken bool) {
		v, taken = c.takeReserved(leader, &q.Counter)
		return taken
	})
	return v, ok
}

// versionUnder returns the version of the counter's row. ok is false unless a leader has written it, as far
// as this node has applied.
func (c *counter) versionUnder(leader log.Leader, key *mutation.Mutation) (version int64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	stored, err := c.o.Materializer.VersionAt(key.Address())
	return c.version, err == nil && c.loaded && c.leader == leader && stored == c.version
}
