package http

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/security/identity"
)

// lastEventPosition returns the position of a poll's last event that has one.
func lastEventPosition(reply wire.PollReply) (at string) {
	for _, e := range reply.Events {
		if e.Position != "" {
			at = e.Position
		}
	}
	return at
}

// TestNamedConsumerKeepsItsPlaceWhenRightsChange makes a consumer miss a row, a membership change
// and a privilege change. With several Raft groups, its position does not cover the last two.
func TestNamedConsumerKeepsItsPlaceWhenRightsChange(t *testing.T) {
	t.Parallel()
	for _, groups := range []int{1, 3} {
		t.Run(fmt.Sprint(groups, " groups"), func(t *testing.T) {
			t.Parallel()
			root := newStackOfGroups(t, RequestLimits{}, groups)
			root.sql(`CREATE USER ann; CREATE ROLE idle; CREATE ROLE staff; CREATE TABLE members (member TEXT, room TEXT, PRIMARY KEY (member, room));
				CREATE TABLE messages (id INT PRIMARY KEY, room TEXT); CREATE TABLE other (id INT PRIMARY KEY); GRANT SUBSCRIBE ON messages TO ann;
				CREATE POLICY p ON messages USING (room IN (SELECT room FROM members WHERE member = current_user_id()));
				CREATE POLICY staff ON messages TO staff USING (room = 'office'); INSERT INTO members VALUES ('ann', 'lobby');
				INSERT INTO messages VALUES (0, 'office')`)
			ann := root.serveAs(t, identity.Caller{Name: "ann", Access: identity.Connect | identity.Subscribe})
			ann.poll("name", "mailer", "ack", "client", "sql", "SELECT id FROM messages", "poll", "0")
			for i, c := range []struct{ change, want string }{
				{"GRANT SELECT ON other TO ann", "ready insert#"},
				{"GRANT INSERT ON messages TO public", "ready insert#"},
				{"ALTER USER ann SET (requests = 5000)", "ready insert#"},
				{"ALTER USER ann NOLOGIN; ALTER USER ann LOGIN", "ready insert#"},
				{"GRANT idle TO ann", "ready insert#"},
				{"CREATE POLICY writes ON messages FOR INSERT WITH CHECK (true)", "ready insert#"},
				{"GRANT staff TO idle", "ready insert# insert0"},
				{"REVOKE staff FROM idle", "reset"}, // a delete would show a row of the former role
			} {
				root.sql(fmt.Sprintf("INSERT INTO messages VALUES (%d, 'lobby')", 100+i))
				reply := ann.poll("name", "mailer", "poll", "60")
				ann.post("/v1/subscriptions/mailer/ack", wire.Ack{Position: lastEventPosition(reply)})
				root.sql(fmt.Sprintf("INSERT INTO messages VALUES (%d, 'lobby'); INSERT INTO members VALUES ('ann', 'empty %[1]d'); %s", 200+i, c.change))
				reply = ann.poll("name", "mailer", "poll", "60")
				got, want := strings.TrimSuffix(rowsOf(t, reply), " progress"), strings.ReplaceAll(c.want, "#", strconv.Itoa(200+i))
				if got != want && (want != "reset" || !strings.HasPrefix(got, "reset")) {
					t.Fatalf("after %s: %s, want %s", c.change, got, want)
				}
				ann.post("/v1/subscriptions/mailer/ack", wire.Ack{Position: reply.Position})
			}
		})
	}
}

// TestPlainPositionOutlastsAGrant resumes at the position of a write, which has no tag.
func TestPlainPositionOutlastsAGrant(t *testing.T) {
	t.Parallel()
	root, ann, _ := newTeam(t)
	at := root.sql(`CREATE ROLE staff; CREATE TABLE app.t (id INT PRIMARY KEY); CREATE POLICY p ON app.t USING (id > 0);
		CREATE POLICY staff ON app.t TO staff USING (true); INSERT INTO app.t VALUES (0)`).Results[4].Position
	for _, c := range []struct{ change, want string }{
		{"GRANT INSERT ON app.t TO ann; ALTER USER ann SET (requests = 5000); INSERT INTO app.t VALUES (1)", "ready insert1"},
		{"GRANT staff TO ann", "reset"},
	} {
		root.sql(c.change)
		if got := rowsOf(t, ann.poll("sql", "SELECT id FROM app.t", "from", at, "poll", "60")); !strings.HasPrefix(got, c.want) {
			t.Errorf("after %s: %s, want %s", c.change, got, c.want)
		}
	}
}
