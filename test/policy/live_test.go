package policy

import (
	"fmt"
	"strings"
	"testing"
)

// TestLiveQueriesFollowSubqueries hides a row from an open live query by changing only a table that
// its policy reads.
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

// TestLiveQueriesReadAForeignKeyOnce reads rows through the entries of a foreign key, which all
// partitions share.
func TestLiveQueriesReadAForeignKeyOnce(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token("")}
	w.useNewSchema("s")
	w.admin(`CREATE TABLE tickets (id INT PRIMARY KEY, owner TEXT);
		CREATE TABLE replies (id INT PRIMARY KEY, ticket INT REFERENCES tickets);
		INSERT INTO tickets VALUES (1, 'ann'), (2, 'bob'); INSERT INTO replies VALUES (1, 1), (2, 2);
		CREATE POLICY p ON replies USING (ticket IN (SELECT id FROM tickets WHERE owner = current_user_id()));
		GRANT SELECT, SUBSCRIBE ON replies TO editor`)
	finish := w.follow("SELECT id FROM replies", nil)
	w.admin("UPDATE tickets SET owner = CASE id WHEN 1 THEN 'bob' ELSE 'ann' END")
	if events := finish("^insert "); strings.Count(events, `{"id":1}`) != 2 {
		t.Errorf("want row 1 to arrive once and leave once:\n%s", events)
	}
}
