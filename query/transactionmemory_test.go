package query

import (
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// The test measures the heap, so it must not run in parallel with others.
func TestTransactionMemoryEstimate(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	m := s.migrator("root")
	m.script(`CREATE TABLE t (id INT PRIMARY KEY, a INT, b TEXT); INSERT INTO t SELECT range, range, 'x' FROM range(20000)
		CREATE TABLE wide (id TEXT PRIMARY KEY, b TEXT)
		CREATE TABLE keyed (id INT PRIMARY KEY, u INT UNIQUE, t INT REFERENCES t DEFERRABLE INITIALLY DEFERRED)`)
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	var single string
	for i := range 3000 {
		single += fmt.Sprintf("UPDATE t SET a = a + %d, b = 'y' WHERE id = %[1]d AND a >= 0;", i)
	}
	for _, sql := range []string{
		"INSERT INTO t (id) SELECT -1 - range FROM range(20000)",
		"UPDATE t SET a = a + 1",
		"DELETE FROM t; SELECT * FROM t WHERE id > 5 ORDER BY id LIMIT 1",
		"SELECT id FROM t FOR UPDATE",
		"INSERT INTO t SELECT range, 1, 'y' FROM range(20000) ON CONFLICT (id) DO UPDATE SET a = excluded.a, b = excluded.b",
		"INSERT INTO wide SELECT range, repeat('x', 4000) FROM range(2000)",
		"INSERT INTO wide SELECT range || repeat('x', 1000), '' FROM range(2000)",
		"INSERT INTO keyed SELECT range, range, range FROM range(10000)",
		"ALTER TABLE t ADD UNIQUE (a), ADD UNIQUE (b, a), ADD UNIQUE (a, b)",
		single,
	} {
		m.script("BEGIN;" + sql + "; SELECT 1 => 1")
		estimate, open := float64(s.budget.Used()), heap()
		m.script("ROLLBACK")
		actual := open - heap()
		t.Logf("%.70s: estimated %.0f bytes, measured %.0f", sql, estimate, actual)
		if estimate < actual*0.7 || estimate > actual*2 || s.budget.Used() != 0 {
			t.Errorf("the estimate is wrong, or remains at %s", s.budget.Used())
		}
	}
}

// Another user holds all memory for large requests. Each search waits for it, and then runs once.
func TestSearchesWaitForMemory(t *testing.T) {
	t.Parallel()
	monitor := admission.NewMonitor(slog.New(slog.DiscardHandler), nil)
	budget := admission.NewMemoryBudget(monitor, 1<<20)
	s := (&stack{TB: t, dir: t.TempDir(), version: feature.Latest, requests: budget}).start(1)
	m := s.migrator("root")
	m.script(`CREATE TABLE t (id INT PRIMARY KEY, a INT); CREATE TABLE copied (id INT PRIMARY KEY); INSERT INTO t SELECT range, 0 FROM range(3000)`)
	const inSteps = "UPDATE t SET a = u.a + 1 FROM t u WHERE u.id = t.id"
	for _, sql := range []string{
		inSteps,
		"UPDATE t SET a = a + 1 RETURNING _offset",
		"UPDATE t SET a = t.a + 1 FROM t u WHERE u.id = t.id",
		"MERGE INTO t USING t u ON u.id = t.id WHEN MATCHED THEN UPDATE SET a = u.a + 1",
		"INSERT INTO copied SELECT id FROM t",
		"DELETE FROM copied WHERE id >= 0",
		"BEGIN; UPDATE t SET a = a + 1; COMMIT",
		"BEGIN; UPDATE t SET a = a + 1 WHERE id < 1000; UPDATE t SET a = a + 1 WHERE id >= 1000 AND id < 2000; UPDATE t SET a = a + 1 WHERE id >= 2000; COMMIT",
	} {
		lane, err := budget.Reserve(as("eve"), 1<<30)
		s.must(err)
		spare, err := budget.Reserve(admission.WithLocks(as("eve")), 1<<30)
		s.must(err)
		before, done := s.log.Position(), make(chan error, 1)
		go func() {
			r := Request{SQL: sql, NotAtomic: sql == inSteps, Timeout: time.Minute}
			if !r.NotAtomic {
				r.IdempotencyKey = sql[:20] + before.String()
			}
			done <- s.Run(as("root"), r, new(collect))
		}()
		for !slices.ContainsFunc(monitor.Slowdowns(), func(d admission.Slowdown) bool { return d.Waiting > 0 }) {
			select {
			case err := <-done:
				t.Fatalf("%s has not waited: %v", sql, err)
			case <-time.After(time.Millisecond):
			}
		}
		m.script("UPDATE t SET a = a WHERE id < 100")
		spare()
		lane()
		if err := <-done; err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
		if used, _ := budget.Used(); used != 0 {
			t.Fatalf("%s has left %d bytes in the budget", sql, used)
		}
	}
	m.script("SELECT min(a), max(a), (SELECT count(*) FROM copied) FROM t => 6 | 6 | 0")
}

// The second statement waits for rows that all change meanwhile, and one of them gets another key.
func TestWaitForManyChangedRows(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	m, other := s.migrator("root"), s.migrator("root")
	m.script(`CREATE TABLE t (id INT PRIMARY KEY, a INT); INSERT INTO t SELECT range, 0 FROM range(3000)
		BEGIN; UPDATE t SET a = 1; UPDATE t SET id = -1 WHERE id = 2999`)
	wait := other.blocked("BEGIN; UPDATE t SET a = a + 1")
	m.script("COMMIT")
	wait()
	other.script("COMMIT; SELECT count(*), min(a), max(a) FROM t => 3000 | 2 | 2")
}

func TestTransactionsWithinARequestAreNotCounted(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.sqlSessions.MaxTransactions = 1
	m, open := s.migrator("root"), s.migrator("root")
	open.script("CREATE TABLE t (id INT PRIMARY KEY); BEGIN")
	m.script("BEGIN => rate_limited")
	s.must(s.Run(as("root"), Request{SQL: "BEGIN; SELECT * FROM t FOR UPDATE; COMMIT", Timeout: time.Minute}, new(collect)))
}
