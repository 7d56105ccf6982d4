package http

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/security/identity"
)

// newRooms returns a server on which ann sees the rows of app.t in room 1.
func newRooms(t *testing.T) (root, ann *stack) {
	t.Helper()
	root, ann, _ = newTeam(t)
	root.sql(`CREATE TABLE app.t (id INT PRIMARY KEY, room INT); CREATE TABLE app.m (room INT, member TEXT, PRIMARY KEY (member, room));
		CREATE POLICY p ON app.t USING (room IN (SELECT room FROM app.m WHERE member = current_user_id()));
		INSERT INTO app.m VALUES (1, 'ann'); INSERT INTO app.t VALUES (1, 1), (2, 2)`)
	return root, ann
}

// TestResetOfANamedQueryIsRemembered restores the memberships of the stored position after the
// consumer has discarded its rows.
func TestResetOfANamedQueryIsRemembered(t *testing.T) {
	t.Parallel()
	for _, form := range []func(string) string{strings.Clone, untagged} {
		root, ann := newRooms(t)
		at := ann.poll("name", "n", "ack", "client", "sql", "SELECT count(*) AS id FROM app.t", "poll", "0").Position
		ann.post("/v1/subscriptions/n/ack", wire.Ack{Position: at})
		var reply wire.PollReply
		for _, c := range []struct{ change, want string }{
			{"INSERT INTO app.m VALUES (2, 'ann')", "reset row2 ready"},
			{"DELETE FROM app.m WHERE room = 2", "reset row1 ready"},
		} {
			root.sql(c.change)
			if reply = ann.poll("name", "n", "poll", "0"); rowsOf(t, reply) != c.want {
				t.Errorf("after %s: %s, want %s", c.change, rowsOf(t, reply), c.want)
			}
			ann.post("/v1/subscriptions/n/ack", wire.Ack{Position: at}) // a late one
		}
		ann.post("/v1/subscriptions/n/ack", wire.Ack{Position: form(lastEventPosition(reply))})
		if got := rowsOf(t, ann.poll("name", "n", "poll", "0")); got != "ready" {
			t.Errorf("after the acknowledgement: %s", got)
		}
	}
}

// TestNamedConsumerResumesAfterALateEvent acknowledges an event that was written while the consumer
// had a membership which it never noticed.
func TestNamedConsumerResumesAfterALateEvent(t *testing.T) {
	t.Parallel()
	root, ann := newRooms(t)
	ann.post("/v1/subscriptions/a/ack", wire.Ack{Position: ann.poll("name", "a", "ack", "client", "sql", "SELECT id FROM app.t", "poll", "0").Position})
	root.sql("INSERT INTO app.m VALUES (5, 'ann'); INSERT INTO app.t VALUES (11, 1); DELETE FROM app.m WHERE room = 5")
	ann.post("/v1/subscriptions/a/ack", wire.Ack{Position: ann.poll("name", "a", "poll", "60").Position})
	root.sql("INSERT INTO app.m VALUES (7, 'ann'); INSERT INTO app.t VALUES (99, 1)")
	if got := rowsOf(t, ann.poll("name", "a", "poll", "60")); got != "ready insert99" {
		t.Errorf("got %s", got)
	}
}

func TestAcknowledgementWithoutATagKeepsTheClaims(t *testing.T) {
	t.Parallel()
	root, _, _ := newTeam(t)
	root.sql(`CREATE TABLE app.a (id INT PRIMARY KEY, tenant TEXT); CREATE POLICY p ON app.a USING (tenant = jwt('tenant'));
		INSERT INTO app.a VALUES (1, 'north'), (2, 'south')`)
	as := func(tenant string) *stack {
		login := identity.Login{Claims: fmt.Sprintf(`{"tenant":%q}`, tenant)}
		return root.serveAs(t, identity.Caller{Name: "ann", Access: identity.Connect | identity.Subscribe, Login: login})
	}
	north := as("north")
	north.poll("name", "c", "ack", "client", "sql", "SELECT id FROM app.a", "poll", "0")
	north.post("/v1/subscriptions/c/ack", wire.Ack{Position: root.sql("INSERT INTO app.a VALUES (3, 'north')").Results[0].Position})
	for _, c := range [][2]string{{"north", "ready"}, {"south", "reset row2 ready"}} {
		if got := rowsOf(t, as(c[0]).poll("name", "c", "poll", "0")); got != c[1] {
			t.Errorf("%s gets %s, want %s", c[0], got, c[1])
		}
	}
}

func TestOpenQueryFollowsTheNameOfItsTable(t *testing.T) {
	t.Parallel()
	root, ann, bob := newTeam(t)
	root.sql(`CREATE TABLE t (id INT PRIMARY KEY); CREATE TABLE next (id TEXT PRIMARY KEY); INSERT INTO t VALUES (1); INSERT INTO next VALUES ('a'), ('hidden');
		CREATE POLICY p ON next USING (id <> 'hidden'); GRANT SUBSCRIBE ON t TO ann; GRANT SUBSCRIBE ON t TO bob; GRANT SUBSCRIBE ON next TO ann`)
	open := func(s *stack, query string) *sseClient {
		_, stream := s.open("/v1/subscribe?sql=" + url.QueryEscape(query))
		stream.until("ready")
		return stream
	}
	streams, refused := []*sseClient{open(ann, "SELECT * FROM t"), open(ann, "SELECT * FROM t ORDER BY id LIMIT 5")}, open(bob, "SELECT * FROM t")
	root.sql("ALTER TABLE t RENAME TO former; ALTER TABLE next RENAME TO t")
	for _, stream := range streams {
		stream.until("subscribed")
		if got := stream.until("ready"); len(got) != 3 || got[0].event != "reset" || !strings.Contains(got[1].data, `"a"`) {
			t.Errorf("after the swap: %+v", got)
		}
	}
	if got := refused.until("error"); strings.Contains(fmt.Sprint(got), `"row"`) {
		t.Errorf("without a right on the new table: %+v", got)
	}
	root.sql("INSERT INTO former VALUES (2); DROP TABLE former CASCADE; INSERT INTO t VALUES ('b')")
	for _, stream := range streams {
		got, _ := stream.next()
		for got.event == "progress" {
			got, _ = stream.next()
		}
		if got.event != "insert" || !strings.Contains(got.data, `"b"`) {
			t.Errorf("the next change: %+v", got)
		}
	}
}
