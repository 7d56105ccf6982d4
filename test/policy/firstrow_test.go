package policy

import (
	"fmt"
	"strings"
	"testing"
)

// TestPolicyChoosesTheRowOfTheQuery evaluates a scalar subquery with LIMIT 1 in a query and in a policy.
func TestPolicyChoosesTheRowOfTheQuery(t *testing.T) {
	onBothExecutors(t, func(t *testing.T, start func() *node) {
		w := &world{node: start(), token: token("")}
		w.useNewSchema("s")
		w.admin(`CREATE TYPE level AS ENUM ('low', 'mid', 'high');
			CREATE TABLE seats (id INT PRIMARY KEY, org INT, rank INT, level level, wait INTERVAL); CREATE TABLE docs (id INT PRIMARY KEY);
			INSERT INTO seats VALUES (1, 3, 5, 'mid', '2 days'), (2, 1, NULL, 'low', '49 hours'), (3, 2, 1, 'high', '3 hours'), (4, NULL, 9, NULL, NULL);
			INSERT INTO docs VALUES (0), (1), (2), (3); GRANT SELECT ON docs TO editor; CREATE POLICY p ON docs USING (false)`)
		for query := range strings.SplitSeq(`org FROM seats ORDER BY id; org FROM seats ORDER BY id DESC; org FROM seats ORDER BY rank DESC;
			org FROM seats ORDER BY rank NULLS FIRST; org FROM seats ORDER BY 1 DESC; org AS rank FROM seats ORDER BY rank;
			org AS rank FROM seats ORDER BY seats.rank; org FROM seats ORDER BY level; org FROM seats ORDER BY level DESC;
			org FROM seats ORDER BY wait DESC; org FROM seats ORDER BY id % 2 DESC, rank; org FROM seats WHERE id > 4 ORDER BY rank;
			id - id + 2 FROM seats; s.org FROM seats s JOIN seats other ON other.rank = s.id ORDER BY s.rank`, ";") {
			condition := "id = coalesce((SELECT " + query + " LIMIT 1), 0)"
			w.admin("ALTER POLICY p ON docs USING (" + condition + ")")
			want, got := w.admin("SELECT id FROM docs WHERE "+condition).Rows, w.sql(w.token, "SELECT id FROM docs")
			if got.Error != nil || len(want) != 1 || fmt.Sprintf("%s", got.Results[0].Rows) != fmt.Sprintf("%s", want) {
				t.Errorf("%s: the policy gives %s, and the query %s", query, w.statements("SELECT id FROM docs", false), want)
			}
		}
		for _, query := range []string{"seats", "seats WHERE id > 2", "seats ORDER BY id % 2"} {
			w.admin("ALTER POLICY p ON docs USING (id = (SELECT org FROM " + query + " LIMIT 1))")
			if got := w.statements("SELECT id FROM docs", false); !strings.Contains(got, "LIMIT 1 could choose any") {
				t.Errorf("%s: %s", query, got)
			}
		}
		for _, query := range []string{"seats ORDER BY docs.id", "seats ORDER BY 2", "seats ORDER BY [id]", "seats WHERE rank = docs.id ORDER BY id"} {
			if got := w.sql("", "ALTER POLICY p ON docs USING (id = (SELECT org FROM "+query+" LIMIT 1))"); got.Error == nil {
				t.Errorf("%s is accepted", query)
			}
		}
	})
}

func TestLiveQueriesFollowTheFirstRow(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token("")}
	for i, c := range []struct{ change, want string }{
		{"UPDATE seats SET since = 3 WHERE id = 1", `^insert .*"id":10`},
		{"DELETE FROM seats WHERE id = 2", `^insert .*"id":10`},
		{"INSERT INTO seats VALUES (3, NULL, 3)", `^delete .*"id":20`},
		{"UPDATE seats SET since = 2", "LIMIT 1 could choose any"},
	} {
		w.useNewSchema(fmt.Sprint("s", i))
		w.admin(`CREATE TABLE seats (id INT PRIMARY KEY, org INT, since INT); CREATE TABLE docs (id INT PRIMARY KEY);
			INSERT INTO seats VALUES (1, 10, 1), (2, 20, 2); INSERT INTO docs VALUES (10), (20); GRANT SELECT, SUBSCRIBE ON docs TO editor;
			CREATE POLICY p ON docs USING (id = (SELECT org FROM seats ORDER BY since DESC LIMIT 1))`)
		finish := w.follow("SELECT id FROM docs", nil)
		w.admin(c.change)
		if events := finish(c.want); !strings.Contains(events, `row {"row":{"id":20}`) || strings.Contains(events, `row {"row":{"id":10}`) {
			t.Errorf("before %s, want only row 20:\n%s", c.change, events)
		}
	}
}
