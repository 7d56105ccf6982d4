package query

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
)

// postgresClient is a session in PostgreSQL's dialect.
type postgresClient struct {
	stack   *stack
	session *Session
	cache   *ClientSession
	user    string
}

func (s *stack) connectAs(user string) *postgresClient {
	c := &postgresClient{s, s.OpenSession(), s.NewSession(), user}
	s.Cleanup(func() { c.session.Close(context.Background()) })
	return c
}

func (c *postgresClient) send(r Request) (string, error) {
	var out collect
	r.Postgres, r.Session = true, c.cache
	if err := c.session.Run(as(c.user), r, &out); err != nil {
		return "", err
	}
	return strings.TrimSpace(out.results[len(out.results)-1].lines()), nil
}

func (c *postgresClient) exec(sql string, params ...datum.Value) string {
	c.stack.Helper()
	got, err := c.send(Request{SQL: sql, Params: params})
	if err != nil {
		c.stack.Fatalf("%s: %v", sql, err)
	}
	return got
}

// prepare returns a function that runs a statement. Its requests have no text that the engine could read.
func (c *postgresClient) prepare(sql string) func(...datum.Value) (string, error) {
	pieces, err := parse.SplitVerbatim(sql)
	c.stack.must(err)
	p := pgdriver.Prepare(pieces[0])
	return func(params ...datum.Value) (string, error) { return c.send(Request{Prepared: p, Params: params}) }
}

func TestSecondExecutionLooksNothingUp(t *testing.T) {
	s := openStack(t)
	c := s.connectAs("root")
	c.exec("CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 10), (2, 20); CREATE VIEW w AS SELECT id, v + 1 AS v FROM t")
	lookups := func() [3]int64 {
		return [3]int64{s.translations.Hits.Load() + s.translations.Misses.Load(), s.reads.Plans.Counts.Misses.Load(), s.sessions.Counts.Misses.Load()}
	}
	for sql, want := range map[string]string{
		"SELECT v FROM t WHERE id = $1":                               "20",
		"SELECT v FROM w WHERE id = $1":                               "21",
		"SELECT v FROM t WHERE id = 2":                                "20",
		"SELECT a.v + b.v FROM t a JOIN t b USING (id) WHERE id = $1": "40",
		"SELECT stddev_pop(v)::int FROM t WHERE id <= $1":             "5",
	} {
		run := c.prepare(sql)
		args := func(id int) []datum.Value { return []datum.Value{integerParam(id)}[:strings.Count(sql, "$1")] }
		_, err := run(args(1)...)
		s.must(err)
		s.sessions.Clear() // a name that is resolved then counts as a miss
		before := lookups()
		if got, err := run(args(2)...); got != want || err != nil || lookups() != before {
			t.Errorf("%s: got %q, %v, want %q; the lookups went from %v to %v", sql, got, err, want, before, lookups())
		}
	}
}

func TestPreparedStatementFollowsChanges(t *testing.T) {
	s := openStack(t)
	root, ann := s.connectAs("root"), s.connectAs("ann")
	root.exec(`CREATE USER ann; CREATE SCHEMA a; CREATE SCHEMA b;
		CREATE TABLE a.t (id int PRIMARY KEY, v int, at timestamptz DEFAULT '2026-01-01 23:00Z'); INSERT INTO a.t VALUES (1, 10);
		CREATE TABLE b.t (LIKE a.t INCLUDING ALL); INSERT INTO b.t VALUES (1, 20);
		GRANT USAGE ON SCHEMA a, b TO ann; GRANT TEMPORARY ON DATABASE kalam TO ann;
		GRANT SELECT, UPDATE ON a.t, b.t TO ann`)
	ann.exec("SET search_path = a")
	read, write := ann.prepare("SELECT v, at::date FROM t WHERE id = $1"), ann.prepare("UPDATE t SET v = v WHERE id = $1 RETURNING v")
	for _, step := range []struct {
		by            *postgresClient
		sql           string
		read, written string
		code          problem.Code
	}{
		{root, "SELECT", "10 | 2026-01-01", "10", ""},
		{ann, "SET timezone = 'Asia/Tokyo'", "10 | 2026-01-02", "10", ""},
		{ann, "SET search_path = b", "20 | 2026-01-02", "20", ""},
		{root, "ALTER TABLE b.t ALTER v TYPE text USING v || '!'", "20! | 2026-01-02", "20!", ""},
		{root, "CREATE POLICY p ON b.t USING (id > 1); ALTER TABLE b.t ENABLE ROW LEVEL SECURITY", "", "", ""},
		{root, "ALTER POLICY p ON b.t USING (true)", "20! | 2026-01-02", "20!", ""},
		{root, "REVOKE SELECT ON b.t FROM ann", "", "", problem.Forbidden},
		{ann, "BEGIN; CREATE TEMP TABLE t AS SELECT 1 AS id, 30 AS v, date '2000-01-01' AS at", "30 | 2000-01-01", "30", ""},
		{ann, "ROLLBACK; SET search_path = a", "10 | 2026-01-02", "10", ""},
		{root, "CLEAR CACHE", "10 | 2026-01-02", "10", ""},
		{root, "ALTER TABLE a.t RENAME v TO w", "", "", problem.UnknownColumn},
	} {
		step.by.exec(step.sql)
		for range 2 {
			for want, run := range map[*string]func(...datum.Value) (string, error){&step.read: read, &step.written: write} {
				if got, err := run(integerParam(1)); got != *want || (err != nil || step.code != "") && !problem.Is(err, step.code) {
					t.Fatalf("after %s: got %q, %v, want %q, %q", step.sql, got, err, *want, step.code)
				}
			}
		}
	}
}

func TestSessionsShareOnlyEqualTranslations(t *testing.T) {
	s := openStack(t)
	root := s.connectAs("root")
	root.exec(`CREATE USER ann; CREATE SCHEMA ann AUTHORIZATION ann; CREATE SCHEMA other; GRANT SELECT ON SCHEMA other TO ann`)
	for _, schema := range []string{"public", "ann", "other"} {
		root.exec(fmt.Sprintf("CREATE TABLE %s.t AS SELECT '%[1]s' AS v; GRANT SELECT ON %[1]s.t TO ann", schema))
	}
	const sql = "SELECT v, date '1/2/2026', timestamptz '2026-01-01 23:00Z'::date FROM t"
	cases := []struct{ user, setup, want string }{
		{"root", "SELECT", "public | 2026-01-02 | 2026-01-01"},
		{"ann", "SELECT", "ann | 2026-01-02 | 2026-01-01"},
		{"root", "SET ROLE ann", "ann | 2026-01-02 | 2026-01-01"},
		{"root", "SET search_path = other", "other | 2026-01-02 | 2026-01-01"},
		{"root", "SET datestyle = 'ISO, DMY'", "public | 2026-02-01 | 2026-01-01"},
		{"root", "SET timezone = 'Asia/Tokyo'", "public | 2026-01-02 | 2026-01-02"},
		{"root", "CREATE TEMP TABLE t AS SELECT 'first' AS v", "first | 2026-01-02 | 2026-01-01"},
		{"root", "CREATE TEMP TABLE t AS SELECT 'second' AS v", "second | 2026-01-02 | 2026-01-01"},
	}
	var clients []*postgresClient
	for _, c := range cases {
		clients = append(clients, s.connectAs(c.user))
		clients[len(clients)-1].exec(c.setup)
	}
	var all sync.WaitGroup
	for i, c := range cases {
		all.Go(func() {
			for range 20 {
				if got, err := clients[i].send(Request{SQL: sql}); got != c.want || err != nil {
					t.Errorf("%s after %s: got %q, %v, want %q", c.user, c.setup, got, err, c.want)
				}
			}
		})
	}
	all.Wait()

	before := s.translations.Misses.Load()
	s.connectAs("ann").exec(sql)
	s.must(s.Run(as("root"), Request{SQL: sql, Postgres: true}, new(collect)))
	if n := s.translations.Misses.Load() - before; n != 0 {
		t.Errorf("a new session and a request without one have caused %d translations", n)
	}
	if a, b := clients[0].exec("SELECT pg_backend_pid()"), root.exec("SELECT pg_backend_pid()"); a == b {
		t.Errorf("two sessions have the ID %s", a)
	}
}

// countRestarts returns a function that reports the restarts since its last call.
func (s *stack) countRestarts() func() map[restart.Reason]int {
	var mu sync.Mutex
	counts := map[restart.Reason]int{}
	s.restarts.Count = func(r restart.Reason) {
		mu.Lock()
		defer mu.Unlock()
		counts[r]++
	}
	return func() map[restart.Reason]int {
		mu.Lock()
		defer mu.Unlock()
		defer clear(counts)
		return maps.Clone(counts)
	}
}

func TestNeedsAreKnownBeforehand(t *testing.T) {
	s := openStack(t)
	c := s.connectAs("root")
	c.exec(`CREATE TABLE trail (n serial PRIMARY KEY);
		CREATE FUNCTION note() RETURNS int LANGUAGE plpgsql AS 'BEGIN INSERT INTO trail DEFAULT VALUES; RETURN 1; END';
		CREATE FUNCTION fired() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM note(); RETURN coalesce(NEW, OLD); END';
		CREATE PROCEDURE p() LANGUAGE sql AS 'SELECT note()';
		CREATE TABLE plain (id int); CREATE TABLE called (id int, v int DEFAULT note());
		CREATE TABLE t (id int); CREATE TRIGGER f BEFORE INSERT OR UPDATE OR DELETE ON t FOR EACH ROW EXECUTE FUNCTION fired();
		CREATE VIEW instead AS TABLE plain; CREATE TRIGGER f INSTEAD OF INSERT ON instead FOR EACH ROW EXECUTE FUNCTION fired();
		CREATE VIEW calling AS SELECT note() AS v`)
	restarts := s.countRestarts()
	for _, step := range []struct {
		sql             string
		calls, restarts int
	}{
		{"INSERT INTO plain VALUES (1)", 0, 0},
		{"INSERT INTO t VALUES (1)", 1, 0},
		{"UPDATE t SET id = 2", 1, 0},
		{"MERGE INTO t USING plain ON true WHEN MATCHED THEN UPDATE SET id = 3", 1, 0},
		{"DELETE FROM t", 1, 0},
		{"INSERT INTO called (id) VALUES (1)", 1, 0},
		{"INSERT INTO instead VALUES (1)", 1, 0},
		{"UPDATE plain SET id = note()", 1, 0},
		{"SELECT note()", 1, 0},
		{"SELECT v FROM calling", 1, 0},
		{"SELECT id FROM plain FOR UPDATE", 0, 0},
		{"CALL p()", 1, 0},
		{"DO 'BEGIN PERFORM note(); END'", 1, 0},
		{"NOTIFY channel", 0, 0},
		{"TRUNCATE plain", 0, 0},
		{"INSERT INTO plain SELECT v FROM calling", 1, 2}, // for a transaction, and for the handler
	} {
		for _, postgres := range []bool{false, true} {
			c.exec("DELETE FROM t; INSERT INTO t VALUES (1); DELETE FROM plain; INSERT INTO plain VALUES (1); DELETE FROM trail")
			restarts()
			if err := s.Run(as("root"), Request{SQL: step.sql, Postgres: postgres}, new(collect)); err != nil {
				t.Fatalf("%s: %v", step.sql, err)
			}
			got := restarts()
			if calls := c.exec("SELECT count(*) FROM trail"); calls != strconv.Itoa(step.calls) || got[restart.Method] != step.restarts || len(got) > min(1, step.restarts) {
				t.Errorf("%s (PostgreSQL's dialect: %v): %s calls and the restarts %v, want %d and %d", step.sql, postgres, calls, got, step.calls, step.restarts)
			}
		}
	}
}
