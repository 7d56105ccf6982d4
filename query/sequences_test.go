package query

import (
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/sequence"
)

type steppedClock struct{ now time.Time }

func (c *steppedClock) Now() time.Time { return c.now }

// newLeader returns another service that believes that it leads.
func (s *stack) newLeader(c clock.Clock) *sequence.Service {
	return sequence.New(sequence.Options{Log: s.log, Materializer: s.state, Writer: s.Writer, Clock: c})
}

func TestTwoLeadersShareNoSequenceValue(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE SEQUENCE s")
	q := s.state.Catalog().Sequence("default", "s")
	leaders := []*sequence.Service{s.newLeader(fixedClock{}), s.newLeader(fixedClock{})}
	seen := map[int64]bool{}
	for i := range 1000 {
		v, _, err := leaders[i%2].Take(t.Context(), q, 1, false)
		if err != nil || seen[v] {
			t.Fatalf("value %d is %d, seen before: %t, error: %v", i, v, seen[v], err)
		}
		if seen[v] = true; i%300 == 0 { // giving values back must not undo the other's reservation
			leaders[0].Close()
		}
	}
}

func TestSequenceHasNoGapAfterShutdown(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE SEQUENCE s; SELECT nextval('s')")
	s.must(s.Close())
	s.openEngine()
	if got := s.exec("SELECT nextval($1)", datum.TextOf("s")).lines(); got != "2\n" {
		t.Errorf("the second value is %s", got)
	}
	if got := s.exec("SELECT setval($1, i + $2), nextval($1) FROM range(1) r(i)", datum.TextOf("s"), datum.IntOf(datum.BigInt, 7)).lines(); got != "7 | 8\n" {
		t.Errorf("after setval to 7: %s", got)
	}
}

func TestUnusedCountersAreRemoved(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE SEQUENCE kept; CREATE SEQUENCE dropped; SELECT nextval('kept'), nextval('dropped'); DROP SEQUENCE dropped")
	c := &steppedClock{fixedClock{}.Now()}
	leader := s.newLeader(c)
	for day, want := range []string{"2", "1", "1"} {
		_, err := leader.Position(t.Context(), s.state.Catalog().Sequence("default", "kept"))
		s.must(err)
		if got := s.exec("SELECT count(*) FROM system.sequence_counters").lines(); got != want+"\n" {
			t.Errorf("day %d: %s counters, want %s", day, got, want)
		}
		c.now = c.now.AddDate(0, 0, 1)
	}
}
