package query

import (
	"log/slog"
	"math"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/duck"
)

// batched replaces the engine by one that puts every change that is not flushed into batches, and by
// one that puts none. Both read the same log.
func (s *stack) batched() (all, none *Engine) {
	s.Helper()
	s.must(s.Close())
	s.tail = math.MaxInt
	s.openEngine()
	none = s.Engine
	s.Cleanup(func() { s.must(none.Close()) })
	s.tail = 1
	s.openEngine()
	return s.Engine, none
}

// same compares what both engines answer.
func (s *stack) same(all, none *Engine, queries ...string) {
	s.Helper()
	for _, sql := range queries {
		var got, want collect
		s.must(all.Run(as("root"), Request{SQL: sql}, &got))
		s.must(none.Run(as("root"), Request{SQL: sql}, &want))
		if got, want := got.results[0].print(), want.results[0].print(); got != want {
			s.Errorf("%s\nin batches:\n%.2000s\nin a table:\n%.2000s", sql, got, want)
		}
	}
}

// TestBatches reads columns of every type from batches, in all of their vectors, while rows are
// changed, removed and flushed.
func TestBatches(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	f := s.withFlusher()
	all, none := s.batched()
	s.SetJobs(f)
	s.exec(`CREATE TABLE t (k BIGINT PRIMARY KEY, a BOOLEAN, b SMALLINT, c INTEGER, e REAL, f DOUBLE, g DECIMAL(4,2), h DECIMAL(9,2),
		i DECIMAL(18,4), j DECIMAL(38,10), l TEXT, long TEXT, m BLOB, n DATE, o TIME, p TIMESTAMP, q TIMESTAMPTZ, r UUID, s JSON, u TEXT[], v INTEGER[][])
		WITH (partitions = 2)`)
	s.exec(`INSERT INTO t SELECT i, i % 3 = 0, i % 100, -i, i / 7, i / 3, (i % 99) / 10, i / 10, i / 100, i * 1000000007,
		'row ' || i, repeat('long ' || i, i % 9), encode('blob ' || i), DATE '2020-01-01' + i::INTEGER, TIME '10:00:00', TIMESTAMP '2020-01-01 00:00:00',
		TIMESTAMPTZ '2020-01-01 00:00:00Z', '8b1ab7d1-0000-4000-8000-0123456789ab', '{"a": ' || i || '}', ['a' || i, NULL, repeat('x', i % 30)], [[i], NULL]
		FROM range(9000) r(i)`)
	s.exec("INSERT INTO t SELECT i FROM range(9000, 9100) r(i)")
	queries := []string{
		"SELECT count(*) FROM t", "SELECT count(long), sum(length(long)), min(long), max(long) FROM t",
		"SELECT * FROM t WHERE k % 6 = 1 ORDER BY k", "SELECT *, _partition, _offset, _timestamp, _op FROM t WHERE k % 50 = 7 ORDER BY k",
		"SELECT a, count(*), sum(c), max(l) FROM t GROUP BY a ORDER BY a", "SELECT 1 FROM t WHERE k = 5 OR k = 8999 LIMIT 1",
	}
	s.same(all, none, queries...)
	if plan := s.exec("EXPLAIN SELECT max(c) FROM t").lines(); !strings.Contains(plan, "batches: tail of default.t; projections c") {
		t.Errorf("the plan: %s", plan)
	}
	for _, change := range []string{
		"UPDATE t SET long = 'changed', u = NULL WHERE k % 10 = 3", "DELETE FROM t WHERE k BETWEEN 100 AND 3100", "UPDATE t SET l = 'again' WHERE k = 3",
		"INSERT INTO t (k, l) VALUES (100, 'back')", "FLUSH", "DELETE FROM t WHERE k % 4 = 1", "ALTER TABLE t ADD COLUMN w INTEGER DEFAULT 5",
		"INSERT INTO t (k, w) VALUES (101, 6)", "ALTER TABLE t RENAME COLUMN long TO longer", "FLUSH", "UPDATE t SET w = 7 WHERE k = 100",
	} {
		if change == "FLUSH" {
			s.flushTable(f, "t")
		} else {
			s.exec(change)
		}
		if strings.HasPrefix(change, "ALTER TABLE t RENAME") {
			queries[1] = strings.ReplaceAll(queries[1], "long", "longer")
		}
		s.same(all, none, queries...)
	}
}

// TestFewTexts reads columns with few different texts, which batches keep once for each vector.
func TestFewTexts(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	all, none := s.batched()
	s.exec("CREATE TABLE t (k INTEGER PRIMARY KEY, few TEXT, many TEXT, several TEXT, wide TEXT, b BLOB, j JSON) WITH (partitions = 1)")
	s.exec(`INSERT INTO t SELECT i,
		CASE i % 7 WHEN 0 THEN NULL WHEN 1 THEN '' WHEN 2 THEN 'twelve bytes' WHEN 3 THEN 'thirteen byte' WHEN 4 THEN 'thirteen bytes' ELSE 'short' END,
		CASE WHEN i % 9 > 0 THEN 'number ' || i END, 'text ' || i % 512, repeat(i || ' ', 300), encode('a blob of ' || i % 3), '{"kind": ' || i % 3 || '}'
		FROM range(5000) r(i)`)
	queries := []string{
		"SELECT few, count(*), max(k) FROM t GROUP BY few ORDER BY few NULLS FIRST", "SELECT count(*) FROM t WHERE few = 'thirteen bytes' OR few = ''",
		"SELECT count(*), count(few), count(many), min(few), max(few), sum(length(few)) FROM t", "SELECT upper(few), several, count(*) FROM t GROUP BY ALL ORDER BY ALL LIMIT 30",
		"SELECT b, j ->> 'kind', count(*) FROM t GROUP BY ALL ORDER BY ALL", "SELECT * FROM t WHERE k % 40 = 7 ORDER BY k", "SELECT several, count(*) FROM t GROUP BY several ORDER BY several",
		"SELECT count(*) FROM t x JOIN t y ON x.few = y.few AND x.k = y.k + 7", "SELECT DISTINCT _op FROM t ORDER BY _op", "SELECT max(wide), min(wide), sum(length(wide)) FROM t",
	}
	s.same(all, none, queries...)
	read, end := s.mirrored("t")
	defer end()
	for column, want := range map[string]string{"few": "DICTIONARY_VECTOR", "many": "FLAT_VECTOR", "several": "DICTIONARY_VECTOR", "wide": "FLAT_VECTOR", "k": "FLAT_VECTOR"} {
		if got, err := read("mode(vector_type(" + column + "))"); got != want || err != nil {
			t.Errorf("%s is read as %s, not %s; %v", column, got, want, err)
		}
	}
	s.exec("UPDATE t SET few = 'a text that is new and long', many = few WHERE k % 3 = 0")
	s.same(all, none, queries...)
}

// TestBatchesWithLittleMemory reads more than may stay in memory, from several queries at once,
// some of which have a DuckDB of their own.
func TestBatchesWithLittleMemory(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	s.must(s.Close())
	s.tail, s.memory = 1, "32MB"
	s.openEngine()
	s.exec("CREATE TABLE t (k INTEGER PRIMARY KEY, a TEXT, b TEXT, c INTEGER)")
	s.exec("INSERT INTO t SELECT i, repeat('a' || i, 30), repeat('b', 100), i % 10 FROM range(50000) r(i)")
	var readers sync.WaitGroup
	for i := range 4 {
		readers.Go(func() {
			for range 10 {
				for sql, want := range map[string]string{
					"SELECT sum(length(a)), sum(length(b)) FROM t": "8666700 | 5000000\n", "SELECT c, count(*) FROM t GROUP BY c ORDER BY c LIMIT 1": "0 | 5000\n",
				} {
					var c collect
					r := Request{SQL: sql, Quota: Quota{Threads: i % 2}}
					if err := s.Run(as("root"), r, &c); err != nil || c.results[0].lines() != want {
						t.Errorf("%s: %v, %v", sql, c.results, err)
					}
				}
			}
		})
	}
	readers.Wait()
}

// TestBatchesOfTrimmedChanges lets retention remove changes that an open snapshot has to read for
// another column. Its query fails with Trimmed, by which the engine knows that a new one helps.
func TestBatchesOfTrimmedChanges(t *testing.T) {
	s := openStack(t)
	f := s.withFlusher()
	s.exec("CREATE TABLE t (k INTEGER PRIMARY KEY, a TEXT) WITH (partitions = 1)")
	s.exec("INSERT INTO t SELECT i, 'a' || i FROM range(5000) r(i)")
	trim := func() {
		s.flushTable(f, "t")
		s.retain("t")
	}
	read, end := s.mirrored("t")
	defer end()
	if got, err := read("max(k)", trim); got != "4999" || err != nil {
		t.Errorf("a column in memory: %s, %v", got, err)
	}
	s.exec("INSERT INTO t VALUES (5000, 'b')")
	if got, err := read("max(a)", trim); !problem.Is(err, problem.Trimmed) {
		t.Errorf("another column: %s, %v", got, err)
	}
	if got, err := read("max(a)"); got != "b" || err != nil {
		t.Errorf("a new snapshot: %s, %v", got, err)
	}
}

// mirrored returns a function that reads an aggregate of a table from batches, in a DuckDB of its own.
// Between the opening of the snapshot and the query it calls other functions. end closes DuckDB.
func (s *stack) mirrored(name string) (read func(aggregate string, between ...func()) (string, error), end func()) {
	s.Helper()
	db, err := duck.Open(duck.Options{DataDir: s.dir, TailRows: 1})
	s.must(err)
	mirrors := duck.NewMirrors(db, s.log, s.state, slog.New(slog.DiscardHandler))
	read = func(aggregate string, between ...func()) (string, error) {
		cat := s.state.Catalog()
		table, err := cat.Table("default", name)
		s.must(err)
		snap, err := mirrors.Open(s.Context(), duck.Read{Tables: []*catalog.Table{table}, Caller: identity.Root, Catalog: cat.Version(), Text: "k"})
		s.must(err)
		defer snap.Close()
		for _, f := range between {
			f()
		}
		return snap.Text(s.Context(), "SELECT ("+aggregate+")::TEXT FROM kalam._kalam."+duck.ViewName(table.ID))
	}
	return read, func() {
		mirrors.Close()
		s.must(db.Close())
	}
}
