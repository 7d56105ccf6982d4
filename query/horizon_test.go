package query

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/seed"
)

// gapSessions has the start of each session as ts.
const gapSessions = `SELECT k, opens AS ts, max(t) AS closes, count(*) AS n
	FROM (SELECT k, ts AS t, max(ts) FILTER (WHERE near IS NOT TRUE) OVER (PARTITION BY k ORDER BY ts) AS opens
		FROM (SELECT *, ts <= lag(ts) OVER (PARTITION BY k ORDER BY ts) + INTERVAL '1 minute' AS near FROM e)) GROUP BY k, opens`

// Each source revises rows that are much older than the lateness and the idle timeout of its reader.
func TestReaderKeepsWhatItsSourceAccepts(t *testing.T) {
	const late, windows = "WITH (lateness = '2m', budget = 40) AS ", "SELECT time_bucket(INTERVAL '3 minutes', e.ts) AS ts, count(*) AS n FROM e GROUP BY 1"
	closing := []string{
		late + windows,
		late + gapSessions,
		late + "SELECT max(ts) AS ts, count(*) AS n FROM e GROUP BY time_bucket(INTERVAL '3 minutes', e.ts)",
		late + "SELECT ts, count(*) OVER (ORDER BY ts) AS n FROM e",
		late + "SELECT e.ts, f.v AS n FROM e JOIN f ON e.k = f.k AND f.ts BETWEEN e.ts AND e.ts + INTERVAL '3 minutes'",
		late + "SELECT e.ts, f.v AS n FROM e LEFT JOIN f ON e.k = f.k AND f.ts BETWEEN e.ts AND e.ts + INTERVAL '3 minutes'",
	}
	open := []string{"AS " + windows, "AS SELECT * FROM u0 WHERE n > 1", late + "SELECT ts, lead(v) OVER (PARTITION BY k ORDER BY ts) AS n FROM e"}
	s, rng := openTimed(t), seed.Rand(t)
	f := newViewFuzzer(s.stack, rng)
	for i, source := range slices.Concat(closing, open) {
		s.exec(fmt.Sprintf("CREATE MATERIALIZED VIEW u%d %s", i, source))
		f.queries = append(f.queries, fmt.Sprintf("SELECT date_trunc('minute', ts) AS w, sum(n)::INT AS n FROM u%d GROUP BY 1", i))
		created := s.exec(fmt.Sprintf("CREATE MATERIALIZED VIEW m%d WITH (lateness = '1ms', idle_timeout = '1s') AS %s", i, f.queries[i]))
		if got := fmt.Sprint(created.summary.Warnings); strings.Contains(got, "frees no state") != (i >= len(closing)) {
			t.Errorf("%s: the warnings are %s", source, got)
		}
	}
	for minute := range 10 {
		s.writeMinute(rng, minute)
		s.pass(time.Minute)
	}
	for range 3 {
		s.pass(time.Hour)
		s.writeMinute(rng, 10)
	}
	f.compare()
	s.expectRows("SELECT sum(late_events), count(*) FILTER (WHERE watermark > '2026-03-01 12:30') FROM system.materialized_views WHERE name LIKE 'm%'",
		fmt.Sprintln("0 |", len(closing)))
}

func TestSessionsOfPastVisitorsLeaveNoState(t *testing.T) {
	s, rng := openTimed(t), seed.Rand(t)
	f := newViewFuzzer(s.stack, rng)
	f.queries = []string{
		gapSessions,
		`SELECT k, opens, count(*) AS n FROM (SELECT *, max(CASE WHEN p IS NULL OR ts - p >= INTERVAL '1 minute' THEN ts END) OVER (PARTITION BY k ORDER BY ts) AS opens
			FROM (SELECT *, lag(ts) OVER (PARTITION BY k ORDER BY ts) AS p FROM e)) GROUP BY ALL`,
		// These need the previous session of a key.
		strings.Replace(gapSessions, "near IS NOT TRUE", "NOT near", 1),
		strings.Replace(gapSessions, "near IS NOT TRUE", "near IS NOT TRUE AND v > 0", 1),
		strings.NewReplacer("count(*)", "count(near)", "ts AS t,", "ts AS t, near,").Replace(gapSessions),
	}
	for i, query := range f.queries {
		s.exec(fmt.Sprintf("CREATE MATERIALIZED VIEW m%d WITH (lateness = '1m', budget = %s) AS %s", i, f.pick("7", "2000"), query))
	}
	for range 60 {
		s.exec(fmt.Sprintf("INSERT INTO e (ts, k, v) SELECT now() - to_seconds(%d), %d, %d FROM range(%d)", 30*rng.IntN(3), rng.IntN(4), rng.IntN(2), 1+rng.IntN(3)))
		s.pass(30 * time.Second)
	}
	for range 6 {
		s.pass(6 * time.Hour)
	}
	f.compare()
	f.checkStateCount()
	s.expectRows("SELECT name FROM system.materialized_views WHERE state_entries = 0 ORDER BY 1", "m0\nm1\n")
}

func TestRollupKeepsRowsThatExpireFromAView(t *testing.T) {
	s := openTimed(t)
	const days = "CREATE OR REPLACE MATERIALIZED VIEW d WITH (lateness = '1m') AS SELECT date_trunc('day', w) AS d, sum(n) AS n%s FROM v GROUP BY 1"
	s.exec("CREATE MATERIALIZED VIEW v WITH (lateness = '1m', ttl = '10m')" + hourlyCounts + "e GROUP BY 1, k HAVING count(*) < 3;" + fmt.Sprintf(days, ""))
	s.expectRows("INSERT INTO e (ts, k) SELECT now(), range % 2 FROM range(4); SELECT n FROM d", "4\n")
	s.pass(69 * time.Minute)
	s.expectRows("INSERT INTO e (ts, k) VALUES ('2026-03-01 12:30', 0); SELECT n FROM d", "2\n") // a real deletion
	s.pass(time.Minute)
	s.expectRows("SELECT count(*) FROM v", "1\n") // its window is still open
	s.exec("INSERT INTO e (ts, k) SELECT now(), 9 FROM range(3)")
	s.pass(0)
	s.expectRows("SELECT n, (SELECT count(*) FROM v) FROM d", "2 | 0\n")
	s.expectRows("SELECT sum(late_events) FROM system.materialized_views", "0\n")
	s.verifyAll()
	s.expectRefusal("REFRESH MATERIALIZED VIEW d", "expired")
	s.expectRows(fmt.Sprintf(days, ", max(n) AS m")+"; INSERT INTO e (ts) VALUES (now()); SELECT n FROM d", "3\n")
}

// The clock stands still, so the leader must not wait for a tick between its tasks.
func TestStateOfABuildIsFreedAtOnce(t *testing.T) {
	s := openTimed(t)
	s.exec(`INSERT INTO e (ts, k) SELECT now() - to_hours(range), 0 FROM range(500);
		CREATE QUEUE q WITH (start = 'now', lateness = '1m', event_time = 'ts', budget = 10) AS SELECT ts, name FROM e JOIN names USING (k)`)
	s.awaitRows("SELECT state_entries FROM system.materialized_views", "2\n")
}

// All events are older than the ttl of v. The third of an hour and key really deletes its row.
func TestReplayPassesAViewWithATTL(t *testing.T) {
	for groups, budget := range map[int]int{1: 2000, 2: 3, 3: 40} {
		manual, rng := clock.NewManual(fixedClock{}.Now()), seed.Rand(t)
		s := timedStack{(&stack{TB: t, dir: t.TempDir(), version: feature.Latest, sharedClock: manual}).start(groups), manual}
		const hours = "SELECT date_trunc('hour', ts) AS w, k, count(*) AS n FROM e GROUP BY 1, 2 HAVING count(*) <> 3"
		s.exec(fmt.Sprintf(`CREATE TABLE e (ts TIMESTAMPTZ, k INT) WITH (type = 'stream'); CREATE TABLE one (i INT PRIMARY KEY); INSERT INTO one VALUES (1);
			CREATE MATERIALIZED VIEW v WITH (lateness = '1m', ttl = '10m', budget = %d) AS %s;
			CREATE MATERIALIZED VIEW d WITH (lateness = '1m') AS SELECT date_trunc('day', w) AS d, sum(n) AS n FROM one, v GROUP BY 1`, budget, hours))
		for i := range 24 {
			s.exec(fmt.Sprintf("INSERT INTO e SELECT TIMESTAMPTZ '2026-02-01 22:00:00Z' + to_minutes(%d), range FROM range(%d)", 15*i, 1+rng.IntN(6)))
			if i == 13 {
				s.exec("FROM d; CREATE OR REPLACE MATERIALIZED VIEW v WITH (ttl = '5m') AS " + hours)
			}
		}
		s.awaitRows("SELECT DISTINCT hour(w) FROM v", "3\n")
		want := s.exec("SELECT date_trunc('day', w), sum(n) FROM (" + hours + ") GROUP BY 1 ORDER BY 1").lines()
		s.expectRows("FROM d ORDER BY 1", want)
		s.expectRows("SELECT sum(late_events) FROM system.materialized_views", "0\n")
		s.verifyAll()
		s.exec("DROP MATERIALIZED VIEW d")
		s.awaitRows("SELECT count(*) FROM v", "0\n")
	}
}

// The sessions are freed by many tasks, none of which changes a row.
func TestReadersFollowASilentSource(t *testing.T) {
	s := openTimed(t)
	s.exec("CREATE MATERIALIZED VIEW u WITH (lateness = '1m', budget = 5) AS " + gapSessions + `;
		CREATE MATERIALIZED VIEW m WITH (lateness = '1m') AS SELECT date_trunc('minute', ts) AS w, sum(n) AS n FROM u GROUP BY 1;
		CREATE MATERIALIZED VIEW h WITH (lateness = '1m') AS SELECT date_trunc('hour', w) AS h, sum(n) AS n FROM m GROUP BY 1;
		INSERT INTO e (ts, k) SELECT now() - to_hours(range), range FROM range(20)`)
	for range 5 {
		s.pass(6 * time.Hour)
	}
	s.awaitRows("SELECT count(*) FROM system.materialized_views WHERE watermark > '2026-03-01 13:00' AND state_entries = 0", "3\n")
	s.expectRows("SELECT sum(n) FROM h", "20\n")
}

func TestReaderOfAJoinWithAnotherTimeIsWarned(t *testing.T) {
	s := openTimed(t)
	for i, option := range []string{"", ", event_time = 'ts'"} {
		s.exec(fmt.Sprintf("CREATE MATERIALIZED VIEW u%d WITH (lateness = '10m'%s) AS SELECT ts, name FROM e JOIN names USING (k)", i, option))
		created := s.exec(fmt.Sprintf("CREATE MATERIALIZED VIEW m%d WITH (lateness = '1s')%su%[1]d GROUP BY 1", i, hourlyCounts))
		if got := fmt.Sprint(created.summary.Warnings); strings.Contains(got, "can be late") != (option == "") {
			t.Errorf("%q: the warnings are %s", option, got)
		}
	}
}

// The replacement computes the open window again, although its ttl has passed.
func TestReplacementKeepsAnOverdueWindowForReaders(t *testing.T) {
	s := openTimed(t)
	const leaders = `CREATE OR REPLACE MATERIALIZED VIEW v WITH (lateness = '1m', ttl = '10m') AS
		SELECT date_trunc('hour', ts) AS w, k, count(*) AS n %s FROM e GROUP BY 1, 2 QUALIFY row_number() OVER (PARTITION BY w ORDER BY k) = 1`
	write := func(times ...string) {
		for _, at := range times {
			s.exec("INSERT INTO e (ts, k) VALUES ('2026-02-01 " + at + ":00Z', 1)")
		}
	}
	s.exec(fmt.Sprintf(leaders, ""))
	s.exec("CREATE MATERIALIZED VIEW d WITH (lateness = '1m') AS SELECT date_trunc('day', w) AS d, sum(n) AS n FROM v GROUP BY 1")
	write("09:10", "10:10", "10:20")
	s.exec(fmt.Sprintf(leaders, ", 1 AS x"))
	write("10:30", "11:10")
	s.expectRows("SELECT n FROM d", "5\n")
}

// The reader must not take the deletion for an expiry, or it counts the window twice when that returns.
func TestReplacementRetractsAnOverdueWindow(t *testing.T) {
	s := openTimed(t)
	const hours = "CREATE OR REPLACE MATERIALIZED VIEW v WITH (lateness = '1m', ttl = '10m')" + hourlyCounts + "e GROUP BY 1"
	s.exec(hours)
	s.exec("CREATE MATERIALIZED VIEW d WITH (lateness = '1m') AS SELECT date_trunc('day', w) AS d, sum(n) AS n FROM v GROUP BY 1")
	s.exec("INSERT INTO e (ts) VALUES ('2026-02-01 09:30:00Z'), ('2026-02-01 10:30:00Z'), ('2026-02-01 10:31:00Z')")
	s.pass(0)
	s.exec(hours + " HAVING count(*) <> 2")
	s.expectRows("SELECT n FROM d", "1\n")
	s.expectRows("INSERT INTO e (ts) VALUES ('2026-02-01 10:39:00Z'); SELECT n FROM d", "4\n")
}

// A statement that followed each of the 2^36 paths to the stream would not end.
func TestCreationVisitsEachSourceViewOnce(t *testing.T) {
	s := openTimed(t)
	s.exec("CREATE MATERIALIZED VIEW u0 AS SELECT ts FROM e")
	for i := range 36 {
		s.exec(fmt.Sprintf("CREATE MATERIALIZED VIEW u%d AS SELECT ts FROM u%d UNION ALL SELECT ts FROM u%[2]d", i+1, i))
	}
	s.exec("CREATE MATERIALIZED VIEW v WITH (lateness = '1m')" + hourlyCounts + "u36 GROUP BY 1")
}

func TestUnusedColumnOfAPlainViewRebuildsNoReaderOfRelayedEvents(t *testing.T) {
	s := openTimed(t)
	s.exec("CREATE MATERIALIZED VIEW u" + hourlyCounts + `e GROUP BY 1;
		CREATE MATERIALIZED VIEW v AS SELECT * FROM u WHERE n > 0; CREATE VIEW p AS SELECT w, n FROM v;
		CREATE MATERIALIZED VIEW d WITH (lateness = '1m') AS SELECT date_trunc('day', w) AS d, sum(n) AS n FROM p GROUP BY 1`)
	before := s.state.Catalog()
	s.exec("CREATE OR REPLACE VIEW p AS SELECT w, n, 1 AS x FROM v")
	for _, view := range s.state.Catalog().DerivedTables() {
		if view.Derived.Last != before.TableByID(view.ID).Derived.Last {
			t.Errorf("%s was rebuilt", view.Name)
		}
	}
}

// Each schema is in another Raft group. The first task with work reads all of e.
func TestRebuildKeepsAnOverdueWindowForAnotherGroup(t *testing.T) {
	s := (&stack{TB: t, dir: t.TempDir(), version: feature.Latest, sharedClock: clock.NewManual(fixedClock{}.Now())}).start(3)
	s.exec("CREATE TABLE one (i INT PRIMARY KEY); INSERT INTO one VALUES (1)")
	schemas := []string{"a", "b", "c"}
	for _, schema := range schemas {
		s.exec("CREATE SCHEMA " + schema + "; CREATE TABLE " + schema + ".e (k INT PRIMARY KEY, ts TIMESTAMPTZ)")
	}
	const hours = `CREATE OR REPLACE MATERIALIZED VIEW @.v WITH (lateness = '1m', ttl = '10m') AS
		SELECT date_trunc('hour', ts) AS w, count(*) AS n %s FROM @.e GROUP BY 1 QUALIFY row_number() OVER (PARTITION BY w ORDER BY n) = 1`
	for _, schema := range schemas {
		in := strings.NewReplacer("@", schema).Replace
		s.exec(in(fmt.Sprintf(hours, "")))
		s.exec(in(`CREATE MATERIALIZED VIEW @.d WITH (lateness = '1m', event_time = 'w') AS
			SELECT date_trunc('day', w) AS d, sum(n) AS n FROM one, @.v GROUP BY 1`))
		s.exec(in("INSERT INTO @.e VALUES (1, '2026-02-01 10:30:00Z'), (2, '2026-02-01 10:31:00Z')"))
		s.awaitRows(in("SELECT n FROM @.d"), "2\n")
		s.exec(in(fmt.Sprintf(hours, ", max(k) AS m")))
		s.expectRows(in("SELECT n FROM @.v"), "2\n")
		s.exec(in("INSERT INTO @.e VALUES (3, '2026-02-01 10:40:00Z')"))
		s.awaitRows(in("SELECT n FROM @.d"), "3\n")
	}
}
