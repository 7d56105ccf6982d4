package policytest

import (
	"fmt"
	"strings"
	"testing"
)

// TestLiveQueriesKeepValuesFromNonMembers gives a row a value only while ann is no member of its room.
func TestLiveQueriesKeepValuesFromNonMembers(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token("")}
	w.useNewSchema("s")
	w.admin(tables + `INSERT INTO members VALUES (1, 1, 'ann'); INSERT INTO docs (id, room, body) VALUES (1, 1, 'public');
		CREATE POLICY p ON docs USING (room IN (SELECT room FROM members WHERE member = current_user_id()));
		GRANT SUBSCRIBE ON docs TO editor`)
	var streams []*stream
	for _, sql := range []string{"SELECT id, body FROM docs", "SELECT id, body FROM docs ORDER BY id LIMIT 5", "SELECT max(body) AS m FROM docs"} {
		streams = append(streams, w.open(sql))
	}
	for round := range 30 {
		public := fmt.Sprint("public", round)
		for _, step := range []struct{ sql, last string }{
			{"DELETE FROM members; UPDATE docs SET body = '" + hiddenMark + "' WHERE id = 1", `^(delete|reset) |"new":\{"m":null`},
			{"UPDATE docs SET body = '" + public + "' WHERE id = 1; INSERT INTO members VALUES (1, 1, 'ann')", public},
		} {
			if round%3 > 0 {
				step.sql = "BEGIN; " + step.sql + "; COMMIT"
			}
			w.admin(step.sql)
			for _, s := range streams {
				if s.readUntil(step.last + "|" + hiddenMark); strings.Contains(strings.Join(s.events, ""), hiddenMark) {
					t.Fatalf("%s in round %d: %q", s.sql, round, s.events)
				}
			}
		}
	}
	for _, s := range streams {
		s.close()
	}
}

// TestLiveQueriesFollowSubqueries hides a row from an open live query by changing only a table that its
// policy reads.
func TestLiveQueriesFollowSubqueries(t *testing.T) {
	t.Parallel()
	const (
		inRooms = "CREATE POLICY p ON docs USING (room IN (SELECT id FROM rooms));"
		own     = "CREATE POLICY p ON rooms USING (tenant = jwt('tenant'));"
	)
	w := &world{node: startNode(t), token: token(`,"tenant":"a"`)}
	for i, c := range []struct{ setup, change string }{
		{inRooms, own},
		{inRooms, "ALTER TABLE rooms ENABLE ROW LEVEL SECURITY"},
		{inRooms + own + "CREATE POLICY q ON rooms USING (true);", "DROP POLICY q ON rooms"},
		{inRooms + own + "UPDATE rooms SET tenant = 'a';", "UPDATE rooms SET tenant = 'b'"},
		{"CREATE POLICY p ON docs USING (tenant = (SELECT org FROM profiles WHERE id = current_user_id()));", "UPDATE profiles SET org = 'a'"},
	} {
		w.useNewSchema(fmt.Sprint("s", i))
		w.admin(tables + `INSERT INTO rooms VALUES (2, 'b'); INSERT INTO profiles VALUES ('ann', 'b');
			INSERT INTO docs (id, tenant, room) VALUES (7, 'b', 2);` + c.setup + "GRANT SELECT, SUBSCRIBE ON docs TO editor")
		finish := w.follow("SELECT id FROM docs", nil)
		w.admin(c.change)
		if events := finish("^(delete|reset) "); !strings.Contains(events, `row {"row":{"id":7}`) {
			t.Errorf("before %s the row was not visible:\n%s", c.change, events)
		}
	}
}
