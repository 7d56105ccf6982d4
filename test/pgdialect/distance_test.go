package pgdialect

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/test/process"
)

// A distance ignores the NULLs of other rows, whether the rows are flushed or not.
func TestDistancesIgnoreOtherRows(t *testing.T) {
	server := startProcess(t)
	c, client := connect(t, urlOf(server)), process.Client{URL: server.URL}
	run := func(t *testing.T, sql string) {
		t.Helper()
		_, err := client.SQL(t.Context(), sql)
		must(t, err)
	}
	run(t, `CREATE TABLE d (id INT PRIMARY KEY, e REAL[]) WITH (type = 'user', partitions = 1);
		CREATE TABLE found (v DOUBLE); CREATE USER ann; CREATE USER bob; GRANT ALL ON d TO ann; GRANT ALL ON found TO ann;
		INSERT INTO d (_user, id, e) VALUES ('ann', 1, [3, 4]), ('ann', 2, NULL), ('ann', 3, [1, NULL]), ('bob', 1, [NULL, 1]), ('bob', 2, NULL)`)
	for _, state := range []string{"unflushed", "flushed"} {
		for distance, want := range map[string]string{
			"e <=> [6, 8]::REAL[]":                     "[[0]]",
			"e <-> '[0, 0]'":                           "[[5]]",
			"list_distance([3, 0], e)":                 "[[4]]",
			"list_cosine_distance(e, e)":               "[[0]]",
			"list_cosine_similarity(e::DOUBLE[], e)":   "[[1]]",
			"list_dot_product(e, (SELECT [1, 1]))":     "[[7]]",
			"list_inner_product(first(e) OVER (), e)":  "[[25]]",
			"list_negative_dot_product(e, [0.5, 0])":   "[[-1.5]]",
			"list_negative_inner_product('[1, 0]', e)": "[[-3]]",
		} {
			t.Run(state+" "+distance, func(t *testing.T) {
				run(t, "EXECUTE AS USER 'ann' (INSERT INTO found SELECT "+distance+" FROM d WHERE id * 2 < 3)")
				expect(t, c, "WITH d AS (DELETE FROM found RETURNING v) TABLE d", want)
			})
		}
		run(t, "EXECUTE AS USER 'ann' (INSERT INTO found SELECT e <=> [3, 4] FROM d WHERE id < 3)")
		expect(t, c, "WITH d AS (DELETE FROM found RETURNING v) SELECT count(*), count(v) FROM d", "[[2 1]]")
		run(t, "FLUSH TABLE d")
		awaitFlushes(t, c)
	}
}

// awaitFlushes returns when no job is running.
func awaitFlushes(t *testing.T, c *pgconn.PgConn) {
	t.Helper()
	for {
		results, err := c.Exec(t.Context(), "SELECT 1 FROM system.jobs WHERE state IN ('created', 'running')").ReadAll()
		must(t, err)
		if len(results[0].Rows) == 0 {
			return
		}
		expect(t, c, "SELECT pg_sleep(0.02)", "[[]]")
	}
}
