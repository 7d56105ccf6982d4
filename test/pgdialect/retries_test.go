package pgdialect

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
)

func TestRetriedClaimKeepsItsAnswer(t *testing.T) {
	s := startTriggered(t)
	expect(t, s.conn, "CREATE TABLE jobs (id int PRIMARY KEY, taken bool); INSERT INTO jobs SELECT generate_series(1, 9), false", "[]")
	const next = "SELECT id FROM jobs WHERE NOT taken ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"
	for _, c := range []struct{ dialect, sql, want string }{
		{"postgres", "WITH c AS (" + next + ") UPDATE jobs SET taken = true FROM c WHERE jobs.id = c.id RETURNING jobs.id", "[[[[1]]],[1]]"},
		{"postgres", "UPDATE jobs SET taken = true WHERE id IN (" + next + ") RETURNING id", "[[[[2]]],[1]]"},
		{"kalam", "UPDATE jobs SET taken = true WHERE id IN (" + next + ") RETURNING id", "[[[[3]]],[1]]"},
		{"postgres", "WITH d AS (DELETE FROM jobs WHERE id = (" + next + ") RETURNING id) SELECT id * 2 FROM d", "[[[[8]]],[1]]"},
		{"postgres", "UPDATE jobs SET taken = true WHERE id = 5 RETURNING (SELECT id + 1)", "[[[[6]]],[1]]"},
		{"postgres", "DELETE FROM jobs WHERE id IN (" + next + "); DELETE FROM jobs WHERE id IN (" + next + ") RETURNING id", "[[[],[[7]]],[1,1]]"},
		{"postgres", "DELETE FROM jobs WHERE id IN (" + next + ") AND id > 9 RETURNING id", "[[[]],[0]]"},
	} {
		s.postTwice("/v1/sql", fmt.Sprintf(`{"dialect": %q, "sql": %q}`, c.dialect, c.sql), "[results.#.rows,results.#.row_count]", c.want)
	}
	expect(t, s.conn, "SELECT id FROM jobs WHERE NOT taken ORDER BY id", "[[8] [9]]")
}

func TestRetriedClaimNeedsItsPrivileges(t *testing.T) {
	s := startTriggered(t)
	expect(t, s.conn, "CREATE USER worker PASSWORD 'correct horse'", "[]")
	login := "Basic " + base64.StdEncoding.EncodeToString([]byte("worker:correct horse"))
	for i, c := range []struct{ between, want string }{
		{"SELECT", "[[1]]"},
		{"REVOKE SELECT ON %s FROM worker", "already_applied"},
		{"ALTER TABLE %s ENABLE ROW LEVEL SECURITY", "already_applied"},
		{"CREATE POLICY p ON %s USING (id = 1)", "[[1]]"},
		{"CREATE POLICY p ON %s USING (id = 2)", "already_applied"},
	} {
		table := fmt.Sprint("jobs", i)
		named := func(sql string) string { return strings.ReplaceAll(sql, "%s", table) }
		claim := func() string {
			var reply json.RawMessage
			body := named(`{"dialect": "postgres", "sql": "DELETE FROM %s WHERE id IN (SELECT id FROM %s FOR UPDATE) RETURNING id"}`)
			header := http.Header{"Idempotency-Key": {table}, "Authorization": {login}}
			if err := s.Call(t.Context(), http.MethodPost, "/v1/sql", "application/json", strings.NewReader(body), header, &reply); err != nil {
				return err.Error()
			}
			return gjson.GetBytes(reply, "results.0.rows").Raw
		}
		expect(t, s.conn, named("CREATE TABLE %s (id int PRIMARY KEY); INSERT INTO %s VALUES (1); GRANT ALL ON %s TO worker"), "[]")
		first := claim()
		must(t, s.conn.Exec(t.Context(), named(c.between)).Close())
		if second := claim(); first != "[[1]]" || !strings.Contains(second, c.want) {
			t.Errorf("%s: got %s, then %s", c.between, first, second)
		}
	}
}
