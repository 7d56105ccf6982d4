package query

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/verify"
)

// viewShapes are queries with the columns k, v and s. Each @ is another such relation.
var viewShapes = []string{
	"SELECT k, v + 1 AS v, upper(s) AS s FROM @ x WHERE v > 1 OR s IS NULL",
	"SELECT k, sum(v)::BIGINT AS v, min(s) AS s FROM @ x GROUP BY k",
	"SELECT count(DISTINCT k) AS k, max(v) FILTER (WHERE k > 1) AS v, s FROM @ x GROUP BY ALL HAVING count(*) > 1",
	"SELECT v % 2 AS k, floor(avg(k * 0.5::DOUBLE) * 4)::BIGINT AS v, arg_max(s, v::TEXT || s) AS s FROM @ x GROUP BY 1",
	"SELECT count(*) AS k, sum(DISTINCT v)::BIGINT AS v, bool_or(k > 2)::TEXT AS s FROM @ x",
	"SELECT DISTINCT k, v // 3 AS v, s FROM @ x",
	"SELECT DISTINCT ON (k) k, v, s FROM @ x ORDER BY k, v DESC, s",
	"SELECT k, v, s FROM @ x QUALIFY row_number() OVER (PARTITION BY s ORDER BY v NULLS FIRST, k DESC) <= 2",
	"SELECT k, n AS v, s FROM (SELECT *, row_number() OVER (PARTITION BY k ORDER BY s DESC) AS n FROM @ x) WHERE n BETWEEN 2 AND 3",
	"SELECT k, v, s FROM @ x ORDER BY v DESC, k, s LIMIT 3 OFFSET 1",
	"SELECT k, x.v + y.v AS v, y.s FROM @ x JOIN @ y USING (k)",
	"SELECT x.k, y.v, x.s FROM @ x, @ y WHERE x.v = y.k AND x.s <> y.s AND y.v < 4",
	"SELECT x.k, y.v, coalesce(y.s, x.s) AS s FROM @ x LEFT JOIN @ y ON x.k = y.k AND x.v < y.v AND y.s <> 'a'",
	"SELECT y.k, x.v, y.s FROM @ x RIGHT JOIN @ y ON x.s = y.s AND x.k = y.v WHERE x.v IS NULL OR y.k > 1",
	"SELECT * FROM (SELECT k, v FROM @ x) a RIGHT JOIN (SELECT s, k FROM @ y) b USING (k)",
	"SELECT x.k, y.v, x.s FROM @ x LEFT JOIN (SELECT DISTINCT ON (k) k, v FROM @ z ORDER BY k, v) y ON y.k = x.v",
	"SELECT x.k, y.v, y.s FROM (SELECT * FROM a QUALIFY row_number() OVER (PARTITION BY s ORDER BY id) <= 3) x JOIN @ y ON x.id = y.k",
	"SELECT k, v, s FROM @ x WHERE EXISTS (SELECT 1 FROM @ y WHERE y.k = x.v AND y.s >= x.s LIMIT 1)",
	"SELECT k, v, s FROM @ x WHERE NOT EXISTS (SELECT 1 FROM @ y WHERE y.v = x.v) OR k = 1",
	"SELECT k, v, s FROM @ x WHERE k IN (SELECT v FROM @ y)",
	"SELECT k, v, s FROM @ x WHERE v = (SELECT max(v) FROM @ y)",
	"SELECT k, v, s FROM @ x UNION ALL SELECT v, k, 'u' FROM @ y",
	"WITH w AS (SELECT k, v, s FROM @ x) SELECT k, v, s FROM w UNION SELECT v, k, s FROM w",
	"SELECT k, e AS v, s FROM @ x, unnest([k, v]) AS u(e)",
	"SELECT i AS k, v, s FROM @ x, generate_series(k, 2) AS g(i)",
	"SELECT k, v, s FROM @ x WHERE to_timestamp(v % 5 * 1000000000) > now() - INTERVAL '1 hour'",
	"SELECT k, (SELECT count(*) FROM @ y WHERE y.k = x.k AND y.v < x.v) AS v, s FROM a x",
	"SELECT k, v, (v NOT IN (SELECT v FROM b y WHERE y.s = x.s))::TEXT AS s FROM @ x",
	"SELECT x.k, z.v, z.s FROM @ x LEFT JOIN LATERAL (SELECT v, s FROM @ y WHERE y.k = x.v ORDER BY v, s LIMIT 2) z ON true",
	"SELECT k, x.v, y.s FROM a x FULL JOIN @ y USING (k)",
	"SELECT k, v, s FROM @ x EXCEPT ALL SELECT k, v, s FROM @ y",
	"SELECT x.k, y.v, z.s FROM a x, b y, @ z WHERE z.k = x.id AND z.v = y.id",
}

// viewFuzzer writes random rows to a, b and the stream c, and defines random views on them.
type viewFuzzer struct {
	*stack
	*rand.Rand
	sources []string
	queries []string // of the views m0, m1, ...
}

func newViewFuzzer(s *stack, rng *rand.Rand, sources ...string) *viewFuzzer {
	s.exec(`CREATE TABLE a (id INT PRIMARY KEY, k BIGINT, v BIGINT, s TEXT) WITH (partitions = 2);
		CREATE TABLE b (id INT PRIMARY KEY, k INT, v BIGINT, s TEXT) WITH (partitions = 1);
		CREATE TABLE c (id INT, k BIGINT, v BIGINT, s TEXT) WITH (type = 'stream', partitions = 2)`)
	return &viewFuzzer{stack: s, Rand: rng, sources: sources}
}

func (f *viewFuzzer) pick(from ...string) string { return from[f.IntN(len(from))] }

func (f *viewFuzzer) query(shape string, depth int) string {
	for strings.Contains(shape, "@") {
		input := f.pick(f.sources...)
		if depth > 0 && f.IntN(2) == 0 {
			input = "(" + f.query(f.pick(viewShapes...), depth-1) + ")"
		}
		shape = strings.Replace(shape, "@", input, 1)
	}
	return shape
}

func (f *viewFuzzer) define(shape string, depth int) {
	n, q := len(f.queries), f.query(shape, depth)
	f.exec(fmt.Sprintf("CREATE MATERIALIZED VIEW m%d WITH (budget = %s, partitions = 2) AS %s; CREATE VIEW p%[1]d AS %[3]s", n, f.pick("5", "20", "2000"), q))
	f.queries = append(f.queries, q)
}

func (f *viewFuzzer) write() string {
	number := func() string { return f.pick("NULL", "0", "1", "2", "3", "4") }
	var rows []string
	for _, id := range f.Perm(8)[:1+f.IntN(4)] {
		rows = append(rows, fmt.Sprintf("(%d, %s, %s, %s)", id, number(), number(), f.pick("NULL", "''", "'a'", "'b'")))
	}
	switch table := f.pick("a", "b"); f.IntN(8) {
	case 0:
		return "INSERT INTO c VALUES " + strings.Join(rows, ", ")
	case 1:
		return fmt.Sprintf("DELETE FROM %s WHERE id %% 3 = %d", table, f.IntN(3))
	case 2:
		return fmt.Sprintf("UPDATE %s SET %s = %s WHERE id > %d", table, f.pick("k", "v"), number(), f.IntN(8))
	default:
		return "INSERT OR REPLACE INTO " + table + " VALUES " + strings.Join(rows, ", ")
	}
}

// crash continues from what a power failure would leave on the disk, while views may be behind.
func (f *viewFuzzer) crash(groups int) {
	if f.IntN(2) == 0 {
		f.must(f.log.Checkpoint(f.Context()))
		f.exec(f.write())
	}
	disk, _ := f.fs.(*vfs.MemFS)
	f.fs = disk.CrashClone(vfs.CrashCloneCfg{})
	f.must(f.Close())
	raft, image := filepath.Join(f.dir, "raft"), filepath.Join(f.TempDir(), "raft") // not on f.fs
	f.must(os.CopyFS(image, os.DirFS(raft)))
	f.must(errors.Join(f.log.Close(), os.RemoveAll(raft), os.Rename(image, raft)))
	f.openLog(groups)
	f.openEngine()
}

func (f *viewFuzzer) compare() {
	for i, q := range f.queries {
		if got, want := sortedLines(f.exec(fmt.Sprint("SELECT * FROM m", i))), sortedLines(f.exec(q)); got != want {
			f.Fatalf("%s\nthe view has\n%sthe query returns\n%s", q, got, want)
		}
	}
}

// compareBehind compares each view that has not caught up with its query at the view's position.
func (f *viewFuzzer) compareBehind() {
	v, err := f.state.View()
	f.must(err)
	defer v.Close()
	reports, err := v.ViewReports()
	f.must(err)
	for i, r := range reports {
		if r.Condition != "behind" || r.Torn() || len(r.Table.Schema().Key) == 0 {
			continue
		}
		var got collect
		got.Begin(nil)
		for p := range log.PartitionID(r.Table.Partitions) {
			for row, err := range v.Scan(r.Table, p, storage.Range{}) {
				f.must(err)
				values := row.Row.Values()
				got.Row(values[len(values)-3:])
			}
		}
		if want := sortedLines(f.exec(fmt.Sprintf("SELECT * FROM p%d AS OF POSITION '%s'", i, r.Position))); sortedLines(got.results[0]) != want {
			f.Fatalf("%s\nat %s the view has\n%sthe query returns\n%s", f.queries[i], r.Position, got.results[0].lines(), want)
		}
	}
}

// verifyAll runs the check of kalam verify, and returns its progress lines.
func (s *stack) verifyAll() string {
	s.Helper()
	v, err := s.state.View()
	s.must(err)
	defer v.Close()
	files := objstore.NewDir(vfs.Default, s.dir)
	var progress strings.Builder
	_, diffs, err := verify.Tables(context.Background(), v, history.New(v, s.log, files), &progress)
	if s.must(err); len(diffs) > 0 {
		s.Fatalf("verify: %+v", diffs)
	}
	return progress.String()
}

// TestRandomMaterializedViews compares views with DuckDB after every write and crash. They are created
// during other writes. Rounds alternate between one and three Raft groups, and every third one has
// a stream and views on views.
func TestRandomMaterializedViews(t *testing.T) {
	suite.Exhaustive(t)
	const views = 8
	rng := seed.Rand(t)
	for round := range seed.Count(t, 4) {
		t.Run(strconv.Itoa(round), func(t *testing.T) {
			groups, layered := 1+round%2*2, round%3 == 2 || round == 3
			f := newViewFuzzer(openOn(t, groups, vfs.NewCrashableMem()), rng, "a", "b")
			if layered {
				f.sources = append(f.sources, "c")
			}
			for i := range views {
				writes, done := strings.Join([]string{f.write(), f.write(), f.write(), f.write()}, "; SELECT count(*) FROM a; "), make(chan error)
				go func() { _, err := f.run(writes); done <- err }()
				f.define(viewShapes[(round*views+i)%len(viewShapes)], 1)
				if f.must(<-done); layered && i < 2 {
					f.sources = append(f.sources, fmt.Sprint("m", i))
				}
			}
			for i := range 12 {
				if f.exec(f.write()); i%4 == 1 {
					f.crash(groups)
				}
				if groups == 1 && !layered {
					f.compareBehind()
				}
				f.compare()
				f.checkStateCount()
			}
			if got := f.verifyAll(); strings.Count(got, ", recomputed") != views {
				t.Errorf("not all views were recomputed:\n%s", got)
			}
			f.exec("DELETE FROM a; DELETE FROM b")
			if f.compare(); !layered {
				f.checkNoState()
			}
		})
	}
}

// checkStateCount fails if an operator has overwritten an entry, because two rows had the same ID.
func (f *viewFuzzer) checkStateCount() {
	v, err := f.state.View()
	f.must(err)
	defer v.Close()
	reports, err := v.ViewReports()
	f.must(err)
	for i, r := range reports {
		if n := len(v.ViewState(r.Table, r.Generation).Scan([]byte("o"), []byte("p"), math.MaxInt)); int64(n) != r.State {
			f.Fatalf("%s has %d entries, but counts %d", f.queries[i], n, r.State)
		}
	}
}

// checkNoState fails if a view has stored anything but its status.
func (f *viewFuzzer) checkNoState() {
	v, err := f.state.View()
	f.must(err)
	defer v.Close()
	for i, table := range v.Catalog().DerivedTables() {
		// An aggregate without GROUP BY has a row for no input, which later operators keep.
		constant := strings.Contains(f.queries[i], "(SELECT count(*) AS k") || strings.Contains(f.queries[i], "(SELECT max(v)")
		if left := v.ViewState(table, table.Derived.Active).Scan(nil, nil, 10); len(left) != 1 && !constant {
			f.Errorf("%s keeps %q", f.queries[i], left)
		}
	}
}
