package query

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// indexedTable has each kind of path. Its column s cannot be cast to a number where k is NULL.
const indexedTable = `CREATE TABLE parent (id INT PRIMARY KEY); INSERT INTO parent SELECT range FROM range(10);
	CREATE TABLE e (id INT PRIMARY KEY, k BIGINT, ts INT, v INT REFERENCES parent, u INT UNIQUE, s TEXT, day DATE) WITH (partitions = 2);
	INSERT INTO e SELECT range, nullif(range % 5, 4), range * 37 % 101, range % 10, range, ['0', '1', '2', '3', 'x'][range % 5 + 1],
		DATE '2024-01-01' + range::INT FROM range(200);
	CREATE INDEX e_k ON e (k, ts); CREATE INDEX e_s ON e (s); CREATE INDEX e_day ON e (day)`

// indexedFilters are conditions on indexedTable, with the rows that a build reads.
var indexedFilters = []struct {
	where string
	read  int
}{
	{"id = 7", 1},
	{"id BETWEEN 20 AND 49", 30},
	{"190 < id AND id >= 5", 10},
	{"id >= 9 AND id <= 3", 0},
	{"u = 12 AND s = '2'", 1},
	{"v = 3", 20},
	{"s = '1'", 40},
	{"k = 2", 40},
	{"k = 0 AND ts <= 0", 1},
	{"day >= '2024-01-03' AND day < DATE '2024-01-10'", 8},
	{"day >= '2024-01-01'", 200},
	{"k = 1 OR v = 3", 200},
	{"id NOT BETWEEN 3 AND 190", 200},
	{"id < 2.5", 200},
}

func TestBuildReadsOnlyFilteredRows(t *testing.T) {
	f := newViewFuzzer(openOn(t, 1, vfs.NewCrashableMem()), seed.Rand(t))
	f.exec(indexedTable)
	for i, c := range indexedFilters {
		f.define("SELECT id, v FROM e WHERE "+c.where, 0)
		f.expectRows(fmt.Sprintf("SELECT backfilled FROM system.materialized_views WHERE name = 'm%d'", i), fmt.Sprintln(c.read))
	}
	f.compare()
	f.exec("CREATE MATERIALIZED VIEW failing AS SELECT id FROM e WHERE s::INT > 0 AND k = 2")
	f.exec("DELETE FROM e WHERE k IS NULL; UPDATE e SET s = 'y' WHERE id <= 3")
	f.expectRows("SELECT count(*) FROM failing", "39\n")
	f.expectRows("SELECT errors FROM system.materialized_views WHERE name = 'failing'", "1\n")
}

// filteredJoins are queries of indexedTable, with the rows that a build reads.
var filteredJoins = []struct {
	query string
	read  int
}{
	{"SELECT e.id FROM e JOIN parent p ON p.id = e.v WHERE p.id = 3", 21},
	{"SELECT e.id FROM e JOIN parent p ON p.id = e.v JOIN parent q ON q.id = p.id WHERE 3 = e.v", 22},
	{"SELECT p.id, e.ts FROM parent p LEFT JOIN e ON e.id = p.id WHERE p.id BETWEEN 2 AND 4", 6},
	{"SELECT p.id, e.ts FROM parent p LEFT JOIN e ON e.id = p.id AND e.id = 2", 11},
	{"SELECT id, (SELECT count(*) FROM e WHERE k = p.id) AS n FROM parent p WHERE id = 2", 41},
	{"SELECT y.id, x.ts FROM e x JOIN e y ON y.k = x.v WHERE x.id = 12", 1},
	{"SELECT y.id, x.ts FROM e y JOIN e x ON y.v = x.k WHERE x.id = 12", 1},
	{"SELECT y.id FROM e y JOIN e x ON y.v = x.k WHERE x.id = 12 AND y.id <> 2 AND y.ts <> 5", 1},
}

func TestFilterNarrowsTheBuildOfAJoin(t *testing.T) {
	f := newViewFuzzer(openOn(t, 1, vfs.NewCrashableMem()), seed.Rand(t))
	f.exec(indexedTable)
	for i, c := range filteredJoins {
		f.define(c.query, 0)
		f.expectRows(fmt.Sprintf("SELECT backfilled FROM system.materialized_views WHERE name = 'm%d'", i), fmt.Sprintln(c.read))
	}
	f.compare()
	for _, c := range filteredJoins[4:] {
		f.defineDuring(c.query, f.indexedWrites(2))
	}
	f.exec("DROP INDEX e_k")
	f.exec(f.indexedWrites(2))
	f.compare()
}

func TestBuildReadsOneOfTwoFilteredTables(t *testing.T) {
	f := newViewFuzzer(openOn(t, 1, vfs.NewCrashableMem()), seed.Rand(t))
	f.exec(`CREATE TABLE cu (id INT PRIMARY KEY, name TEXT); CREATE TABLE o (id INT PRIMARY KEY, c INT, state TEXT, n INT);
		CREATE INDEX o_c ON o (c); INSERT INTO cu SELECT range, 'c' || range FROM range(10);
		INSERT INTO o SELECT range, range % 10, 's' || range % 3, range FROM range(200)`)
	for i, c := range []struct {
		condition string
		read      int
	}{{"n > 50", 10}, {"state = 's1'", 10}, {"o.id = 17", 11}, {"n * n > 50", 210}} {
		f.define("SELECT o.id FROM o JOIN cu ON cu.id = o.c WHERE name = 'c7' AND "+c.condition, 0)
		f.expectRows(fmt.Sprintf("SELECT backfilled FROM system.materialized_views WHERE name = 'm%d'", i), fmt.Sprintln(c.read))
	}
	f.compare()
	f.exec("UPDATE o SET n = 200 - n, state = 's1' WHERE id < 90; UPDATE cu SET name = 'c7' WHERE id = 2")
	f.compare()
}

// indexedWrites returns transactions that move rows of indexedTable within, into and out of ranges.
func (f *viewFuzzer) indexedWrites(n int) (sql string) {
	for range n {
		rows := fmt.Sprint("id % 7 = ", f.IntN(7))
		sql += "BEGIN; " + f.pick(
			"UPDATE e SET ts = 100 - ts",
			"UPDATE e SET ts = nullif(id * ts % 101, 5), day = day - 3 WHERE "+rows,
			fmt.Sprintf("UPDATE e SET k = nullif(%d, 4), v = %[1]d, s = '%[1]d' WHERE %s", f.IntN(5), rows),
			"DELETE FROM e WHERE "+rows,
			"INSERT OR IGNORE INTO e (id, k, ts, v, s) SELECT range, range % 5, range % 101, range % 10, '1' FROM range(200)",
		) + "; COMMIT; "
	}
	return sql
}

// defineDuring builds a view with a tiny budget during other writes.
func (f *viewFuzzer) defineDuring(query, writes string) {
	done := make(chan error)
	go func() { _, err := f.run(writes); done <- err }()
	f.exec(fmt.Sprintf("CREATE MATERIALIZED VIEW m%d WITH (budget = %s) AS %s", len(f.queries), f.pick("2", "5", "10"), query))
	f.queries = append(f.queries, query)
	f.must(<-done)
}

func TestRandomFilteredBuilds(t *testing.T) {
	suite.Long(t)
	f := newViewFuzzer(openOn(t, 1, vfs.NewCrashableMem()), seed.Rand(t))
	f.exec(indexedTable)
	for _, c := range indexedFilters[:11] {
		f.defineDuring("SELECT count(*) AS n, sum(id * v)::BIGINT AS v FROM e WHERE "+c.where, f.indexedWrites(6))
	}
	f.defineDuring("SELECT count(*) AS n FROM e JOIN parent p ON p.id = e.v WHERE s = '1' AND p.id > 0", f.indexedWrites(2)+"DROP INDEX e_s")
	f.compare()
}

// TestRandomLeadingLookups changes the rows and the index while joins sort the partners of a row.
func TestRandomLeadingLookups(t *testing.T) {
	suite.Long(t)
	f := newViewFuzzer(openOn(t, 1, vfs.NewCrashableMem()), seed.Rand(t))
	f.exec(indexedTable + "; INSERT INTO b SELECT range, range, 1, '' FROM range(3)")
	for i, join := range []string{"b JOIN e ON e.k = b.id", "b LEFT JOIN e ON e.k = b.k AND e.v > 1"} {
		f.defineDuring("SELECT b.v, count(*) AS n, sum(e.id * e.v)::BIGINT AS total FROM "+join+" GROUP BY 1", f.indexedWrites(3))
		if plan := f.exec(fmt.Sprint("EXPLAIN MATERIALIZED VIEW m", i)).lines(); !strings.Contains(plan, "default.e by index e_k\n") {
			t.Errorf("%s does not use the index:\n%s", join, plan)
		}
	}
	for i, change := range []string{
		"UPDATE e SET ts = 100 - ts", "UPDATE e SET ts = id", "UPDATE e SET ts = 100 - ts", "ALTER TABLE e ADD COLUMN w INT",
		"CREATE INDEX e_k2 ON e (k, day)", "DROP INDEX e_k", "CREATE INDEX e_k3 ON e (k); DROP INDEX e_k3", "DROP INDEX e_k2",
	} {
		f.exec("UPDATE b SET v = v + 1")
		f.exec(change)
		f.exec(f.indexedWrites(4))
		if i%4 == 1 {
			f.crash(1)
		}
		f.compare()
	}
	f.exec("DELETE FROM b; DELETE FROM e")
	f.compare()
	f.checkNoState()
}
