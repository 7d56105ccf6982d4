package http

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/security/identity"
)

func TestWriteReturnsGeneratedIDs(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE t (id BIGINT PRIMARY KEY DEFAULT snowflake_id(), n INT, code UUID DEFAULT uuid_v7())`)
	const path = "/v1/tables/default/t/rows"
	for range 2 { // the repetition drafts other IDs, but must return the stored ones
		reply := s.write(path, `[{"n": 0}, {"n": 1, "id": 7}, {"n": 2}]`, "Idempotency-Key", "k")
		stored := s.sql("SELECT id, code FROM t ORDER BY n").Results[0].Rows
		if len(reply.Generated) != 3 || len(stored) != 3 || reply.GeneratedColumns[1].Type != "UUID" {
			t.Fatalf("reply %+v, stored %s", reply, stored)
		}
		for i, g := range reply.Generated {
			if string(g["id"]) != string(stored[i][0]) || string(g["code"]) != string(stored[i][1]) {
				t.Errorf("row %d: got %s, stored %s", i, g, stored[i])
			}
		}
	}
	if reply := s.write(path+"?mode=patch", `{"id": 7, "n": 5}`); reply.Generated != nil {
		t.Errorf("a patch returns %s", reply.Generated)
	}
	if reply := s.write(path, strings.Repeat("{}\n", 2500)); len(reply.Generated) != 1000 {
		t.Errorf("a long body returns %d rows", len(reply.Generated))
	}
}

func TestSocketWriteReturnsEventVersions(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE e (s TEXT, v BIGINT, note TEXT DEFAULT '', PRIMARY KEY (s, v)) WITH (type = 'events')`)
	c := s.dial(t)
	// A short write joins a run, and a long one goes through the route.
	for stream, note := range map[string]string{"short": "", "long": strings.Repeat("x", 100<<10)} {
		for _, step := range []struct{ key, version, want string }{
			{"a", `,"v":1`, `"generated":[{"v":1},{"v":2}]`},
			{"b", `,"v":2`, `"current_version":2`},
			{"c", ``, `"generated":[{"v":3},{"v":4}]`},
			{"a", `,"v":1`, `"generated":[{"v":1},{"v":2}]`},
			{"c", ``, `"generated":[{"v":3},{"v":4}]`},
		} {
			c.send(`{"type":"rows","id":"1","table":"e","atomic":true,"idempotency_key":%q,"body":[{"s":%q%s},{"s":%q,"note":%q}]}`,
				stream+step.key, stream, step.version, stream, note)
			if got := c.next("1", "").Body; !strings.Contains(string(got), step.want) {
				t.Errorf("%s write %s: got %s, want %s", stream, step.key, got, step.want)
			}
		}
	}
}

func TestGeneratedIDsNeedSelect(t *testing.T) {
	t.Parallel()
	root := newStack(t, RequestLimits{})
	root.sql(`CREATE USER ann; CREATE TABLE e (s TEXT, v BIGINT, code BIGINT DEFAULT snowflake_id(), PRIMARY KEY (s, v)) WITH (type = 'events')`)
	ann := root.serveAs(t, identity.Caller{Name: "ann", Access: identity.Connect | identity.Insert | identity.Select})
	for _, step := range [][2]string{
		{"GRANT INSERT ON e TO ann", `[{"v":1}]`},
		{"GRANT SELECT (s) ON e TO ann", `[{"v":2}]`},
		{"GRANT SELECT ON e TO ann", `[{"code":9,"v":3}]`},
		{"CREATE POLICY p ON e FOR INSERT WITH CHECK (true)", `[{"code":null,"v":4}]`},
	} {
		root.sql(step[0])
		if got := encode(ann.write("/v1/tables/default/e/rows", `{"s": "a", "code": 9}`).Generated); strings.TrimSpace(string(got)) != step[1] {
			t.Errorf("after %s: got %s, want %s", step[0], got, step[1])
		}
	}
}

func TestReturningHidesEventsByTheirVersion(t *testing.T) {
	t.Parallel()
	root := newStack(t, RequestLimits{})
	root.sql(`CREATE USER ann; CREATE TABLE e (s TEXT, v BIGINT, PRIMARY KEY (s, v)) WITH (type = 'events');
		GRANT SELECT, INSERT ON e TO ann; CREATE POLICY p ON e USING (v < 2) WITH CHECK (true)`)
	ann := root.serveAs(t, identity.Caller{Name: "ann", Access: identity.Connect | identity.Insert | identity.Select})
	for _, sql := range []string{
		"INSERT INTO e (s) VALUES ('a'), ('a') RETURNING v",
		"BEGIN; INSERT INTO e (s) VALUES ('b'), ('b') RETURNING v; COMMIT",
	} {
		reply := ann.sql(sql)
		if got := reply.Results[len(reply.Results)/2].Rows; len(got) != 1 || string(got[0][0]) != "1" {
			t.Errorf("%s returns %s", sql, got)
		}
	}
}

func TestReturningOfEventsSeesTheTransaction(t *testing.T) {
	t.Parallel()
	root := newStack(t, RequestLimits{})
	root.sql(`CREATE USER ann; CREATE TABLE e (s TEXT, v BIGINT, PRIMARY KEY (s, v)) WITH (type = 'events');
		CREATE TABLE m (s TEXT PRIMARY KEY); GRANT ALL ON e, m TO ann; CREATE POLICY p ON e USING (e.s IN (SELECT s FROM m))`)
	ann := root.serveAs(t, identity.Caller{Name: "ann", Access: identity.Connect | identity.Insert | identity.Select})
	if got := ann.sql("BEGIN; INSERT INTO m VALUES ('a'); INSERT INTO e (s) VALUES ('a') RETURNING v; ROLLBACK").Results[2].Rows; len(got) != 1 {
		t.Errorf("a dry run returns %s", got)
	}
	if a := root.try("INSERT INTO e (s) VALUES ('a') RETURNING s::INT"); !strings.Contains(string(a.body), "nothing was written") {
		t.Errorf("a failed RETURNING reports %s", a.body)
	}
}
