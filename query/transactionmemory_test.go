package query

import (
	"fmt"
	"runtime"
	"testing"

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
