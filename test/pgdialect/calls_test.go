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

// An UPDATE that has waited for a row keeps only the writes of the calls whose results it has used.
func TestCallsWriteOnceAfterConflict(t *testing.T) {
	url := startKalam(t)
	admin, holder, waiter := connect(t, url), connect(t, url), connect(t, url)
	expect(t, admin, `CREATE TABLE t (id int PRIMARY KEY, v int); CREATE TABLE calls (arg text); INSERT INTO t VALUES (1, 1), (2, 2), (3, 3);
		CREATE FUNCTION noted(s text) RETURNS int LANGUAGE plpgsql AS 'BEGIN INSERT INTO calls VALUES (s); RETURN 1; END'`, "[]")
	for _, arg := range []string{"random()", "v", "id"} {
		expect(t, admin, "DELETE FROM calls", "[]")
		expect(t, holder, "BEGIN; UPDATE t SET v = v + 100 WHERE id = 2", "[]")
		done := make(chan struct{}, 1)
		go func() {
			expect(t, waiter, "BEGIN; UPDATE t SET v = v + noted("+arg+"::text); COMMIT", "[]")
			done <- struct{}{}
		}()
		for waits := false; !waits && len(done) == 0; {
			results, err := admin.Exec(t.Context(), "SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock'").ReadAll()
			must(t, err)
			waits = len(results[0].Rows) > 0
		}
		expect(t, holder, "COMMIT", "[]")
		<-done
		expect(t, admin, "SELECT count(*) FROM calls", "[[3]]")
	}
	expect(t, admin, "SELECT v FROM t ORDER BY id", "[[4] [305] [6]]")
}
