package http

import (
	"fmt"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestAcknowledgementOfAnotherStartHasNoEffect acknowledges, for bob's query, positions that were
// delivered to ann, and to bob before a reset. Some are at or after his own in the log.
func TestAcknowledgementOfAnotherStartHasNoEffect(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	const void = "0.0.100000000000000000"
	for _, groups := range []int{1, 3} {
		t.Run(fmt.Sprint(groups, " groups"), func(t *testing.T) {
			t.Parallel()
			root := newStackOfGroups(t, RequestLimits{}, groups)
			root.sql("CREATE USER ann; CREATE USER bob; CREATE TABLE jobs (id INT PRIMARY KEY); GRANT SUBSCRIBE ON jobs TO public")
			ann := root.serveAs(t, identity.Caller{Name: "ann", Access: identity.Connect | identity.Subscribe})
			bob := root.serveAs(t, identity.Caller{Name: "bob", Access: identity.Connect | identity.Subscribe})
			for i, query := range []string{"SELECT id FROM jobs", "SELECT id FROM jobs ORDER BY id LIMIT 5"} {
				root.sql("DELETE FROM jobs")
				name := fmt.Sprint("n", i)
				poll := func(s *stack, more ...string) wire.PollReply {
					return s.poll(append([]string{"name", name, "ack", "client", "sql", query}, more...)...)
				}
				expect := func(after, position, want string) wire.PollReply {
					t.Helper()
					bob.post("/v1/subscriptions/"+name+"/ack", wire.Ack{Position: position})
					reply := poll(bob, "poll", "0")
					if got := rowsOf(t, reply); got != want {
						t.Errorf("%s: after %s: %s, want %s", query, after, got, want)
					}
					return reply
				}
				ready := poll(ann, "poll", "0").Position
				root.sql("INSERT INTO jobs VALUES (1)")
				change := lastEventPosition(poll(ann, "from", ready, "poll", "60"))
				poll(bob, "from", void, "poll", "0")
				expect("ann's ready", ready, "reset row1 ready")
				expect("ann's change", change, "reset row1 ready")
				voided := expect("ann's latest position", poll(ann, "from", void, "poll", "0").Position, "reset row1 ready").Position
				poll(bob, "poll", "0")
				own := expect("a position before the reset", voided, "reset row1 ready").Position
				poll(bob, "from", own, "poll", "0")
				expect("his own position, from an earlier connection", own, "ready")
				if got := rowsOf(t, ann.poll("sql", query, "from", own, "poll", "0")); got != "ready" {
					t.Errorf("%s: a query without a name resumes with %s", query, got)
				}
			}
		})
	}
}

// TestEarlierAcknowledgementWithMoreGroupsHasNoEffect acknowledges a change, whose position names
// one Raft group, and then the earlier ready, whose position names all.
func TestEarlierAcknowledgementWithMoreGroupsHasNoEffect(t *testing.T) {
	t.Parallel()
	s := newStackOfGroups(t, RequestLimits{}, 3)
	s.sql("CREATE TABLE jobs (id INT PRIMARY KEY); INSERT INTO jobs VALUES (1)")
	ready := s.poll("name", "n", "ack", "client", "sql", "SELECT id FROM jobs", "poll", "0").Position
	s.sql("INSERT INTO jobs VALUES (2)")
	s.post("/v1/subscriptions/n/ack", wire.Ack{Position: lastEventPosition(s.poll("name", "n", "from", ready, "poll", "60"))})
	s.post("/v1/subscriptions/n/ack", wire.Ack{Position: ready})
	s.sql("INSERT INTO jobs VALUES (3)")
	if got := rowsOf(t, s.poll("name", "n", "poll", "60")); got != "ready insert3" {
		t.Errorf("got %s", got)
	}
}

func TestUnacknowledgedInitialRowsAreReset(t *testing.T) {
	t.Parallel()
	s := newStackOfGroups(t, RequestLimits{}, 1)
	s.sql("CREATE TABLE t (id INT PRIMARY KEY)")
	for i, query := range []string{"SELECT id FROM t", "SELECT id FROM t ORDER BY id LIMIT 5"} {
		for _, c := range []struct{ change, want string }{
			{"INSERT INTO t VALUES (1)", "row1 ready"},
			{"DELETE FROM t", "reset ready"},
		} {
			s.sql(c.change)
			if got := rowsOf(t, s.poll("name", fmt.Sprint("n", i), "ack", "client", "sql", query, "poll", "0")); got != c.want {
				t.Errorf("%s: after %s: %s, want %s", query, c.change, got, c.want)
			}
		}
	}
}
