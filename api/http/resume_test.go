package http

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
)

// untagged returns a live query's position as an earlier release sent it.
func untagged(position string) string { return position[:strings.IndexByte(position, '.')] }

func TestPositionWithoutTagIsResumed(t *testing.T) {
	t.Parallel()
	const create = "CREATE TABLE app.items (id BIGINT PRIMARY KEY, name TEXT); "
	s := newStack(t, RequestLimits{})
	s.sql("CREATE SCHEMA app;" + create)
	for _, c := range []struct{ query, change, want string }{
		{itemsQuery, "", "subscribed ready insert"},
		{"SELECT id FROM app.items", "ALTER TABLE app.items ADD COLUMN a INT; ", "subscribed ready insert"},
		{itemsQuery, "ALTER TABLE app.items ADD COLUMN b INT; ", "subscribed reset row ready"},
		{itemsQuery, "DROP TABLE app.items; " + create, "subscribed reset row ready"},
		{itemsQuery, "ALTER TABLE app.items RENAME TO before; " + create, "subscribed reset row ready"},
	} {
		s.sql("DELETE FROM app.items WHERE id = 1")
		from := untagged(s.poll("sql", c.query, "poll", "0").Position)
		s.sql(c.change + "INSERT INTO app.items (id) VALUES (1)")
		if got := eventsOf(s.poll("sql", c.query, "poll", "60", "from", from)); got != c.want {
			t.Errorf("%s after %q: %s, want %s", c.query, c.change, got, c.want)
		}
	}
}

func TestPositionOfALiveQueryIsAPosition(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	s.sql("INSERT INTO app.items (id, name) VALUES (1, 'x')")
	at := s.poll("sql", itemsQuery, "poll", "0").Position
	s.sql("INSERT INTO app.items (id, name) VALUES (2, 'x')")
	if got := first(s.sql("SELECT count(*) FROM app.items AS OF POSITION '" + at + "'")); got != "1" {
		t.Errorf("%s rows at %s", got, at)
	}
	if got := eventsOf(s.poll("sql", "SELECT id FROM app.items", "poll", "0", "at_least", at)); got != "subscribed row row ready" {
		t.Errorf("at least %s: %s", at, got)
	}
	// A client resends its at_least to a cluster whose log is shorter.
	other := newItems(t, RequestLimits{})
	if got := eventsOf(other.poll("sql", itemsQuery, "poll", "0", "from", at, "at_least", untagged(at))); got != "subscribed reset ready" {
		t.Errorf("in another cluster: %s", got)
	}
}

// TestResetVoidsTheLastEventID disconnects an EventSource between the reset and ready events.
func TestResetVoidsTheLastEventID(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	_, stream := s.open("/v1/subscribe?sql="+url.QueryEscape(itemsQuery), "Last-Event-ID", s.poll("sql", "SELECT id FROM app.items", "poll", "0").Position)
	frames := stream.until("reset")
	if got := eventsOf(s.poll("sql", itemsQuery, "poll", "0", "from", frames[len(frames)-1].id)); got != "subscribed reset ready" {
		t.Errorf("resumed at the id of a reset: %s", got)
	}
}

func TestPollFromEarliestAdvances(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	s.sql("INSERT INTO app.items (id, name) VALUES (1, 'x')")
	for query, want := range map[string]string{itemsQuery: "subscribed ready insert", "SELECT count(*) AS n FROM app.items": "subscribed ready update"} {
		for _, from := range []string{"earliest", "0"} {
			if reply := s.poll("sql", query, "poll", "0", "from", from); eventsOf(reply) != want || strings.HasPrefix(reply.Position, "0") {
				t.Errorf("%s from %s: %s at %s", query, from, eventsOf(reply), reply.Position)
			}
		}
	}
}

func TestStarFollowsAlteredColumns(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql("CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT); INSERT INTO t VALUES (1, 2, 3)")
	streams := map[string]*sseClient{}
	for _, query := range []string{"SELECT * FROM t", "SELECT * FROM t ORDER BY id LIMIT 1"} {
		_, streams[query] = s.open("/v1/subscribe?sql=" + url.QueryEscape(query))
		streams[query].until("ready")
	}
	for _, c := range []struct{ change, row string }{
		{"RENAME COLUMN a TO x", `{"id":1,"x":2,"b":3}`},
		{"DROP COLUMN x", `{"id":1,"b":3}`},
	} {
		s.sql("ALTER TABLE t " + c.change)
		for query, stream := range streams {
			stream.until("subscribed")
			if got := stream.until("ready"); len(got) != 3 || got[0].event != "reset" || !strings.Contains(got[1].data, c.row) {
				t.Errorf("%s after %s: %+v", query, c.change, got)
			}
		}
	}
}

// rowsOf returns the types of a poll's events after subscribed, with the ids of their rows.
func rowsOf(t *testing.T, reply wire.PollReply) string {
	t.Helper()
	var all []string
	for _, e := range reply.Events[1:] {
		var data struct{ Row struct{ ID json.Number } }
		must(t, json.Unmarshal(e.Data, &data))
		all = append(all, e.Event+data.Row.ID.String())
	}
	return strings.Join(all, " ")
}

func TestNamedConsumerKeepsItsPlaceWhenMembershipsChange(t *testing.T) {
	t.Parallel()
	const query = "SELECT id FROM app.messages"
	root, ann, _ := newTeam(t)
	for _, table := range []string{"(id INT PRIMARY KEY, room TEXT) WITH (partitions = 1)", "(id INT, room TEXT) WITH (partitions = 1, type = 'stream')"} {
		root.sql(`CREATE TABLE app.members (member TEXT, room TEXT, PRIMARY KEY (member, room)); CREATE TABLE app.messages ` + table + `;
			CREATE POLICY p ON app.messages USING (room IN (SELECT room FROM app.members WHERE member = current_user_id()));
			INSERT INTO app.members VALUES ('ann', 'lobby'); INSERT INTO app.messages VALUES (1, 'lobby'), (2, 'attic')`)
		at := ann.poll("name", "mailer", "ack", "client", "sql", query, "poll", "0").Position
		for _, c := range []struct{ change, want string }{
			{"INSERT INTO app.messages VALUES (3, 'lobby'); INSERT INTO app.members VALUES ('ann', 'empty')", "ready insert3"},
			{"INSERT INTO app.members VALUES ('ann', 'attic'); INSERT INTO app.messages VALUES (4, 'lobby')", "ready insert4 insert2"},
			{"INSERT INTO app.messages VALUES (5, 'attic'), (6, 'lobby'); DELETE FROM app.members WHERE room = 'attic'", "ready insert6 delete2"},
		} {
			ann.post("/v1/subscriptions/mailer/ack", wire.Ack{Position: at})
			root.sql(c.change)
			reply := ann.poll("name", "mailer", "poll", "60")
			if at = reply.Position; rowsOf(t, reply) != c.want {
				t.Errorf("%s: after %s: %s, want %s", table, c.change, rowsOf(t, reply), c.want)
			}
		}
		// a query that was stored after ann had left a room does not get its rows as deletes
		member := root.sql("INSERT INTO app.members VALUES ('ann', 'attic')").Results[0].Position
		root.sql("DELETE FROM app.members WHERE room = 'attic'")
		ann.poll("name", "late", "sql", query, "poll", "0")
		if got := rowsOf(t, ann.poll("name", "late", "from", member, "poll", "0")); !strings.HasPrefix(got, "reset") || strings.Contains(got, "delete") {
			t.Errorf("%s: a later query gets %s", table, got)
		}
		root.sql("DROP TABLE app.messages CASCADE; DROP TABLE app.members")
	}
}
