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
