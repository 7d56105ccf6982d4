package pgdialect

import (
	"bufio"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/test/process"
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
		commitWhenBlocking(t, holder, func() { expect(t, waiter, "BEGIN; UPDATE t SET v = v + noted("+arg+"::text); COMMIT", "[]") })
		expect(t, admin, "SELECT count(*) FROM calls", "[[3]]")
	}
	expect(t, admin, "SELECT v FROM t ORDER BY id", "[[4] [305] [6]]")
}

// A STABLE function misses a commit that follows the start of its statement, and a volatile one sees it.
func TestStableFunctionsReadTheSnapshot(t *testing.T) {
	url := startKalam(t)
	writer, reader := connect(t, url), connect(t, url)
	const body = `LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN (SELECT v FROM t); END'`
	expect(t, writer, `CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0);
		CREATE FUNCTION earlier() RETURNS int STABLE `+body+`; CREATE FUNCTION latest() RETURNS int `+body+`;
		CREATE VIEW ahead AS SELECT earlier() - v AS n FROM t`, "[]")
	for sql, want := range map[string]string{
		"SELECT earlier() - v FROM t": "[[0]]", "SELECT n FROM ahead": "[[0]]", "SELECT latest() - v, earlier() - v FROM t": "[[1 0]]",
	} {
		expect(t, writer, "BEGIN; SELECT pg_advisory_xact_lock(1); UPDATE t SET v = v + 1", "[]")
		commitWhenBlocking(t, writer, func() { expect(t, reader, sql, want) })
	}
}

func TestWaitingCallFollowsRename(t *testing.T) {
	url := startKalam(t)
	owner, caller := connect(t, url), connect(t, url)
	expect(t, owner, `CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0);
		CREATE FUNCTION bump() RETURNS int BEGIN ATOMIC UPDATE t SET n = n + 1; SELECT n FROM t; END`, "[]")
	for i, rename := range []string{"RENAME n TO z", "RENAME TO u"} {
		expect(t, owner, "BEGIN; ALTER TABLE t "+rename, "[]")
		commitWhenBlocking(t, owner, func() { expect(t, caller, "SELECT bump()", fmt.Sprintf("[[%d]]", i+1)) })
	}
}

// Two columns swap their names after the translation of a statement, and before it reaches their table.
func TestWaitingStatementKeepsItsColumns(t *testing.T) {
	t.Parallel()
	url := startKalam(t)
	owner, caller := connect(t, url), connect(t, url)
	const wait = "WITH w AS (UPDATE gate SET n = n + 1 RETURNING n) "
	expect(t, owner, `CREATE TABLE gate (n int); INSERT INTO gate VALUES (0);
		CREATE TABLE t (id int PRIMARY KEY, a text, b text); INSERT INTO t VALUES (0, 'first', 'second');
		CREATE FUNCTION shown() RETURNS text SECURITY DEFINER BEGIN ATOMIC `+wait+`SELECT a FROM t, w WHERE id = 0; END`, "[]")
	for sql, want := range map[string]string{
		"SELECT shown()": "[[first]]",
		wait + "SELECT t.* FROM t, w WHERE id = 0":                "[[0 first second]]",
		wait + "INSERT INTO t SELECT n, 'first', 'second' FROM w": "[]",
	} {
		expect(t, owner, `BEGIN; UPDATE gate SET n = n;
			ALTER TABLE t RENAME a TO x; ALTER TABLE t RENAME b TO a; ALTER TABLE t RENAME x TO b`, "[]")
		commitWhenBlocking(t, owner, func() { expect(t, caller, sql, want) })
	}
	expect(t, owner, "SELECT DISTINCT first, second, n FROM t AS t (id, first, second), gate", "[[first second 3]]")
}

// commitWhenBlocking commits the transaction of holder as soon as run waits for a lock.
func commitWhenBlocking(t *testing.T, holder *pgconn.PgConn, run func()) {
	t.Helper()
	done := make(chan struct{}, 1)
	go func() {
		run()
		done <- struct{}{}
	}()
	for waits := false; !waits && len(done) == 0; {
		results, err := holder.Exec(t.Context(), "SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock'").ReadAll()
		must(t, err)
		waits = len(results[0].Rows) > 0
	}
	expect(t, holder, "COMMIT", "[]")
	<-done
}

func TestLiveQueryFollowsItsFunction(t *testing.T) {
	client := process.Client{URL: startProcess(t).URL}
	_, err := client.SQL(t.Context(), "CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1)")
	must(t, err)
	const withText = "&dialect=postgres&sql=SELECT+label(id)+FROM+t"
	var events *bufio.Scanner
	await := func(text string) {
		for events.Scan() {
			if strings.Contains(events.Text(), text) {
				return
			}
		}
		t.Fatalf("no event has %q: %v", text, events.Err())
	}
	for i, query := range []string{withText, withText, ""} {
		_, err := client.SQL(t.Context(), fmt.Sprintf("CREATE OR REPLACE FUNCTION label(n int) RETURNS text IMMUTABLE LANGUAGE sql RETURN 'body %d row ' || n::text", i))
		must(t, err)
		if i > 0 {
			await("was replaced")
		}
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, client.URL+"/v1/subscribe?name=labels"+query, nil)
		must(t, err)
		reply, err := (&http.Client{Timeout: time.Minute}).Do(request)
		must(t, err)
		defer reply.Body.Close()
		events = bufio.NewScanner(reply.Body)
		await(fmt.Sprintf("body %d row 1", i))
	}
}
