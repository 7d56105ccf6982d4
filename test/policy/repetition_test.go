package policy

import (
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
)

// TestRepeatedValuesAreRefused sends short requests that repeat a value of 1 MB 200 times.
func TestRepeatedValuesAreRefused(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.admin(`CREATE TABLE t (id INT PRIMARY KEY, body TEXT, n INT); INSERT INTO t VALUES (1, repeat('x', 1000000), 0);
		GRANT ALL ON t TO editor; ALTER ROLE editor SET (query_memory = '64MiB')`)
	list := func(format string) string {
		var items []string
		for i := range 200 {
			items = append(items, strings.ReplaceAll(format, "#", strconv.Itoa(i)))
		}
		return strings.Join(items, ", ")
	}
	const sql, live = "/v1/sql", "/v1/subscribe"
	for _, c := range []struct{ path, sql, want string }{
		{sql, "SELECT " + list("body c#") + " FROM t WHERE id = 1", "out_of_memory"},
		{sql, "UPDATE t SET n = 1 WHERE id = 1 RETURNING " + list("body c#"), "too_expensive"},
		{sql, "BEGIN; UPDATE t SET n = 2 WHERE id = 1 RETURNING " + list("$1 c#") + "; COMMIT", "too_expensive"},
		{live, "SELECT id FROM t WHERE body IN (" + list("$1") + ")", "repeats more than"},
		{live, "SELECT " + list("$1 c#") + " FROM t", "repeats more than"},
		{live, "SELECT $1 AS a, count(*) AS c FROM t GROUP BY " + list("1"), "repeats more than"},
		{live, "SELECT " + list("body c#") + " FROM t GROUP BY body", "for one row"},
		{live, "SELECT count(*) AS c FROM t GROUP BY " + list("body"), "for one row"},
		{live, "SELECT id FROM t ORDER BY " + list("body") + " LIMIT 1", "for one row"},
	} {
		options := map[string]any{}
		if strings.Contains(c.sql, "$1") {
			options["params"] = []string{strings.Repeat("x", 1_000_000)}
		}
		if c.path == live {
			options["poll"] = 0
		}
		response := n.send(t.Context(), token(""), http.MethodPost, c.path, n.body(c.sql, options))
		reply, err := io.ReadAll(io.LimitReader(response.Body, 2<<20))
		must(t, err)
		must(t, response.Body.Close())
		if !strings.Contains(string(reply), c.want) {
			t.Errorf("%.70s: got %.300s, want %s", c.sql, reply, c.want)
		}
	}
}
