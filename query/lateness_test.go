package query

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/mutation"
)

// timedStack is a stack with the streams e and f, whose clock starts at 2026-03-01 12:00.
type timedStack struct {
	*stack
	manual *clock.Manual
}

func openTimed(t *testing.T) timedStack {
	manual := clock.NewManual(fixedClock{}.Now())
	s := (&stack{TB: t, dir: t.TempDir(), fs: vfs.NewCrashableMem(), version: feature.Latest, sharedClock: manual}).start(1)
	s.exec(`CREATE TABLE e (ts TIMESTAMPTZ, k INT, v INT, id INT) WITH (type = 'stream', partitions = 2);
		CREATE TABLE f (ts TIMESTAMPTZ, k INT, v INT, id INT) WITH (type = 'stream', partitions = 2);
		CREATE TABLE names (k INT PRIMARY KEY, name TEXT); INSERT INTO names VALUES (0, 'a'), (1, 'b')`)
	return timedStack{s, manual}
}

// pass moves the clock, and does the work that becomes due without waiting for the leader.
func (s timedStack) pass(d time.Duration) {
	s.manual.Move(d)
	for _, t := range s.state.Catalog().DerivedTables() {
		for {
			status, err := s.state.Readiness().ViewStatus(t, t.Derived.Active)
			s.must(err)
			if !status.Busy() && (status.Due() == 0 || status.Due() > clock.Micros(s.manual)) {
				break
			}
			work := matview.Task{Kind: matview.Work, Generation: t.Derived.Active.Number, Budget: 10 * t.Derived.Active.Budget}
			_, err = s.writer.Write(as("root"), &mutation.Batch{Mutations: []mutation.Mutation{work.Mutation(t)}})
			s.must(err)
		}
	}
}

// latenessShapes are queries whose state a lateness frees completely. @e and @f are streams, and @w is
// the window of a row.
var latenessShapes = []string{
	"SELECT @w AS w, k, count(DISTINCT v) AS n, min(v) AS least FROM @e x GROUP BY ALL",
	"SELECT w, sum(DISTINCT v)::INT AS n FROM @e x, generate_series(@w - INTERVAL '2 minutes', ts, INTERVAL '2 minutes') g(w) GROUP BY w",
	"SELECT * FROM (SELECT @w AS w, k, count(*) AS n FROM @e x GROUP BY ALL) QUALIFY row_number() OVER (PARTITION BY w ORDER BY n, k) <= 2",
	"SELECT DISTINCT ON (k, @w) k, ts, v FROM @e x ORDER BY k, @w, v, ts",
	"SELECT @w AS w, max(n) AS n FROM (SELECT date_trunc('minute', ts) AS ts, k, count(*) AS n FROM @e x GROUP BY 1, 2) GROUP BY 1",
	"SELECT w, max(n) AS n FROM (SELECT @w AS w, k, count(*) AS n FROM @e x GROUP BY 1, 2 HAVING w + INTERVAL '7 minutes' <= now()) GROUP BY w",
	"SELECT @w AS w, count(*) AS n FROM (SELECT ts FROM @e x UNION ALL SELECT ts FROM @f y) GROUP BY 1",
	"SELECT @w AS w, count(*) AS n FROM (SELECT to_timestamp(epoch(ts)) AS ts FROM @e x) GROUP BY 1",
	"SELECT x.id, y.id AS other FROM @e x JOIN @f y ON x.k = y.k AND y.ts BETWEEN x.ts - INTERVAL '30 seconds' AND x.ts + INTERVAL '2 minutes'",
	"SELECT x.id, y.id AS other FROM @e x LEFT JOIN @f y ON x.k = y.k AND y.ts >= x.ts + INTERVAL '1 minute' AND y.ts - x.ts < INTERVAL '2 minutes'",
	"SELECT @w AS w, max(v) AS v FROM @e x WHERE NOT EXISTS (SELECT 1 FROM @f y WHERE x.k = y.k AND y.ts BETWEEN x.ts AND x.ts + INTERVAL '1 minute') GROUP BY 1",
	"SELECT * FROM (SELECT @w AS w, k, count(*) AS n FROM @e x GROUP BY ALL) a LEFT JOIN (SELECT @w AS w, k, max(v) AS v FROM @f y GROUP BY ALL) b USING (w, k)",
	"SELECT id FROM @e x JOIN (SELECT @w AS w, max(v) AS v FROM @e y GROUP BY 1) m ON x.v = m.v AND ts BETWEEN w AND w + INTERVAL '2 minutes'",
	"SELECT @w AS w, name, max(v) AS v FROM @e x LEFT JOIN names USING (k) GROUP BY ALL",
	"SELECT @w AS w, string_agg(v, ',' ORDER BY id) AS s FROM @e x GROUP BY 1",
	"SELECT id, rank() OVER (PARTITION BY @w ORDER BY v) AS n FROM @e x",
	"SELECT id, name FROM @e x JOIN names USING (k) WHERE id > 0",
}

// orderedLatenessShapes keep some state for each k. @o is the order of its events.
var orderedLatenessShapes = []string{
	"SELECT id, lag(v, 2) OVER (@o, id) AS a, rank() OVER (@o) AS b FROM @e x",
	"SELECT id, row_number() OVER (@o, id) AS a FROM @e x",
	"SELECT id, lead(v, 2) OVER (@o, id) AS a FROM @e x",
	"SELECT id, (sum(v) OVER (@o))::INT AS a FROM @e x",
	"SELECT id, max(v) OVER (@o, id ROWS 3 PRECEDING) AS a, count(*) OVER (@o RANGE INTERVAL '1 minute' PRECEDING) AS b FROM @e x",
	"SELECT x.id, y.ts FROM @e x ASOF LEFT JOIN @f y ON x.k = y.k AND y.ts <= x.ts",
	`SELECT k, opens, max(ts) AS closes FROM (SELECT *, max(ts) FILTER (WHERE gap) OVER (@o) AS opens
		FROM (SELECT *, ts > lag(ts) OVER (@o) + INTERVAL '20 seconds' AS gap FROM @e x)) GROUP BY ALL`,
	`SELECT k, min(ts) AS opens, count(*) AS n FROM (SELECT *, sum(gap) OVER (@o) AS visit
		FROM (SELECT *, CASE WHEN ts > lag(ts) OVER (@o) + INTERVAL '20 seconds' THEN 1 ELSE 0 END AS gap FROM @e x)) GROUP BY k, visit`,
}

// writeMinute adds the events of a minute to both streams. With a lateness of two minutes, the oldest
// are exactly at the watermark, and one with a negative ID is just behind it.
func (s timedStack) writeMinute(rng *rand.Rand, minute int) {
	for _, stream := range []string{"e", "f"} {
		rows := []string{fmt.Sprintf("(now(), 0, 0, %d)", 100*minute)}
		for i := 1; i < 8; i++ {
			rows = append(rows, fmt.Sprintf("(now() - INTERVAL '%d seconds', nullif(%d, 3), %d, %d)", 30*rng.IntN(7), i%4, rng.IntN(5), 100*minute+i))
		}
		s.exec("INSERT INTO " + stream + " VALUES (now() - INTERVAL '180000001 microseconds', 0, 9, -1), " + strings.Join(rows, ", "))
	}
}

// TestLatenessKeepsResultsAndFreesState repeats a random pattern of events, so the state must repeat too.
func TestLatenessKeepsResultsAndFreesState(t *testing.T) {
	suite.Long(t)
	const period, window, sizes = 4, "time_bucket(INTERVAL '2 minutes', ts)", "SELECT name, state_entries FROM system.materialized_views"
	s := openTimed(t)
	f := newViewFuzzer(s.stack, seed.Rand(t))
	s.exec("INSERT INTO e VALUES (now(), 0, 1, 1), (now() - INTERVAL '1 hour', 1, 2, 2); INSERT INTO f SELECT * FROM e")
	for i, shape := range slices.Concat(latenessShapes, orderedLatenessShapes) {
		shape = strings.NewReplacer("@w", window, "@o", "PARTITION BY k ORDER BY ts").Replace(shape)
		all := strings.ReplaceAll(shape, "@", "")
		created := s.exec(fmt.Sprintf("CREATE MATERIALIZED VIEW m%d WITH (lateness = '2 minutes', budget = %s) AS %s", i, f.pick("7", "2000"), all))
		if len(created.summary.Warnings) > 0 {
			t.Errorf("%s: %q", all, created.summary.Warnings)
		}
		timely := strings.NewReplacer("@e", "(SELECT * FROM e WHERE id > 0)", "@f", "(SELECT * FROM f WHERE id > 0)")
		f.queries = append(f.queries, timely.Replace(shape))
	}
	pattern, level := f.Uint64(), ""
	for minute := 1; minute <= 4*period; minute++ {
		s.pass(time.Minute)
		s.writeMinute(rand.New(rand.NewPCG(pattern, uint64(minute%period))), minute)
		if minute == period {
			f.crash(1)
		}
		s.pass(0)
		f.checkStateCount()
		if minute == 3*period {
			f.compare()
			level = s.exec(sizes).lines()
		}
	}
	s.expectRows(sizes, level)
	s.expectRows("SELECT late_events FROM system.materialized_views WHERE name = 'm0'", fmt.Sprintln(4*period))
	for range 5 {
		s.pass(6 * time.Hour)
	}
	f.compare()
	f.checkStateCount()
	s.expectRows(fmt.Sprint(sizes, " WHERE state_entries <> 0 AND substr(name, 2)::INT < ", len(latenessShapes)), "")
	s.verifyAll()
}

func TestLatenessWarnsOfStateThatItCannotFree(t *testing.T) {
	created := openTimed(t).exec("CREATE MATERIALIZED VIEW v WITH (lateness = '1 minute') AS SELECT e.id FROM e JOIN f ON e.k = f.k AND e.ts <= f.ts")
	if got := fmt.Sprint(created.summary.Warnings); !strings.Contains(got, "keeps all its rows") {
		t.Errorf("the warnings are %s", got)
	}
}

// A join with a table frees its events. One with a stream would then lose the matches of later rows.
func TestNumberedStreamIsNoTable(t *testing.T) {
	const view = `CREATE MATERIALIZED VIEW v WITH (lateness = '1 minute', event_time = 'e.ts') AS
		SELECT e.id, x.n FROM e JOIN (SELECT k, row_number() OVER (PARTITION BY k ORDER BY id) AS n FROM f %s) x USING (k)`
	s := openTimed(t)
	s.expectRefusal(fmt.Sprintf(view, ""), "would free no state")
	s.exec(fmt.Sprintf(view, "QUALIFY n = 1"))
}

const hourlyCounts = " AS SELECT time_bucket(INTERVAL '1 hour', ts) AS w, count(*) AS n FROM "

// expectWatermark runs a statement, and checks the watermark and the late events of the view v.
func (s timedStack) expectWatermark(sql, want string) {
	s.Helper()
	s.expectRows(sql+"; SELECT count(*) FROM v; SELECT strftime(watermark, '%Y %H:%M'), late_events FROM system.materialized_views WHERE name = 'v'", want+"\n")
}

func TestWatermarkIgnoresOutliersAndOutages(t *testing.T) {
	s := openTimed(t)
	s.expectWatermark("CREATE MATERIALIZED VIEW v WITH (lateness = '10 minutes')"+hourlyCounts+"e GROUP BY 1", "NULL | 0")
	s.expectWatermark("INSERT INTO e (ts) VALUES ('2020-01-01 10:00'), ('2020-01-01 08:00')", "2020 09:50 | 0")
	s.expectWatermark("INSERT INTO e (ts) VALUES ('2999-01-01'), ('infinity'), ('2025-01-01')", "2020 09:50 | 0")
	if got := s.verifyAll(); !strings.Contains(got, "default.v: 5 rows, recomputed") {
		t.Error(got)
	}
	s.pass(30 * 24 * time.Hour)
	s.expectWatermark("INSERT INTO e (ts) VALUES ('2020-01-01 09:50'), ('2020-01-01 09:49'), (NULL)", "2020 09:50 | 2")
	s.expectWatermark("INSERT INTO e (ts) VALUES ('2021-01-01 01:00'), ('2021-01-01 02:00')", "2021 00:50 | 2")
}

func TestWatermarkWaitsForEachPartition(t *testing.T) {
	s := openTimed(t)
	s.exec(`CREATE TABLE raw (k INT PRIMARY KEY, ts TIMESTAMPTZ) WITH (type = 'stream', partitions = 2);
		INSERT INTO raw SELECT range, NULL FROM range(20); CREATE MATERIALIZED VIEW typed WITH (partitions = 2) AS SELECT ts FROM raw WHERE ts IS NOT NULL;
		CREATE MATERIALIZED VIEW v WITH (lateness = '10 minutes', idle_timeout = '1 minute')` + hourlyCounts + "typed GROUP BY 1")
	write := func(partition int, at string) string {
		return fmt.Sprintf("INSERT INTO raw SELECT min(k), TIMESTAMPTZ '2020-01-01 %s' FROM raw WHERE _partition = %d", at, partition)
	}
	s.expectWatermark(write(0, "15:00"), "NULL | 0")
	s.expectWatermark(write(1, "03:00"), "2020 02:50 | 0")
	for _, want := range []string{"02:50", "02:50", "02:50", "15:50"} {
		s.pass(20 * time.Second)
		s.expectWatermark(write(0, "16:00"), "2020 "+want+" | 0")
	}
}

func TestWatermarkGivesProducersTimeToCatchUp(t *testing.T) {
	s := openTimed(t)
	s.exec("CREATE TABLE p (ts TIMESTAMPTZ PRIMARY KEY); CREATE MATERIALIZED VIEW v WITH (lateness = '10 minutes')" + hourlyCounts + "p GROUP BY 1")
	table := s.state.Catalog().TableNamed(catalog.DefaultNamespace, "p")
	for i, want := range []string{"NULL", "NULL", "2020 04:50", "2020 04:50", "2020 06:50"} {
		at := time.Date(2020, 1, 1, []int{5, 1, 7, 6, 9}[i], 0, 0, 0, time.UTC)
		m, err := table.RowMutation(mutation.Upsert, []datum.Value{datum.IntOf(datum.TimestampTZ, at.UnixMicro())})
		s.must(err)
		_, err = s.writer.Write(as("root"), &mutation.Batch{Fingerprint: mutation.Produced, Mutations: []mutation.Mutation{m}})
		s.must(err)
		s.expectWatermark("SELECT 1", want+" | 0")
		s.pass(20 * time.Second)
	}
	s.pass(time.Minute)
	s.expectWatermark("SELECT 1", "2020 08:50 | 0")
}

func TestChangesOfTablesDoNotReachClosedWindows(t *testing.T) {
	s := openTimed(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, k INT, ts TIMESTAMPTZ);
		CREATE MATERIALIZED VIEW v WITH (lateness = '10 minutes') AS
			SELECT date_trunc('hour', ts) AS w, name, max(id) AS id FROM t JOIN names USING (k) GROUP BY ALL;
		INSERT INTO t VALUES (1, 0, '2026-03-01 09:00'), (2, 0, '2026-03-01 11:00'), (3, 0, '2026-03-01 11:30'), (4, 0, '2026-03-01 11:31');
		UPDATE names SET name = 'new'`)
	const rows = "; SELECT hour(w), name, id FROM v ORDER BY ALL"
	s.verifyAll()
	s.expectRows("DELETE FROM t WHERE id IN (1, 4)"+rows, "9 | a | 1\n11 | a | 2\n11 | new | 3\n")
	s.expectRefusal("REFRESH MATERIALIZED VIEW v", "would change its final rows")
	s.expectRows(`CREATE OR REPLACE MATERIALIZED VIEW v WITH (force = true) AS
		SELECT date_trunc('hour', ts) AS w, name, max(id) AS id FROM t JOIN names USING (k) GROUP BY ALL`+rows, "11 | new | 3\n")
}

func TestTTLRemovesOldWindows(t *testing.T) {
	s := openTimed(t)
	s.exec("CREATE MATERIALIZED VIEW v WITH (ttl = '30 minutes')" + hourlyCounts + "e GROUP BY 1")
	for _, want := range []string{"12\n", "12\n13\n", "13\n", "13\n14\n", "14\n"} {
		s.pass(30 * time.Minute)
		s.expectRows("INSERT INTO e (ts) VALUES (now()); SELECT hour(w) FROM v ORDER BY 1", want)
		s.verifyAll()
	}
	s.expectRows("SELECT rows, state_entries FROM system.materialized_views", "1 | 3\n")
}

// TestIntervalJoinReadsOnlyItsInterval would exceed the budget of the write if it read all rows of the key.
func TestIntervalJoinReadsOnlyItsInterval(t *testing.T) {
	s := openTimed(t)
	s.exec(`INSERT INTO f (ts, k) SELECT to_timestamp(range), 1 FROM range(2000); INSERT INTO f (ts, k) VALUES ('infinity', 1), ('-infinity', 1);
		CREATE MATERIALIZED VIEW v WITH (budget = 200) AS
			SELECT count(*) AS n FROM e JOIN f ON e.k = f.k AND f.ts BETWEEN e.ts + INTERVAL '1 second' AND e.ts + INTERVAL '3 seconds'`)
	at := s.exec("INSERT INTO e (ts, k) VALUES (to_timestamp(1000), 1), ('infinity', 1), ('-infinity', 1), (NULL, 1)").summary.Position
	s.expectRows(fmt.Sprintf("SELECT n FROM v AS OF POSITION '%s'", at), "5\n")
}
