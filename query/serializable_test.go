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

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

const (
	beginSerializable = "BEGIN ISOLATION LEVEL SERIALIZABLE; "
	beginRepeatable   = "BEGIN ISOLATION LEVEL REPEATABLE READ; "
	inDuckDB          = "SET LOCAL enable_indexscan = off; "
	notSerializable   = string(problem.Serialization)
)

// overtaker lets a test write between the validation of a commit and its place in the log.
type overtaker struct {
	*log.Log
	table   log.TableID
	before  atomic.Pointer[func()] // is called once, before the next batch with guards
	guarded atomic.Int64           // counts such batches
}

func (o *overtaker) ProposeTo(ctx context.Context, g log.GroupID, batch []byte, options log.ProposeOptions) (log.Receipt, error) {
	isGuard := func(m mutation.Mutation) bool { return m.Op == mutation.Redefine && m.Partition.Table == o.table }
	if b, err := mutation.DecodeBatch(batch); err == nil && slices.ContainsFunc(b.Mutations, isGuard) {
		o.guarded.Add(1)
		if f := o.before.Swap(nil); f != nil {
			(*f)()
		}
	}
	return o.Log.ProposeTo(ctx, g, batch, options)
}

const resetItems = "DELETE FROM t; INSERT INTO t SELECT range, range, range, range, 0 FROM range(10, 60, 10)"

func openOvertaken(t *testing.T, v feature.Version) (*stack, *overtaker) {
	s := openAt(t, 1, nil, v)
	o := &overtaker{Log: s.log}
	s.must(s.Close())
	s.writer, s.small = s.state.Writer(o), true
	s.openEngine()
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, ix INT, uq INT UNIQUE, plain INT, v INT); CREATE INDEX ON t (ix);
		CREATE TABLE marks (n INT); CREATE VIEW low AS SELECT id, v FROM t WHERE plain < 25;` + resetItems)
	table, err := s.state.Catalog().Table(catalog.DefaultNamespace, "t")
	s.must(err)
	o.table = table.ID
	return s, o
}

func addItem(n int) string {
	return fmt.Sprintf("INSERT INTO t VALUES (%[1]d, %[1]d, %[1]d, %[1]d, 0);", n)
}

func touchItem(id int) string { return fmt.Sprintf("UPDATE t SET v = v + 1 WHERE id = %d;", id) }

// readCase has a write that must not conflict with a read, and some that must.
type readCase struct {
	read, disjoint string
	conflicting    []string
	ranged         bool // apply itself can tell that the write is disjoint
}

func readCases() []readCase {
	const remove = "DELETE FROM t WHERE id = 20;"
	outside, inside := addItem(14)+addItem(26)+touchItem(30), []string{addItem(25), touchItem(20), remove, remove + addItem(21)}
	return []readCase{
		{"SELECT v FROM t WHERE id IN (20, 25)", outside + addItem(21), inside, true},
		{"SELECT v FROM t WHERE id BETWEEN 15 AND 25", outside, inside, true},
		{"SELECT v FROM t WHERE ix BETWEEN 15 AND 25", outside, append(inside, "UPDATE t SET ix = 15 WHERE id = 50"), true},
		{"SELECT v FROM t WHERE uq IN (20, 25)", outside, inside, true},
		{"SELECT v FROM t WHERE plain BETWEEN 15 AND 25", outside, inside, false},
		{inDuckDB + "SELECT sum(v) FROM t WHERE ix BETWEEN 15 AND 25", outside, inside[:2], true},
		{"SELECT v FROM t WHERE plain % 10 = 5 OR plain = 20", outside, inside[:2], false},
		{"SELECT v FROM t WHERE id > 0 AND plain % 10 = 5", outside, inside[:1], false},
		{"SELECT a.id FROM t a LEFT JOIN t b ON b.id = a.ix + 15 WHERE a.id = 10 AND b.v IS NULL", outside, inside[:1], true},
		{"SELECT a.v FROM t a LEFT JOIN t b ON b.id = a.ix AND a.v < 0 WHERE a.id = 20", outside, inside[1:2], true},
		{"SELECT v FROM (SELECT * FROM t ORDER BY id LIMIT 2) x WHERE plain = 20", addItem(21), []string{addItem(19)}, true},
		{"SELECT v FROM t ORDER BY id LIMIT 2", addItem(21), []string{addItem(19)}, true},
		{"SELECT plain FROM t WHERE id = 20", touchItem(20), []string{remove}, false},
		{"SELECT b.v FROM t a JOIN t b ON b.id = a.ix + 10 WHERE a.id = 10", outside, inside[1:3], true},
		{inDuckDB + "SELECT count(*) FROM t", touchItem(20), []string{remove, addItem(25)}, false},
		{inDuckDB + "SELECT count(*) FROM t a JOIN t b ON a.plain = b.v", "UPDATE t SET ix = 1", inside[1:2], false},
		{inDuckDB + "SELECT max(_offset) FROM t WHERE id = 20", outside, inside[1:2], false},
		{"SELECT sum(v) FROM t WHERE id = 20 OR ix = 25 GROUP BY ROLLUP (plain)", outside, inside[:3], true},
		{"SELECT median(_offset) FROM t WHERE ix IN (SELECT plain + 10 FROM t WHERE id = 10)", outside, []string{touchItem(20), "UPDATE t SET plain = 0 WHERE id = 10"}, true},
		{"SELECT median(v), (SELECT v FROM t WHERE id = 20) FROM t WHERE id = 10", outside, inside[1:2], false},
		{inDuckDB + "SELECT median(v) FROM t WHERE plain % 10 = 5 OR plain = 20", outside, inside[:2], false},
		{"SELECT sum(v) FROM low", touchItem(30), inside[1:2], false},
		{"SELECT n FROM totals WHERE plain = 20", outside, inside[1:2], false},
		{"UPDATE t SET v = 9 WHERE id = 25", outside, inside[:1], true},
		{"DELETE FROM t WHERE plain % 10 = 5", outside, inside[:1], false},
		{"INSERT INTO t (id) VALUES (20) ON CONFLICT (id) DO NOTHING", outside, []string{remove}, true},
	}
}

func TestSerializableConflictsAreExact(t *testing.T) {
	t.Parallel()
	s, o := openOvertaken(t, feature.Latest)
	s.exec("CREATE MATERIALIZED VIEW totals AS SELECT plain, sum(v) AS n FROM t GROUP BY plain")
	run := s.dialog("root")
	commit := func(read, write string, late bool) string {
		s.exec(resetItems)
		failed := run(beginSerializable + read + "; INSERT INTO marks VALUES (1)")
		o.guarded.Store(0)
		if late {
			o.before.Store(new(func() { s.exec(write) }))
		} else {
			s.exec(write)
		}
		return failed + run("COMMIT")
	}
	for _, c := range readCases() {
		for _, late := range []bool{false, true} {
			if got := commit(c.read, c.disjoint, late); got != "" || c.ranged && o.guarded.Load() != 1 {
				t.Errorf("%s with %s (late: %t): %q after %d proposals", c.read, c.disjoint, late, got, o.guarded.Load())
			}
			for _, write := range c.conflicting {
				if got := commit(c.read, write, late); got != notSerializable {
					t.Errorf("%s with %s (late: %t): %q", c.read, write, late, got)
				}
			}
		}
	}
	if got := run("SELECT count(*) FROM marks"); got != fmt.Sprintln(2*len(readCases())) {
		t.Errorf("%s transactions were committed", got)
	}
}

// Each statement reads row 20, and not row 11000.
func TestSerializableReadsOfALargeTable(t *testing.T) {
	t.Parallel()
	s, _ := openOvertaken(t, feature.Latest)
	s.exec(`CREATE TABLE big (id BIGINT PRIMARY KEY, x DECIMAL(8, 2) UNIQUE, f DOUBLE, n TEXT, d DATE, v INT);
		INSERT INTO big SELECT range, range, range, 'n' || range, DATE '2020-01-01' + range::INT, 0 FROM range(11001)`)
	run := s.dialog("root")
	const sum = "SELECT sum(v) FROM big WHERE "
	for _, read := range []string{
		sum + "id IN (SELECT id FROM big WHERE id < 9000)",
		"UPDATE big SET v = 0 WHERE id IN (SELECT id FROM big WHERE id < 3000) AND (v < 0 OR f = 1)",
		"SELECT sum(b.v) FROM big a JOIN big b ON b.id = a.id + 1 WHERE a.id < 10500",
		sum + "x = 20", sum + "x <= 20", sum + "id = 20.0", sum + "f = 20",
		sum + "n = 'n20' OR n IS NULL", sum + "d = DATE '2020-01-01' + 20",
	} {
		for id, want := range map[int]string{20: notSerializable, 11000: ""} {
			s.exec("UPDATE big SET v = 0 WHERE id IN (20, 11000)")
			failed := run(beginSerializable + read + "; INSERT INTO marks VALUES (1)")
			s.exec(fmt.Sprintf("UPDATE big SET v = -1 WHERE id = %d", id))
			if got := run("COMMIT"); failed != "" || got != want {
				t.Errorf("%s with a write of %d: %q, then %q", read, id, failed, got)
			}
		}
	}
}

func TestSnapshotLosesAParent(t *testing.T) {
	t.Parallel()
	s, _ := openOvertaken(t, feature.Latest)
	s.exec("CREATE TABLE child (id INT REFERENCES t, uq INT REFERENCES t (uq))")
	run, violation := s.dialog("root"), string(problem.ForeignKey)
	for _, column := range []string{"id", "uq"} {
		for parent, want := range map[int]string{10: "", 20: notSerializable, 25: violation, 30: violation} {
			s.exec(resetItems)
			run(beginRepeatable + "DELETE FROM t WHERE id = 30")
			s.exec(touchItem(10) + "DELETE FROM t WHERE id = 20")
			if got := run(fmt.Sprintf("INSERT INTO child (%s) VALUES (%d)", column, parent)) + run("ROLLBACK"); got != want {
				t.Errorf("a reference to %s %d: %q", column, parent, got)
			}
		}
	}
}

// A cluster that is being upgraded guards whole partitions, even for a read by key.
func TestSerializableCommitPausesABusyTable(t *testing.T) {
	t.Parallel()
	s, o := openOvertaken(t, feature.Recovery-1)
	var overtake func()
	overtake = func() {
		if !s.state.Locks().IsPaused(o.table) {
			s.exec(touchItem(30))
		}
		o.before.Store(&overtake)
	}
	o.before.Store(&overtake)
	if got := s.dialog("root")(beginSerializable + touchItem(20) + "COMMIT"); got != "" || o.guarded.Load() < 3 {
		t.Errorf("got %q after %d proposals", got, o.guarded.Load())
	}
}

func TestSerializableWritersOfDisjointRanges(t *testing.T) {
	t.Parallel()
	s, _ := openOvertaken(t, feature.Latest)
	var writers sync.WaitGroup
	for i, column := range []string{"id", "id", "ix", "ix", "uq", "plain"} {
		run, first := s.dialog("root"), 100*(i+1)
		writers.Go(func() {
			for n := range 15 {
				got := run(fmt.Sprintf("%sSELECT count(*) FROM t WHERE %s BETWEEN %d AND %d", beginSerializable, column, first, first+99))
				if got += run(addItem(first+n) + touchItem(first) + "COMMIT"); got != fmt.Sprintln(n) {
					t.Errorf("transaction %d by %s: %q", n, column, got)
				}
			}
		})
	}
	writers.Wait()
}

// Each request inserts the number of rows in both tables. In a serial order, these numbers differ.
func TestSerializableRequestsAreRepeated(t *testing.T) {
	t.Parallel()
	for _, groups := range []int{1, 3} {
		s := openGroups(t, groups)
		s.exec("CREATE TABLE t0 (n BIGINT); CREATE TABLE t1 (n BIGINT)")
		var writers sync.WaitGroup
		for i := range 4 {
			insert := fmt.Sprintf("INSERT INTO t%d SELECT (SELECT count(*) FROM t0) + (SELECT count(*) FROM t1);", i%2)
			sql := []string{beginSerializable + insert + "COMMIT", "SET default_transaction_isolation = serializable;" + insert}[i/2]
			writers.Go(func() {
				for range 8 {
					if _, err := s.run(sql); err != nil {
						t.Error(err)
					}
				}
			})
		}
		writers.Wait()
		if got := s.exec("SELECT count(DISTINCT n), max(n) FROM (FROM t0 UNION ALL FROM t1)").lines(); got != "32 | 31\n" {
			t.Errorf("%d groups: %s", groups, got)
		}
	}
}

func TestIsolationUnderPolicies(t *testing.T) {
	t.Parallel()
	s, _ := openOvertaken(t, feature.Latest)
	s.dialog("ann")("SELECT id, v FROM t") // the cached plan is older than the policy
	s.exec(`CREATE TABLE members (name TEXT, item INT, PRIMARY KEY (name, item));
		CREATE POLICY p ON t USING (plain IN (SELECT item FROM members WHERE name = current_user))`)
	const admit, write = "INSERT INTO members VALUES ('ann', 20);", "UPDATE t SET v = 7; DELETE FROM t WHERE id = 20; SELECT id, v FROM t"
	run := s.dialog("ann")
	for _, c := range []struct{ begin, other, want string }{
		{beginSerializable, touchItem(20) + addItem(11) + "INSERT INTO members VALUES ('bob', 20)", "10 | 7\n"},
		{beginSerializable, admit, "10 | 7\n" + notSerializable},
		{beginRepeatable, touchItem(20) + admit, "10 | 7\n"},
		{beginRepeatable, "DELETE FROM members", notSerializable + string(problem.FailedTransaction)},
	} {
		for _, first := range []string{"SELECT 1", "SELECT * FROM t", inDuckDB + "SELECT * FROM t"} {
			s.exec(resetItems + "; DELETE FROM members; INSERT INTO members VALUES ('ann', 10)")
			run(c.begin + first)
			s.exec(c.other)
			if got := run(write) + run("COMMIT"); got != c.want {
				t.Errorf("%s%s with %s: %q", c.begin, first, c.other, got)
			}
		}
	}
}

func TestSnapshotKeepsItsIndexesUntilAPurge(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s, _ := openOvertaken(t, feature.Latest)
	run := s.dialog("root")
	const query = "SELECT id, v FROM t WHERE ix IN (10, 20, 25) ORDER BY id"
	run(beginRepeatable + touchItem(10))
	s.exec(touchItem(20) + addItem(25) + "CREATE TABLE unrelated (id INT)")
	for _, path := range []string{"index", "duckdb"} {
		s.statements.Reset()
		if got := run(query); got != "10 | 1\n20 | 0\n" || !s.statements.DeleteLabelValues(path) {
			t.Errorf("got %q, or not by %s", got, path)
		}
		s.must(s.state.EraseStore(t.Context()))
	}
	if got := run(touchItem(30)); got != notSerializable {
		t.Errorf("a search without the snapshot: %q", got)
	}
}

func TestSerializableLargeTransaction(t *testing.T) {
	t.Parallel()
	s, o := openOvertaken(t, feature.Latest)
	s.writes.SpillRows = 3
	run := s.dialog("root")
	for _, column := range []string{"ix", "plain"} {
		for id, want := range map[int]string{20: notSerializable + "0\n", 30: "10\n"} {
			s.exec("DELETE FROM marks")
			run(beginSerializable + "INSERT INTO marks SELECT v FROM t, range(10) WHERE " + column + " = 20")
			o.before.Store(new(func() { s.exec(touchItem(id)) }))
			if got := run("COMMIT") + run("SELECT count(*) FROM marks"); got != want {
				t.Errorf("a read by %s and a write of %d: %q", column, id, got)
			}
		}
	}
	for _, write := range []string{"UPDATE t SET v = 0", "UPDATE t SET id = -id", "DELETE FROM t", "TRUNCATE t", "ALTER TABLE t ALTER v TYPE SMALLINT USING v + 1"} {
		run(beginRepeatable + "SELECT 1")
		s.exec(touchItem(50))
		if got := run(write) + run("ROLLBACK"); got != notSerializable {
			t.Errorf("%s: %q", write, got)
		}
	}
}

// A transaction must behave as it does alone on a copy of its table, while others change the odd keys.
func TestSnapshotAgainstACopy(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s, _ := openOvertaken(t, feature.Latest)
	s.exec("CREATE TABLE alone (id INT PRIMARY KEY, ix INT, uq INT, plain INT, v INT)")
	run, oracle, rnd := s.dialog("root"), s.dialog("root"), rand.New(rand.NewPCG(1, 2))
	writes := []string{
		"INSERT INTO t (id, ix, v) VALUES ($1, $2, 1) ON CONFLICT (id) DO UPDATE SET ix = excluded.ix RETURNING v",
		"UPDATE t SET v = v + 1, ix = $2 WHERE id = $1 RETURNING v",
		"DELETE FROM t WHERE ix = $2 AND id % 4 = $1 % 4",
		"UPDATE t SET v = (SELECT count(*) FROM t WHERE ix < $2) WHERE id % 2 = $1 % 2",
	}
	steps := slices.Concat(writes, []string{"SAVEPOINT s", "ROLLBACK TO s", inDuckDB, "SET LOCAL enable_indexscan = on"})
	reads := []string{"SELECT * FROM t WHERE ix >= $2 ORDER BY ix, id LIMIT 9", "SELECT * FROM t WHERE id <= $1 ORDER BY id"}
	pick := func(from []string, parity int) string {
		return strings.NewReplacer("$1", strconv.Itoa(2*rnd.IntN(12)+parity), "$2", strconv.Itoa(rnd.IntN(5))).Replace(from[rnd.IntN(len(from))])
	}
	for _, spillRows := range []int{0, 3, 0, 3} {
		s.writes.SpillRows = spillRows
		s.exec("DELETE FROM t; DELETE FROM alone; INSERT INTO t (id, ix, v) SELECT range, range % 5, 0 FROM range(16); INSERT INTO alone FROM t")
		run(beginRepeatable + "SELECT 1; SAVEPOINT s")
		oracle("BEGIN; SAVEPOINT s")
		for range 8 {
			s.exec(pick(writes, 1))
		}
		for range 20 {
			for _, sql := range []string{pick(steps, 0), pick(reads, 0)} {
				if got, want := run(sql), oracle(strings.ReplaceAll(sql, " t ", " alone ")); got != want {
					t.Fatalf("%s, on disk above %d rows:\n%s\nwant\n%s", sql, spillRows, got, want)
				}
			}
		}
		if got := run("COMMIT") + oracle("COMMIT") + run("(FROM t EXCEPT FROM alone) INTERSECT (FROM t WHERE id % 2 = 0)"); got != "" {
			t.Errorf("after the commit: %s", got)
		}
	}
}
