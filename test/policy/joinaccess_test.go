package policy

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/test/fixture"
)

const (
	joinedTables = tables + `INSERT INTO rooms VALUES (1, 'a'), (2, 'b'); INSERT INTO members VALUES (1, 1, 'ann');
		INSERT INTO docs (id, room, body) VALUES (7, 1, 'seven'), (8, 2, 'eight');
		CREATE POLICY p ON docs USING (room IN (SELECT room FROM members WHERE member = current_user_id()));
		CREATE VIEW placed AS ` + docsInRooms + ";"
	docsInRooms = "SELECT d.body, r.tenant FROM docs d JOIN rooms r ON r.id = d.room"
	visibleRow  = `{"row":{"body":"seven","tenant":"a"}}`
	grantTables = "GRANT SUBSCRIBE ON docs, rooms TO editor;"
	grantView   = "GRANT SUBSCRIBE ON placed TO editor;"
	grantBody   = grantTables + "GRANT SELECT (room, body) ON docs TO editor;"
)

// wantPoll checks the first events of a query, which must never have the hidden row.
func (w *world) wantPoll(sql, want string) {
	w.t.Helper()
	if got := w.poll(sql, 0); !strings.Contains(got, want) || strings.Contains(got, "eight") {
		w.t.Errorf("%s in %s: got %s, want %s", sql, w.schema, got, want)
	}
}

func TestPrivilegesOfLiveJoins(t *testing.T) {
	onBothExecutors(t, func(t *testing.T, start func() *node) {
		w := &world{node: start(), token: token("")}
		w.useNewSchema("s")
		w.admin(joinedTables)
		for _, c := range []struct{ grants, sql, want string }{
			{grantTables, docsInRooms, visibleRow},
			{"GRANT SELECT ON docs, rooms TO editor; GRANT SUBSCRIBE ON docs TO editor", docsInRooms, "forbidden"},
			{grantTables, docsInRooms + " WHERE EXISTS (FROM members)", "forbidden"},
			{grantView, "SELECT * FROM placed", visibleRow},
			{grantView, docsInRooms, "forbidden"},
			{grantTables + "GRANT SELECT ON placed TO editor", "SELECT * FROM placed", "forbidden"},
			{grantBody, docsInRooms, visibleRow},
			{grantBody, docsInRooms + " ORDER BY d.n", "forbidden"},
			{grantBody, "SELECT to_json(d) FROM docs d, rooms", "forbidden"},
		} {
			w.admin("REVOKE ALL ON docs, rooms, placed FROM editor;" + c.grants)
			w.wantPoll(c.sql, c.want)
			if c.want == visibleRow && !strings.HasPrefix(w.outcome(c.sql), "forbidden") {
				t.Errorf("%s lets ann run %s", c.grants, c.sql)
			}
		}
	})
}

// The first token leaves a result in the node's cache, which the others must not get.
func TestLiveJoinsWithLimitedTokens(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t)}
	w.admin(joinedTables + "CREATE USER ann; CREATE TABLE own.e (id INT PRIMARY KEY); GRANT ALL ON docs, rooms, own.e TO ann")
	for _, c := range []struct{ scope, want string }{
		{"privileges = 'SUBSCRIBE'", visibleRow}, {"privileges = 'SELECT'", "forbidden"}, {"schemas = 'default'", "forbidden"},
	} {
		w.token, _ = w.apiToken("FOR ann WITH (" + c.scope + ")")
		w.wantPoll(docsInRooms+" LEFT JOIN own.e ON e.id = d.id", c.want)
	}
}

func TestLiveJoinsFollowRevocations(t *testing.T) {
	t.Parallel()
	const forbidden, unauthorized, deleted, view = "^error .*forbidden", "^error .*unauthorized", "^delete .*seven", "SELECT * FROM placed"
	w := &world{node: startNode(t)}
	w.admin("CREATE USER ann")
	for i, c := range []struct{ grants, sql, change, want string }{
		{grantTables, docsInRooms, "REVOKE SUBSCRIBE ON rooms FROM editor", forbidden},
		{grantTables, docsInRooms, "REVOKE editor FROM ann", forbidden},
		{grantBody, docsInRooms, "REVOKE SELECT (body) ON docs FROM editor", forbidden},
		{grantView, view, "REVOKE SUBSCRIBE ON placed FROM editor", forbidden},
		{grantTables, docsInRooms, "DROP TOKEN '@'", unauthorized},
		{grantTables, docsInRooms, "TRUNCATE members", deleted},
		{grantTables, docsInRooms, "ALTER TABLE rooms ENABLE ROW LEVEL SECURITY", deleted},
		{grantView, view, "CREATE POLICY q ON members USING (false)", deleted},
		{grantView, view, "CREATE OR REPLACE VIEW placed AS " + docsInRooms + " WHERE d.id <> 7", deleted},
	} {
		w.useNewSchema(fmt.Sprint("s", i))
		w.admin(joinedTables + c.grants + "GRANT editor TO ann")
		var id string
		w.token, id = w.apiToken("FOR ann")
		finish := w.follow(c.sql, nil)
		w.admin(strings.ReplaceAll(c.change, "@", id))
		if events := finish(c.want); !strings.Contains(events, "row "+visibleRow) {
			t.Errorf("before %s the row was not visible:\n%s", c.change, events)
		}
		if events := w.poll(c.sql, 0); strings.Contains(events, "seven") {
			t.Errorf("after %s a new query has the row:\n%s", c.change, events)
		}
	}
}

func TestLiveJoinOverPostgreSQL(t *testing.T) {
	onBothExecutors(t, func(t *testing.T, start func() *node) {
		n := start()
		n.admin(joinedTables + grantTables + "CREATE USER ann PASSWORD 'long-enough' IN ROLE editor")
		ctx, cancel := context.WithTimeout(t.Context(), fixture.Patience)
		defer cancel()
		conn, err := pgconn.Connect(ctx, "postgres://ann:long-enough@"+n.PostgresAddr().String()+"/kalam?sslmode=disable")
		must(t, err)
		defer conn.Close(ctx)
		const declare = `ROLLBACK; BEGIN; DECLARE c CURSOR FOR SUBSCRIBE TO SELECT r.id, d.id, d.id / 2.0 > 3,
			(SELECT jsonb_agg(jsonb_build_object('body', body) ORDER BY id) FROM docs WHERE room = r.id)
			FROM rooms r JOIN docs d ON d.room = r.id`
		position := ""
		for _, c := range []struct{ change, sql, want string }{
			{"SELECT 1", declare + "; FETCH 2 c", `[snapshot 1 7 t [{"body": "seven"}]][ready    ]`},
			{"UPDATE members SET room = 2", "FETCH 3 c", `[delete 1 7 t [{"body": "seven"}]][insert 2 8 t [{"body": "eight"}]][progress    ]`},
			{"DELETE FROM rooms", declare + " WITH (from = '@'); FETCH 2 c", `[delete 2 8 t [{"body": "eight"}]][progress    ]`},
		} {
			n.admin(c.change)
			results, err := conn.Exec(ctx, strings.ReplaceAll(c.sql, "@", position)).ReadAll()
			must(t, err)
			got := ""
			for _, row := range results[len(results)-1].Rows {
				position, got = string(row[0]), got+fmt.Sprintf("%s", row[1:])
			}
			if got != c.want {
				t.Fatalf("after %s: got %s, want %s", c.change, got, c.want)
			}
		}
	})
}
