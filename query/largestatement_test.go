package query

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
)

// spillAt makes the writes of more than some rows large ones.
func (s *stack) spillAt(rows int) *stack {
	s.writes.SpillRows = rows
	return s
}

// awaitResult repeats a query until it returns want.
func (s *stack) awaitResult(sql, want string) {
	s.Helper()
	for end := time.Now().Add(2 * time.Minute); s.exec(sql).lines() != want; time.Sleep(2 * time.Millisecond) {
		if time.Now().After(end) {
			s.Fatalf("%s: got %q, want %q", sql, s.exec(sql).lines(), want)
		}
	}
}

func (s *stack) wantResult(sql, want string) {
	s.Helper()
	if got := s.exec(sql).lines(); got != want {
		s.Errorf("%s: got %q, want %q", sql, got, want)
	}
}

// unordered runs a request, and returns its error code, or its results with sorted rows.
func unordered(run func(context.Context, Request, Sink) error, user string, r Request) string {
	var c collect
	if err := run(as(user), r, &c); problem.As(err) != nil {
		return string(problem.As(err).Code)
	} else if err != nil {
		return err.Error()
	}
	var out strings.Builder
	for _, result := range c.results {
		slices.SortFunc(result.rows, slices.Compare)
		fmt.Fprintf(&out, "%s(%d)", result.lines(), result.summary.RowCount)
	}
	return out.String()
}

// randomBulkWrite returns a statement for both dialects that can fail for at most one reason.
func randomBulkWrite(random *rand.Rand) string {
	forms := []string{
		"INSERT INTO p SELECT g, g, 'ann' FROM generate_series(#, 30) s(g) ON CONFLICT DO NOTHING RETURNING id",
		"INSERT INTO p SELECT g, #, 'ann' FROM generate_series(0, #) s(g) ON CONFLICT (id) DO UPDATE SET v = p.v + excluded.v RETURNING *",
		"INSERT INTO p SELECT id + #, v, who FROM p WHERE id < 30",
		"INSERT INTO c SELECT id * 3 + g, id, NULL FROM p, generate_series(0, 2) s(g) WHERE id < # ON CONFLICT DO NOTHING",
		"INSERT INTO c SELECT 500 + g, g, g FROM generate_series(#, #) s(g) ON CONFLICT (u) DO UPDATE SET p = excluded.p RETURNING id",
		"INSERT INTO c SELECT 900 + g % (# + 1), NULL, NULL FROM generate_series(0, 12) s(g) ON CONFLICT (id) DO UPDATE SET p = NULL",
		"UPDATE p SET v = v + 1 WHERE v > # RETURNING id, v",
		"UPDATE p SET v = v - # WHERE id IN (#, #, #, #, #, #)",
		"UPDATE p SET who = CASE WHEN id = # THEN 'bob' ELSE 'ann' END",
		"UPDATE p SET v = (SELECT count(*) FROM p o WHERE o.v < p.v) WHERE id > #",
		"UPDATE p SET v = v + 1 FROM c WHERE c.p = p.id RETURNING p.id, c.p",
		"UPDATE p SET id = 30 - id WHERE id <= 30 RETURNING id, v",
		"UPDATE p SET id = id + 1 WHERE id > #",
		"UPDATE p SET id = id % (# + 1)",
		"DELETE FROM p WHERE id > # + 10 RETURNING *",
		"DELETE FROM p WHERE id = #",
		"DELETE FROM c USING p WHERE c.p = p.id AND p.v < #",
		"MERGE INTO p USING generate_series(#, 25) s(g) ON id = g WHEN MATCHED AND v > # THEN DELETE WHEN MATCHED THEN UPDATE SET v = g " +
			"WHEN NOT MATCHED THEN INSERT VALUES (g, 0, 'ann')",
		"MERGE INTO p USING generate_series(0, 15) s(g) ON id = g % (# + 1) WHEN MATCHED THEN UPDATE SET v = g",
		"TRUNCATE c",
		"SELECT count(*), sum(v) FROM p JOIN c ON c.p = p.id",
	}
	form := forms[random.IntN(len(forms))]
	for strings.Contains(form, "#") {
		form = strings.Replace(form, "#", strconv.Itoa(random.IntN(20)), 1)
	}
	return form
}

func TestLargeStatementsEqualSmallOnes(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	random := seed.Rand(t)
	stacks := []*stack{openStack(t), openStack(t).spillAt(2 + random.IntN(6))}
	var sessions []*Session
	for _, s := range stacks {
		s.exec(`CREATE TABLE p (id INT PRIMARY KEY, v INT CHECK (v >= 0), who TEXT); CREATE INDEX ON p (v);
			CREATE TABLE c (id INT PRIMARY KEY, p INT REFERENCES p ON DELETE CASCADE ON UPDATE CASCADE, u INT UNIQUE);
			CREATE POLICY own ON p USING (who = current_user)`)
		session := s.OpenSession()
		defer session.Close(t.Context())
		sessions = append(sessions, session)
	}
	compare := func(user string, inSession bool, r Request) {
		var got [2]string
		for i, s := range stacks {
			run := s.Run
			if inSession {
				run = sessions[i].Run
			}
			got[i] = unordered(run, user, r)
		}
		if t.Logf("%s, postgres %t: %s", user, r.Postgres, r.SQL); got[0] != got[1] {
			t.Fatalf("small:\n%s\nlarge:\n%s", got[0], got[1])
		}
	}
	for range seed.Count(t, 40) {
		user, postgres, mode := []string{"root", "ann"}[random.IntN(2)], random.IntN(2) == 0, random.IntN(4)
		requests := []string{randomBulkWrite(random)}
		switch mode {
		case 0:
			requests[0] = "BEGIN; DELETE FROM c WHERE id = 7; " + requests[0] + "; SELECT * FROM c; COMMIT"
		case 1:
			requests = []string{"BEGIN", requests[0], "SAVEPOINT s", randomBulkWrite(random), "ROLLBACK TO s", randomBulkWrite(random), randomBulkWrite(random), "COMMIT"}
		}
		for _, sql := range requests {
			compare(user, mode == 1, Request{SQL: sql, Postgres: postgres})
		}
		compare("root", false, Request{SQL: "SELECT * FROM p; SELECT id FROM p WHERE v < 9; SELECT * FROM c"})
	}
}

func TestLargeStatementsAreAppliedOnce(t *testing.T) {
	t.Parallel()
	s := openStack(t).spillAt(3)
	s.exec("CREATE TABLE t (id SERIAL PRIMARY KEY, v INT)")
	for i, c := range []struct{ sql, first, again, state string }{
		{"INSERT INTO t (v) SELECT 1 FROM range(20)", "(20)", "(20)", "20 | 20"}, // and wastes no number
		{"UPDATE t SET v = v + 1", "(20)", "(20)", "20 | 40"},
		{"UPDATE t SET id = id + 1", "(20)", "(20)", "21 | 40"},
		{"DELETE FROM t WHERE id > 11", "(10)", "(10)", "11 | 20"},
		{"INSERT INTO t SELECT * FROM t ON CONFLICT DO NOTHING", "(0)", "(0)", "11 | 20"},
		{"UPDATE t SET v = v + 1 WHERE id < 6 RETURNING v", "3\n3\n3\n3\n(4)", "already_applied", "11 | 24"},
		{"BEGIN; UPDATE t SET v = v + 1; COMMIT", "(0)(10)(0)", "already_applied", "11 | 34"},
		{"BEGIN; DELETE FROM t WHERE id > 2; COMMIT", "(0)(9)(0)", "already_applied", "2 | 4"},
	} {
		for _, want := range []string{c.first, c.again} {
			if got := unordered(s.Run, "root", Request{SQL: c.sql, IdempotencyKey: strconv.Itoa(i)}); got != want {
				t.Errorf("%s: got %q, want %q", c.sql, got, want)
			}
			s.wantResult("SELECT max(id), sum(v) FROM t", c.state+"\n")
		}
	}
}

func TestLargeStatementShowsProgressAndCanBeKilled(t *testing.T) {
	t.Parallel()
	s := openStack(t).spillAt(3)
	s.exec("CREATE TABLE p (id INT PRIMARY KEY); CREATE TABLE t (id INT PRIMARY KEY, p INT REFERENCES p); INSERT INTO p VALUES (1), (2)")
	other, run := s.dialog("root"), s.dialog("root")
	for phase, obstacle := range map[string]string{"collecting": "ALTER TABLE t ADD v INT", "checking": "DELETE FROM p WHERE id = 1"} {
		other("BEGIN;" + obstacle)
		done := make(chan string, 1)
		go func() { done <- run("INSERT INTO t SELECT range, 1 FROM range(20)") }()
		const running = " FROM system.running_statements WHERE phase IS NOT NULL"
		s.awaitResult(`SELECT phase, "rows"`+running, phase+" | 20\n")
		s.exec("KILL QUERY " + s.exec("SELECT id"+running).lines())
		if got := <-done + other("ROLLBACK; SELECT count(*) FROM t"); got != "killed0\n" || s.budget.Used() != 0 {
			t.Errorf("%s: got %q, and %s are in use", phase, got, s.budget.Used())
		}
	}
}

// watchedLog calls a function before each proposal.
type watchedLog struct {
	*log.Log
	before atomic.Pointer[func()]
}

func (w *watchedLog) ProposeTo(ctx context.Context, g log.GroupID, batch []byte, options log.ProposeOptions) (log.Receipt, error) {
	if f := w.before.Load(); f != nil {
		(*f)()
	}
	return w.Log.ProposeTo(ctx, g, batch, options)
}

func TestBuildOfAKeyShowsProgress(t *testing.T) {
	t.Parallel()
	s := openAt(t, 1, nil, feature.Latest)
	w := &watchedLog{Log: s.log}
	s.must(s.Close())
	s.writer = s.state.Writer(w)
	s.openEngine()
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, p INT); INSERT INTO t SELECT range, 0 FROM range(2001)")
	var seen sync.Map
	w.before.Store(new(func() {
		seen.Store(s.exec(`SELECT phase, "rows" FROM system.running_statements WHERE phase IS NOT NULL`).lines(), true)
	}))
	s.exec("ALTER TABLE t ADD FOREIGN KEY (p) REFERENCES t")
	w.before.Store(nil)
	if _, ok := seen.Load("checking | 2000\n"); !ok {
		t.Error("the first 2000 rows were not reported")
	}
}

func TestLargeTransactionBlocksOnlyRemovalsOfParents(t *testing.T) {
	t.Parallel()
	s := openStack(t).spillAt(3)
	s.exec("CREATE TABLE p (id INT PRIMARY KEY, v INT); CREATE TABLE t (id INT PRIMARY KEY, p INT REFERENCES p); INSERT INTO p VALUES (1, 0)")
	large, other := s.dialog("root"), s.dialog("root")
	got := large("BEGIN; INSERT INTO t SELECT range, 1 FROM range(20)") + other("INSERT INTO p VALUES (2, 0); UPDATE p SET v = 1; SET lock_timeout = 1")
	for _, sql := range []string{"DELETE FROM p WHERE id = 1", "UPDATE p SET id = 3 WHERE id = 1", "INSERT INTO t VALUES (19)"} {
		if got := other(sql); got != string(problem.LockNotAvailable) {
			t.Errorf("%s: %q", sql, got)
		}
	}
	if got += large("COMMIT; SELECT count(*) FROM t"); got != "20\n" {
		t.Errorf("got %q", got)
	}
}

func TestLargeTransactionBlocksChildrenOnlyByRemovals(t *testing.T) {
	t.Parallel()
	testRemovalsBlockChildren(t, feature.Latest, "")
	testRemovalsBlockChildren(t, feature.Connectors, lockIsBusy)
}

// unrelated is the result of a write that concerns other rows than a large removal.
func testRemovalsBlockChildren(t *testing.T, version feature.Version, unrelated string) {
	s := openAt(t, 1, nil, version).spillAt(3)
	s.exec(`CREATE TABLE p (id INT PRIMARY KEY, u INT UNIQUE, v INT UNIQUE); INSERT INTO p SELECT range, range, range FROM range(9);
		CREATE TABLE c (id SERIAL PRIMARY KEY, p INT REFERENCES p, u INT REFERENCES p (u)); CREATE TABLE d (p INT REFERENCES p)`)
	const (
		backfill = "UPDATE p SET v = v + 100;"
		child    = "INSERT INTO c (p, u) VALUES (0, 0);"
		load     = "INSERT INTO d SELECT 0 FROM range(9);"
		locking  = "SELECT id FROM p WHERE id = 0 FOR UPDATE;"
		waits    = string(problem.LockNotAvailable)
	)
	first, second := s.dialog("root"), s.dialog("root")
	second("SET lock_timeout = 1")
	for _, c := range []struct{ open, other, want string }{
		{backfill, child + load + "BEGIN;" + child + "COMMIT", ""},
		{"INSERT INTO p VALUES (20);" + load, child, ""},
		{child, backfill, ""},
		{load, backfill + "INSERT INTO p (id) SELECT * FROM range(30, 40)", ""},
		{backfill + "SAVEPOINT s; DELETE FROM p WHERE id = 1; ROLLBACK TO s", child, ""},
		{backfill + "INSERT INTO p VALUES (20)", "INSERT INTO d VALUES (20)", string(problem.ForeignKey)},
		{backfill + "DELETE FROM p WHERE id = 1", child, unrelated},
		{"DELETE FROM p WHERE id = 1;" + backfill, child, unrelated},
		{"UPDATE p SET u = -u", child, unrelated},
		{child, "BEGIN; UPDATE p SET u = -u", unrelated},
		{"UPDATE p SET u = -u", "INSERT INTO c (u) VALUES (1)", waits},
		{"INSERT INTO c (u) VALUES (1)", "UPDATE p SET u = -u", waits},
		{load, "DELETE FROM p", waits},
		{load, locking, waits},
		{load, "SELECT id FROM p WHERE id = 1 FOR UPDATE", "1\n"},
		{load, "SELECT id FROM p WHERE id < 2 FOR UPDATE SKIP LOCKED", "1\n"},
		{backfill, "SELECT id FROM p FOR UPDATE SKIP LOCKED", ""},
		{locking, load, "0\n" + waits},
		{"INSERT INTO c (p) SELECT 0 FROM range(9);" + locking, load, "0\n" + waits},
		{locking, "SELECT id FROM p WHERE id = 1 FOR UPDATE", "0\n1\n"},
		{backfill, "CREATE TABLE e (v INT REFERENCES p (v))", waits},
		{backfill, "CREATE INDEX ON p (v)", waits},
		{load, "DELETE FROM p WHERE id > 0", unrelated},
	} {
		if got := first("BEGIN;"+c.open) + second(c.other) + first("ROLLBACK"); got != c.want {
			t.Errorf("%s during %s: got %q, want %q", c.other, c.open, got, c.want)
		}
		second("ROLLBACK")
	}
}

func TestLargeAndSmallWritersQueue(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := openStack(t).spillAt(5)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t SELECT range, 0 FROM range(10)")
	var writers sync.WaitGroup
	for _, sql := range []string{
		"UPDATE t SET v = v + 1",
		"UPDATE t SET v = (SELECT v + 1)",
		"UPDATE t SET id = 9 - id, v = v + 1",
		"BEGIN; UPDATE t SET v = v + 1; COMMIT",
		"INSERT INTO t SELECT range, 0 FROM range(10) ON CONFLICT (id) DO UPDATE SET v = t.v + 1",
		"UPDATE t SET v = v + 10 WHERE id = 3",
		"UPDATE t SET v = (SELECT v + 10) WHERE id = 3",
	} {
		writers.Go(func() {
			for range 4 {
				if _, err := s.run(sql); err != nil {
					t.Errorf("%s: %v", sql, err)
				}
			}
		})
	}
	writers.Wait()
	s.wantResult("SELECT sum(v) FROM t", "280\n")
}

// Each script holds a row that the other needs when they become large.
func TestLargeScriptsSurviveTheirDeadlock(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := openStack(t).spillAt(5)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, v INT); CREATE TABLE gate (id INT PRIMARY KEY); INSERT INTO t SELECT range, 0 FROM range(10)")
	gate := s.dialog("root")
	gate("BEGIN; INSERT INTO gate VALUES (0), (1)")
	var scripts sync.WaitGroup
	for i := range 2 {
		scripts.Go(func() {
			if _, err := s.run(fmt.Sprintf("BEGIN; DELETE FROM t WHERE id = %d; INSERT INTO gate VALUES (%[1]d); UPDATE t SET v = v + 1; COMMIT", i)); err != nil {
				t.Error(err)
			}
		})
	}
	s.awaitResult("SELECT count(*) FROM system.lock_waits", "2\n")
	gate("ROLLBACK")
	scripts.Wait()
	s.wantResult("SELECT sum(v) FROM t", "16\n")
}

func TestSmallTransactionLosesDeadlockWithLargeOne(t *testing.T) {
	t.Parallel()
	s := openStack(t).spillAt(3)
	s.exec("CREATE TABLE a (id INT PRIMARY KEY); CREATE TABLE b (id INT PRIMARY KEY)")
	large, small, lost := s.dialog("root"), s.dialog("root"), make(chan string, 1)
	got := large("BEGIN; INSERT INTO a SELECT * FROM range(9)") + small("BEGIN; INSERT INTO b VALUES (1)")
	go func() { lost <- small("INSERT INTO a VALUES (8)") + small("ROLLBACK") }()
	s.awaitResult("SELECT count(*) FROM system.lock_waits", "1\n")
	got += large("INSERT INTO b VALUES (1)") + large("ROLLBACK")
	if failure := <-lost; got != "" || failure != string(problem.Deadlock) {
		t.Errorf("the large one got %q, the small one %q", got, failure)
	}
}

func TestLargeDeleteLetsWritersOfChildrenFinish(t *testing.T) {
	t.Parallel()
	s := openStack(t).spillAt(3)
	s.exec(`CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p SELECT * FROM range(9);
		CREATE TABLE c (id INT PRIMARY KEY, p INT REFERENCES p ON DELETE CASCADE); INSERT INTO c SELECT range, range FROM range(9)`)
	large, small, deleted := s.dialog("root"), s.dialog("root"), make(chan string, 1)
	got := small("BEGIN; DELETE FROM c WHERE id = 5")
	go func() { deleted <- large("DELETE FROM p WHERE id > 1") }()
	s.awaitResult("SELECT count(*) FROM system.lock_waits", "1\n")
	got += small("INSERT INTO c VALUES (20, 1), (21, 8)") + small("COMMIT")
	if got += <-deleted; got != "" {
		t.Errorf("got %q", got)
	}
	s.wantResult("SELECT id FROM c ORDER BY id", "0\n1\n20\n")
}

// The first chunks remove the row that gives access to the others.
func TestPoliciesDoNotSeeTheirLargeStatement(t *testing.T) {
	t.Parallel()
	s := openStack(t).spillAt(3)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, team INT, who TEXT) WITH (partitions = 1);
		INSERT INTO t SELECT range, range // 20, CASE range WHEN 0 THEN 'ann' END FROM range(30);
		CREATE POLICY reads ON t FOR SELECT USING (true);
		CREATE POLICY deletes ON t FOR DELETE USING (team IN (SELECT team FROM t WHERE who = current_user))`)
	if got := unordered(s.Run, "ann", Request{SQL: "DELETE FROM t"}); got != "(20)" {
		t.Errorf("got %s", got)
	}
}

// These rows are too few to be counted as large, but their change does not fit into a log entry.
func TestWideRowsWithDefaultSettings(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, s TEXT); INSERT INTO t SELECT range, '' FROM range(9000)")
	s.exec("UPDATE t SET s = '" + strings.Repeat("x", 2000) + "'")
	s.exec("INSERT INTO t SELECT -1 - range, repeat('y', 40000) FROM range(450)")
	s.wantResult("SELECT sum(length(s)) FROM t", "36000000\n")
	s.wantResult("TRUNCATE t; SELECT count(*) FROM t", "0\n")
}

func TestLargeAppendsKeepTheirOrder(t *testing.T) {
	t.Parallel()
	s := openStack(t).spillAt(3)
	s.exec(`CREATE TABLE e (stream TEXT, version BIGINT, n INT, PRIMARY KEY (stream, version)) WITH (type = 'events');
		CREATE TABLE log (n INT) WITH (type = 'stream', partitions = 1);
		INSERT INTO e (stream, n) SELECT range % 2, range FROM range(20); INSERT INTO e (stream, n) VALUES ('0', 20);
		INSERT INTO log SELECT * FROM range(10); INSERT INTO log SELECT n + 10 FROM log ORDER BY n`)
	s.wantResult("SELECT count(*) FROM e WHERE version = 1 + n // 2", "21\n")
	s.wantResult("SELECT count(*) FROM log WHERE _offset = n", "20\n")
}

func TestLargeLoadWithoutCompactLocksLocksFewParentsOneByOne(t *testing.T) {
	t.Parallel()
	s := openAt(t, 1, nil, feature.Connectors).spillAt(500)
	s.exec("CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p SELECT * FROM range(1200); CREATE TABLE c (p INT REFERENCES p ON DELETE CASCADE)")
	load, other, done := s.dialog("root"), s.dialog("root"), make(chan string, 1)
	got := other("BEGIN; SELECT id FROM p WHERE id = 0 FOR UPDATE")
	go func() { done <- load("INSERT INTO c SELECT 0 FROM range(600)") }()
	s.awaitResult("SELECT count(*) FROM system.lock_waits", "1\n")
	if got += other("DELETE FROM p WHERE id = 0; COMMIT") + <-done; got != "0\n"+string(problem.ForeignKey) {
		t.Errorf("a load that waits for a deleted parent: got %q", got)
	}
	const last = "SELECT id FROM p WHERE id = 1199 FOR UPDATE "
	got = load("BEGIN; INSERT INTO c SELECT * FROM range(1, 600)") + other(last+"NOWAIT") + other("DELETE FROM p WHERE id = 1198")
	got += load("INSERT INTO c SELECT * FROM range(600, 1198); INSERT INTO c VALUES (1199)") + other(last+"SKIP LOCKED") + other(last+"NOWAIT")
	if got += load("COMMIT"); got != "1199\n"+string(problem.LockNotAvailable) {
		t.Errorf("got %q", got)
	}
}
