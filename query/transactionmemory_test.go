package query

import (
	"fmt"
	"runtime"
	"testing"
	"time"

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

// Another transaction holds the whole budget, so each search moves to disk unless its result would differ.
func TestSearchesCountInTheBudget(t *testing.T) {
	t.Parallel()
	s := (&stack{TB: t, dir: t.TempDir(), version: feature.Latest, txMemory: 2 << 20}).start(1)
	m, holder := s.migrator("root"), s.migrator("root")
	m.script(`CREATE TABLE t (id INT PRIMARY KEY, a INT); CREATE TABLE held (id INT PRIMARY KEY); CREATE TABLE copied (id INT PRIMARY KEY)
		INSERT INTO t SELECT range, 0 FROM range(3000)`)
	holder.script("BEGIN; INSERT INTO held SELECT * FROM range(5000)")
	before := s.budget.Used()
	for _, c := range []struct {
		sql, key string
		onDisk   bool
	}{
		{sql: "UPDATE t SET a = a + 1", onDisk: true},
		{sql: "UPDATE t SET a = a + 1", key: "first", onDisk: true},
		{sql: "UPDATE t SET a = t.a + 1 FROM t u WHERE u.id = t.id RETURNING t.id", onDisk: true},
		{sql: "MERGE INTO t USING t u ON u.id = t.id WHEN MATCHED THEN UPDATE SET a = u.a + 1", onDisk: true},
		{sql: "INSERT INTO copied SELECT id FROM t", onDisk: true},
		{sql: "DELETE FROM copied", onDisk: true},
		{sql: "BEGIN; UPDATE t SET a = a + 1; COMMIT", onDisk: true},
		{sql: "BEGIN; UPDATE t SET a = a + 1 WHERE id < 1000; UPDATE t SET a = a + 1 WHERE id >= 1000 AND id < 2000;" +
			"UPDATE t SET a = a + 1 WHERE id >= 2000; COMMIT", onDisk: true},
		{sql: "UPDATE t SET a = a WHERE id < 100"},
		{sql: "UPDATE t SET a = a + 1 RETURNING _offset"},
		{sql: "UPDATE t SET a = a + 1 RETURNING id", key: "second"},
		{sql: "BEGIN; UPDATE t SET a = a + 1; DELETE FROM copied RETURNING _offset; COMMIT"},
		{sql: "BEGIN; UPDATE t SET a = a + 1; COMMIT", key: "third"},
	} {
		first := s.log.Position().Part(1).Index
		if err := s.Run(as("root"), Request{SQL: c.sql, IdempotencyKey: c.key, Timeout: time.Minute}, new(collect)); err != nil {
			t.Fatalf("%s: %v", c.sql, err)
		}
		if entries := s.log.Position().Part(1).Index - first; entries > 1 != c.onDisk {
			t.Errorf("%s has taken %d entries of the log", c.sql, entries)
		}
		if used := s.budget.Used(); used != before {
			t.Fatalf("%s has left %s in the budget", c.sql, used-before)
		}
	}
	m.script("SELECT min(a), max(a) FROM t => 10 | 10")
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
