package http

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestLiveQueriesHideValuesBetweenMemberships gives a row a value only while ann is not a member of
// its room. It covers every transport and kind of query, with the tables in one Raft group and in
// two.
func TestLiveQueriesHideValuesBetweenMemberships(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for _, groups := range []int{1, 3} {
		t.Run(fmt.Sprint(groups, " groups"), func(t *testing.T) {
			t.Parallel()
			root := newStackOfGroups(t, RequestLimits{}, groups)
			root.sql(`CREATE USER ann; CREATE TABLE members (member TEXT, room INT, PRIMARY KEY (member, room));
				CREATE TABLE docs (id INT PRIMARY KEY, room INT, body TEXT); GRANT SUBSCRIBE ON docs TO ann;
				CREATE POLICY p ON docs USING (room IN (SELECT room FROM members WHERE member = current_user_id()));
				INSERT INTO members VALUES ('ann', 1); INSERT INTO docs VALUES (1, 1, 'public')`)
			ann := root.serveAs(t, identity.Caller{Name: "ann", Access: identity.Connect | identity.Subscribe})
			var open []liveConnection
			for _, sql := range []string{"SELECT * FROM docs", "SELECT * FROM docs ORDER BY id LIMIT 5", "SELECT max(body) AS m FROM docs"} {
				for _, connect := range liveTransports {
					c := connect(t, ann, wire.SubscribeRequest{SQL: sql})
					t.Cleanup(c.close)
					readPublic(t, c, "public")
					open = append(open, c)
				}
			}
			for round := range 12 {
				public := fmt.Sprint("public ", round)
				for _, sql := range []string{
					"DELETE FROM members; UPDATE docs SET body = 'secret'",
					"UPDATE docs SET body = '" + public + "'; INSERT INTO members VALUES ('ann', 1)",
				} {
					if groups == 1 && round%2 == 0 {
						sql = "BEGIN; " + sql + "; COMMIT"
					}
					root.sql(sql)
				}
				for _, c := range open {
					readPublic(t, c, public)
				}
			}
		})
	}
}

// readPublic reads events until one contains value, and fails if any contains the secret.
func readPublic(t *testing.T, c liveConnection, value string) {
	t.Helper()
	for {
		e := c.next()
		if e.Event == "error" || strings.Contains(string(e.Data), "secret") {
			t.Fatalf("before %q: %s %s", value, e.Event, e.Data)
		}
		if strings.Contains(string(e.Data), `"`+value+`"`) {
			return
		}
	}
}
