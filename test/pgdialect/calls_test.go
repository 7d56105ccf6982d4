package pgdialect

import (
	"fmt"
	"strings"
	"sync"
	"testing"
)

// Concurrent workers take each job once, and all parts of their statement read the same state.
func TestConcurrentWritesInWith(t *testing.T) {
	const workers, jobs = 4, 25
	url := startKalam(t)
	admin := connect(t, url)
	must(t, admin.Exec(t.Context(), fmt.Sprintf(`CREATE TABLE jobs (id int PRIMARY KEY); CREATE TABLE done (id int PRIMARY KEY);
		CREATE TABLE counter (id int PRIMARY KEY, n int); INSERT INTO counter VALUES (1, 0);
		INSERT INTO jobs SELECT generate_series(1, %d)`, 2*workers*jobs)).Close())
	const take = `WITH next AS (SELECT id FROM jobs ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED),
		taken AS (DELETE FROM jobs USING next WHERE jobs.id = next.id RETURNING jobs.id),
		counted AS (UPDATE counter SET n = n + 1 RETURNING n), moved AS (INSERT INTO done TABLE taken)
		SELECT n - (SELECT count(*) FROM done) AS ahead FROM counted, taken`
	var group sync.WaitGroup
	for range workers {
		c := connect(t, url)
		group.Go(func() {
			for range jobs {
				if got, err := respond(t.Context(), c, take, nil); !strings.Contains(got, "[[1]]") {
					t.Errorf("got %s, %v", got, err)
				}
			}
		})
	}
	group.Wait()
}

func TestCallsNeedNoDuckDB(t *testing.T) {
	c := connect(t, startKalam(t))
	must(t, c.Exec(t.Context(), "CREATE FUNCTION f(n int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN n; END'").Close())
	for _, sql := range []string{"SELECT f($1)", "SELECT * FROM f($1)"} {
		if got, err := respond(t.Context(), c, "EXPLAIN ANALYZE "+sql, []string{"1"}); !strings.Contains(got, "keys and indexes") {
			t.Errorf("%s: got %s, %v", sql, got, err)
		}
	}
}
