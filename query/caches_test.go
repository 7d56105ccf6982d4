package query

import (
	"fmt"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query/call/cache"
)

// cacheOf returns whether the last statement's plan was cached.
func (s *stack) cacheOf(session *ClientSession, sql string) string {
	s.Helper()
	var c collect
	if err := s.Run(as("root"), Request{SQL: sql, Session: session}, &c); err != nil {
		s.Fatalf("%s: %v", sql, err)
	}
	return c.results[len(c.results)-1].summary.PlanCache
}

// TestPlanCache runs queries in order: each says whether the ones before it have made its plan.
func TestPlanCache(t *testing.T) {
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT); CREATE TABLE other (id INTEGER PRIMARY KEY);
		INSERT INTO t VALUES (1, 'one'), (2, 'two'), (3, 'three'); INSERT INTO other VALUES (1)`)
	for i, c := range []struct{ sql, cache, rows string }{
		{"SELECT name FROM t WHERE id = 1", "miss", "one\n"},
		{"SELECT name FROM t WHERE id = 2", "hit", "two\n"},
		{"select  NAME\nfrom T -- a comment\nwhere id=3", "hit", "three\n"},
		{"SELECT t.name AS Short FROM t WHERE length(t.name) < 4 ORDER BY id LIMIT 1", "miss", "one\n"},
		{"SELECT t.name AS short /* ! */ FROM   default.t WHERE length(t.name) < 4 ORDER BY id LIMIT 1", "miss", "one\n"},
		{"SELECT   t.name AS sHoRT FROM t WHERE length(t.name) < 6 ORDER BY id LIMIT 5", "hit", "one\ntwo\nthree\n"},
		{"SELECT t.name AS short FROM t WHERE length(t.name) < 6 LIMIT 5", "miss", ""},
		{"SELECT t.name AS short FROM t WHERE length(t.name) < 6 ORDER BY id", "miss", "one\ntwo\nthree\n"},
		{"SELECT *, _offset >= 0 AS o FROM t ORDER BY 1 LIMIT 1", "miss", "1 | one | true\n"},
		{"SELECT * , _offset >= 0 AS o FROM  t ORDER BY 1 LIMIT 2", "hit", "1 | one | true\n2 | two | true\n"},
		{"SELECT *, _offset >= 0 AS o FROM t ORDER BY 2 LIMIT 1", "miss", "1 | one | true\n"},
		{"CREATE TABLE third (id INTEGER PRIMARY KEY)", "miss", ""},
		{"SELECT name FROM t WHERE id = 1", "hit", "one\n"},
		{"DROP TABLE other; CREATE TABLE other (id INTEGER PRIMARY KEY, more TEXT)", "miss", ""},
		{"SELECT name FROM t WHERE id = 2", "hit", "two\n"},
		{"DROP TABLE t; CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT); INSERT INTO t VALUES (1, 'new')", "miss", ""},
		{"SELECT name FROM t WHERE id = 1", "miss", "new\n"},
		{"CLEAR CACHE", "miss", ""},
		{"SELECT name FROM t WHERE id = 1", "miss", "new\n"},
	} {
		r := s.exec(c.sql)
		if r.summary.PlanCache != c.cache || c.rows != "" && r.lines() != c.rows {
			t.Errorf("%d: %s: %s\n%swant %s\n%s", i, c.sql, r.summary.PlanCache, r.lines(), c.cache, c.rows)
		}
	}
	if r := s.exec("SELECT t.name AS sHort FROM t WHERE length(t.name) < 5 ORDER BY id LIMIT 5"); r.columns[0].Name != "sHort" {
		t.Errorf("a column is called %s", r.columns[0].Name)
	}
	_, err := s.run("SELECT   t.name AS sHort FROM t WHERE length(t.name) < 'x' ORDER BY id LIMIT 5")
	if p := problem.As(err); p == nil || p.Position == 0 {
		t.Errorf("an error without position: %v", err)
	}
	counts := s.exec("SELECT hits > 5, misses > 5, evicted_schema, evicted_cleared > 0, evicted_full FROM system.caches WHERE cache = 'plans'")
	if counts.lines() != "true | true | 1 | true | 0\n" {
		t.Errorf("counts: %s", counts.lines())
	}
	if err := s.Run(as("ann"), Request{SQL: "CLEAR CACHE"}, &collect{}); !problem.Is(err, problem.Forbidden) {
		t.Errorf("an ordinary user clears the cache: %v", err)
	}
}

func TestPlanCacheForgetsTheOldest(t *testing.T) {
	s := openStack(t)
	s.must(s.Close())
	s.plans = 2
	s.openEngine()
	for i, want := range []string{"miss", "miss", "hit", "miss", "hit", "miss"} {
		sql := fmt.Sprintf("SELECT %d AS c%d", i, []int{0, 1, 0, 2, 0, 1}[i])
		if got := s.cacheOf(nil, sql); got != want {
			t.Errorf("%d: %s: %s, want %s", i, sql, got, want)
		}
	}
	if n := s.reads.Plans.Counts.Full.Load(); n != 2 {
		t.Errorf("%d evictions of a full cache", n)
	}
}

func TestSessionCache(t *testing.T) {
	s := openStack(t)
	c := clock.NewManual(time.Unix(1e9, 0))
	s.Clock = c
	s.sessions = cache.NewSessions(2, s.RegistrationTTL)
	s.exec("CREATE TABLE a (id INTEGER PRIMARY KEY); CREATE TABLE b (id INTEGER PRIMARY KEY); CREATE TABLE c (id INTEGER PRIMARY KEY)")
	one, two := s.NewSession(), s.NewSession()
	read := func(session *ClientSession, table string) {
		t.Helper()
		s.cacheOf(session, "SELECT count(*) FROM "+table)
	}
	last := [6]int64{}
	// hits, misses, full, idle, schema, cleared since the last call
	expect := func(what string, want [6]int64) {
		t.Helper()
		n := &s.sessions.Counts
		now := [6]int64{n.Hits.Load(), n.Misses.Load(), n.Full.Load(), n.Idle.Load(), n.Schema.Load(), n.Cleared.Load()}
		got := now
		for i := range got {
			got[i] -= last[i]
		}
		if last = now; got != want {
			t.Errorf("%s: %v, want %v", what, got, want)
		}
	}
	read(one, "a")
	read(one, "a")
	expect("a table read twice", [6]int64{1, 1})
	read(two, "a")
	expect("in another session", [6]int64{0, 1})
	read(one, "b")
	read(one, "c")
	expect("more than it holds", [6]int64{0, 2, 1})
	c.Move(20 * time.Minute)
	read(one, "c")
	expect("after a while", [6]int64{1})
	c.Move(20 * time.Minute)
	read(one, "c")
	expect("b was idle for longer than its time", [6]int64{1, 0, 0, 1})
	s.exec("DROP TABLE c; CREATE TABLE c (id INTEGER PRIMARY KEY, n INTEGER)")
	read(one, "c")
	expect("a table of another schema: when the old plan is looked at, and when a new one is made", [6]int64{1, 1, 0, 0, 1})
	s.exec("CLEAR CACHE")
	read(one, "c")
	expect("after CLEAR CACHE, with a in session two", [6]int64{0, 1, 0, 0, 0, 2})
	if r := s.exec("SELECT entries, capacity FROM system.caches WHERE cache = 'sessions'"); r.lines() != "1 | 100\n" {
		t.Errorf("system.caches: %s", r.lines())
	}
	one.Close()
	read(one, "c")
	two.Close()
	if len(s.sessions.All()) != 0 {
		t.Error("a closed session is remembered")
	}
}
