package query

import (
	"fmt"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// drop is a Sink that drops everything.
type drop struct{}

func (drop) Begin([]Column) error    { return nil }
func (drop) Row([]datum.Value) error { return nil }
func (drop) End(Summary) error       { return nil }

func benchStack(b *testing.B, rows int) *stack {
	b.Helper()
	s := openStack(b)
	s.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, g INTEGER, v DOUBLE, name TEXT)")
	for at := 0; at < rows; at += 10000 {
		sql := []byte("INSERT INTO t VALUES ")
		for i := at; i < min(rows, at+10000); i++ {
			if i > at {
				sql = append(sql, ',')
			}
			sql = fmt.Appendf(sql, "(%d,%d,%d.5,'name %d')", i, i%100, i, i)
		}
		s.exec(string(sql))
	}
	return s
}

func (s *stack) loop(b *testing.B, sql string, params func(i int) []datum.Value) {
	ctx := as("root")
	b.ReportAllocs()
	i := 0
	for b.Loop() {
		var p []datum.Value
		if params != nil {
			p = params(i)
		}
		i++
		if err := s.Run(ctx, Request{SQL: sql, Params: p}, drop{}); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkKeyRead(b *testing.B) {
	s := benchStack(b, 10000)
	s.loop(b, "SELECT * FROM t WHERE id = $1", func(i int) []datum.Value { return []datum.Value{integerParam(i % 10000)} })
}

func BenchmarkLookup(b *testing.B) {
	s := benchStack(b, 10000)
	ctx := as("root")
	b.ReportAllocs()
	i := 0
	for b.Loop() {
		i++
		if _, err := s.Lookup(ctx, "default", "t", []datum.Value{integerParam(i % 10000)}, s.log.Position()); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkSmallQuery(b *testing.B) {
	s := benchStack(b, 10000)
	s.loop(b, "SELECT count(*) FROM t WHERE g = 5", nil)
}

func BenchmarkQueryAfterWrite(b *testing.B) {
	s := benchStack(b, 10000)
	s.loop(b, "UPDATE t SET v = v + 1 WHERE id = 7; SELECT count(*) FROM t WHERE g = 5", nil)
}

func BenchmarkUpdate(b *testing.B) {
	s := benchStack(b, 10000)
	s.loop(b, "UPDATE t SET v = v + 1 WHERE id = $1", func(i int) []datum.Value { return []datum.Value{integerParam(i % 10000)} })
}

func BenchmarkInsertRow(b *testing.B) {
	s := benchStack(b, 10)
	s.loop(b, "INSERT INTO t VALUES ($1, 1, 1, 'x')", func(i int) []datum.Value { return []datum.Value{integerParam(1000 + i)} })
}

// BenchmarkCreateTable makes a table beside others and drops it again. How many others there are
// must not matter.
func BenchmarkCreateTable(b *testing.B) {
	for _, others := range []int{10, 2000} {
		b.Run(fmt.Sprintf("others=%d", others), func(b *testing.B) {
			s := openStack(b)
			for i := range others {
				s.exec(fmt.Sprintf("CREATE TABLE t%d (id INTEGER PRIMARY KEY, name TEXT)", i))
			}
			s.loop(b, "CREATE TABLE another (id INTEGER PRIMARY KEY, name TEXT); DROP TABLE another", nil)
		})
	}
}

// BenchmarkGroupBy aggregates a million rows: for the first time, in the tail, flushed, and with 5 %
// of the flushed rows updated since.
func BenchmarkGroupBy(b *testing.B) {
	s := benchStack(b, 1_000_000)
	f := s.withFlusher()
	const sql = "SELECT g, count(*), avg(v) FROM t GROUP BY g"
	b.Run("first", func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			s.must(s.Close())
			s.openEngine()
			b.StartTimer()
			s.exec(sql)
		}
	})
	s.SetJobs(f)
	b.Run("tail", func(b *testing.B) { s.loop(b, sql, nil) })
	s.flushTable(f, "t")
	s.exec(sql)
	b.Run("flushed", func(b *testing.B) { s.loop(b, sql, nil) })
	files := fmt.Sprintf("SELECT g, count(*), avg(v) FROM read_parquet('%s/**/*.parquet') GROUP BY g", s.dir)
	b.Run("files", func(b *testing.B) {
		conn, err := s.reads.DB().Conn(as("root"))
		if err != nil {
			b.Fatal(err)
		}
		defer s.reads.DB().Release(conn)
		for b.Loop() {
			if err := conn.Exec(as("root"), files); err != nil {
				b.Fatal(err)
			}
		}
	})
	s.exec("UPDATE t SET v = v + 1 WHERE id % 20 = 3")
	s.exec(sql)
	b.Run("updated", func(b *testing.B) { s.loop(b, sql, nil) })
	s.flushTable(f, "t")
	s.exec(sql)
	b.Run("flushed-again", func(b *testing.B) { s.loop(b, sql, nil) })
}

// BenchmarkScanRows returns all of 100,000 rows of four columns.
func BenchmarkScanRows(b *testing.B) {
	s := benchStack(b, 100_000)
	s.loop(b, "SELECT * FROM t", nil)
}

// BenchmarkInsert1000 inserts a thousand rows by one statement.
func BenchmarkInsert1000(b *testing.B) {
	s := benchStack(b, 10)
	next := 1000
	ctx := as("root")
	for b.Loop() {
		sql := []byte("INSERT INTO t VALUES ")
		for range 1000 {
			sql = fmt.Appendf(sql, "(%d, 1, 1.5, 'name'),", next)
			next++
		}
		if err := s.Run(ctx, Request{SQL: string(sql[:len(sql)-1])}, drop{}); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkFilesLeftOut asks for the rows of one data file of many: by a condition that rules the
// others out, and by one of which only DuckDB can tell that.
func BenchmarkFilesLeftOut(b *testing.B) {
	s := openStack(b)
	f := s.withFlusher()
	const files = 60
	s.exec("CREATE TABLE p (k INTEGER PRIMARY KEY, day INTEGER, n INTEGER) WITH (partitions = 1)")
	for i := range files {
		s.exec("INSERT INTO p SELECT i + $1 * 1000, $1, i FROM range(1000) r(i)", integerParam(i))
		s.flushTable(f, "p")
	}
	for _, from := range []string{"p", "(SELECT * FROM p)"} {
		b.Run(from, func(b *testing.B) {
			for i := 0; b.Loop(); i++ {
				if got := s.exec(fmt.Sprintf("SELECT count(*), max(n) FROM %s AS p WHERE day = %d", from, i%files)).lines(); got != "1000 | 999\n" {
					b.Fatal(got)
				}
			}
		})
	}
}

// BenchmarkLimits compares queries that share DuckDB with those that have limits, and so one, of
// their own: over data files alone, and with 50,000 of a million rows updated since.
func BenchmarkLimits(b *testing.B) {
	s := benchStack(b, 1_000_000)
	s.flushTable(s.withFlusher(), "t")
	compare := func(state string) {
		for name, l := range map[string]Quota{"shared": {}, "own": {Memory: 128 << 20}} {
			s.reads.PerQuery = l
			for query, sql := range map[string]string{"small": "SELECT count(*) FROM t WHERE id = 5 OR id = 7", "large": "SELECT g, count(*), avg(v) FROM t GROUP BY g"} {
				b.Run(state+"/"+query+"/"+name, func(b *testing.B) { s.loop(b, sql, nil) })
			}
		}
	}
	compare("flushed")
	s.exec("UPDATE t SET v = v + 1 WHERE id % 20 = 3")
	compare("updated")
}
