package query

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/matview"
)

// rollupStack has the stream e, whose rows expire, and the stream whole, which keeps a copy of them.
type rollupStack struct {
	*stack
	rng *rand.Rand
}

func openRollups(t *testing.T) rollupStack { return withRollups(openStack(t)) }

func withRollups(s *stack) rollupStack {
	s.exec(`CREATE TABLE e (ts TIMESTAMPTZ, k INT, v INT) WITH (type = 'stream', partitions = 1, ttl = '100 days');
		CREATE MATERIALIZED VIEW whole AS SELECT * FROM e;
		CREATE TABLE names (k INT PRIMARY KEY, name TEXT); INSERT INTO names VALUES (0, 'a'), (1, 'b')`)
	return rollupStack{s, rand.New(rand.NewPCG(1, 2))}
}

// write adds random events for each key to some hours of one day.
func (s rollupStack) write(hours ...int) {
	var rows []string
	for _, hour := range hours {
		for i := range 6 {
			rows = append(rows, fmt.Sprintf("('2026-02-01 %02d:30:00Z', %d, %d)", hour, i%2, 1+s.rng.IntN(9)))
		}
	}
	s.exec("INSERT INTO e VALUES " + strings.Join(rows, ", "))
}

// expire removes all rows of e.
func (s rollupStack) expire() {
	v, err := s.state.View()
	s.must(err)
	defer v.Close()
	e := s.state.Catalog().TableNamed(catalog.DefaultNamespace, "e")
	p := log.Partition{Table: e.ID}
	last, err := s.log.Read(p, s.log.End(p)-1, 1)
	s.must(err)
	b, err := manifest.Discard(v, e, map[log.PartitionID]log.Start{0: {Offset: s.log.End(p), Index: last[0].Index}}, 1)
	s.must(err)
	_, err = s.writer.Write(as("root"), b)
	s.must(err)
}

func (s rollupStack) expectView(query string) {
	s.Helper()
	want := s.exec("FROM (" + query + ") q ORDER BY ALL")
	s.expectRows("FROM r ORDER BY ALL", want.lines())
	s.expectRows("SELECT rows, errors FROM system.materialized_views WHERE name = 'r'", fmt.Sprintf("%d | 0\n", len(want.rows)))
}

const (
	hourly   = "time_bucket(INTERVAL '1 hour', ts)"
	measures = "count(*) AS n, avg(v) AS mean, count(DISTINCT v) AS kinds, min(v) AS least"
)

// In both replacements, one hour has partly expired, and all hours get late events afterwards.
func TestRollupGainsMeasures(t *testing.T) {
	for name, query := range map[string]string{
		"windows":    "SELECT " + hourly + " AS h, k, %s FROM %s GROUP BY 1, 2 HAVING count(*) > 3",
		"hidden key": "SELECT hour(" + hourly + ") AS h, %s FROM %s GROUP BY " + hourly,
		"lookup":     "SELECT " + hourly + " AS h, name, %s FROM %s JOIN names USING (k) GROUP BY 1, 2",
		"finished":   "SELECT " + hourly + " AS h, %s FROM %s GROUP BY 1 HAVING h < now()",
		"total":      "SELECT %s FROM %s",
		"long keys":  "SELECT repeat(k::TEXT, 2000) AS name, %s FROM %s GROUP BY 1",
	} {
		t.Run(name, func(t *testing.T) {
			s, columns, expected := openRollups(t), measures, measures
			replace := func() {
				s.exec("CREATE OR REPLACE MATERIALIZED VIEW r WITH (budget = 2) AS " + fmt.Sprintf(query, columns, "e"))
			}
			replace()
			for i, measure := range []string{"coalesce(sum(v), 0)", "count(DISTINCT v % 3) + max(v)"} {
				partly := 1 + 3*i
				s.write(0, partly)
				s.expire()
				s.write(partly, partly+1, partly+1)
				columns += fmt.Sprintf(", %s AS m%d", measure, i)
				expected += fmt.Sprintf(", CASE WHEN min(hour(ts)) > %d THEN %s END", partly, measure)
				replace()
				s.expectView(fmt.Sprintf(query, expected, "whole"))
				s.write(0, 1, 2, partly, partly+1, partly+2)
				s.exec("UPDATE names SET name = upper(name); FROM r; UPDATE names SET name = lower(name)")
				s.expectView(fmt.Sprintf(query, expected, "whole"))
			}
		})
	}
}

func TestRollupChangesItsQuery(t *testing.T) {
	s := openRollups(t)
	const replace = "CREATE OR REPLACE MATERIALIZED VIEW r AS SELECT hour(ts) AS h, "
	insert := func(hours string) {
		s.exec("INSERT INTO e SELECT TIMESTAMPTZ '2026-02-01' + to_hours(h), k, 1 FROM range(2) a(k), unnest([" + hours + "]) b(h)")
	}
	s.exec(replace + "sum(v) AS n FROM e WHERE k = 0 GROUP BY 1")
	insert("0")
	s.expire()
	insert("0, 1")
	s.exec(replace + "sum(v * 10) AS n FROM e WHERE k = 0 GROUP BY 1")
	s.expectView("VALUES (0, 2), (1, 10)")
	if got := s.exec(replace + "sum(v * 10) AS n, count(*) AS c FROM e GROUP BY 1 HAVING n > 5").summary.Warnings; !strings.Contains(fmt.Sprint(got), "only to later rows") {
		t.Errorf("warnings: %q", got)
	}
	s.expectView("VALUES (1, 10, NULL)")
	insert("0, 2")
	s.expectView("VALUES (0, 22, NULL), (1, 10, NULL), (2, 20, 2)")
	for sql, why := range map[string]string{
		"REFRESH MATERIALIZED VIEW r":                                                                    "would lose",
		replace + "count(v) AS n, count(*) AS c FROM e GROUP BY 1":                                       "another aggregate function",
		replace + "sum(v * 10) AS n, count(*) AS c FROM e GROUP BY 1 HAVING c > 1":                       "HAVING cannot",
		replace + "sum(v * 10) AS n, count(*) AS c FROM e JOIN names USING (k) GROUP BY 1":               "also reads a table",
		replace + "sum(v * 10) AS n, count(*) AS c FROM (SELECT DISTINCT * FROM e) GROUP BY 1":           "only one GROUP BY",
		strings.Replace(replace, "hour", "day", 1) + "sum(v * 10) AS n, count(*) AS c FROM e GROUP BY 1": "must stay the same",
	} {
		s.expectRefusal(sql, why)
	}
	s.exec("CREATE OR REPLACE MATERIALIZED VIEW r WITH (force = true) AS SELECT hour(ts) AS h, sum(v) AS n, count(*) AS c FROM e GROUP BY 1")
	s.expectView("VALUES (0, 4, 4), (1, 2, 2), (2, 2, 2)")
}

func TestRollupIsReplacedBesideAWriter(t *testing.T) {
	s := openRollups(t)
	const replace = "CREATE OR REPLACE MATERIALIZED VIEW r WITH (budget = 30) AS SELECT v %% 20 AS g, %s FROM (SELECT v FROM e UNION ALL SELECT * FROM t) GROUP BY 1"
	s.exec("CREATE TABLE t (id INT) WITH (type = 'stream');" + fmt.Sprintf(replace, measures))
	s.write(0)
	s.expire()
	s.whileWriting(func() {
		for i := range 3 {
			s.exec(fmt.Sprintf(replace, measures+fmt.Sprintf(", sum(v) + %d AS total", 2-i)))
		}
	})
	s.expectView("SELECT v % 20, " + measures + ", CASE WHEN max(lost) = 0 THEN sum(v) END FROM (SELECT v, 1 AS lost FROM whole UNION ALL SELECT id, 0 FROM t) GROUP BY 1")
}

func TestRollupKeepsClosedWindows(t *testing.T) {
	for _, ttl := range []string{"", ", ttl = '36500 days'"} {
		s := openRollups(t)
		const query = "SELECT " + hourly + " AS h, " + measures + "%s FROM %s GROUP BY 1"
		replace := func(options, more string) string {
			return "CREATE OR REPLACE MATERIALIZED VIEW r WITH (" + options + ") AS " + fmt.Sprintf(query, more, "e")
		}
		const added = ", coalesce(sum(v), 0) AS total"
		s.exec(replace("lateness = '1 hour'"+ttl, ""))
		s.write(0, 1, 4)
		s.expire()
		s.write(4, 5)
		s.expectRefusal(replace("lateness = ''", added), "lateness must stay")
		for _, budget := range []string{"2", "2000"} { // the latter frees all state without a tick of the clock
			s.exec(replace("budget = "+budget+", lateness = '1 hour'"+ttl, added))
		}
		s.write(4, 5, 9)
		s.exec("INSERT INTO e VALUES ('2026-02-01 01:00:00Z', -1, 1)")
		s.expectView(fmt.Sprintf(query, ", CASE WHEN min(hour(ts)) > 4 THEN sum(v) END", "whole WHERE k >= 0"))
		if ttl != "" {
			s.expectRows(replace("lateness = '1 hour', ttl = '1 day'", added)+"; SELECT count(*) FROM r", "0\n")
		}
		s.exec("INSERT INTO e VALUES ('2026-02-01 20:00:00Z', 0, NULL)")
		s.expectRows("SELECT state_entries FROM system.materialized_views WHERE name = 'r'", "2\n") // one group and its timer
	}
}

func TestWatermarkOutlastsAllEvents(t *testing.T) {
	s := openRollups(t)
	const replace = "CREATE OR REPLACE MATERIALIZED VIEW r WITH (lateness = '10 minutes') AS SELECT " + hourly + " AS h, count(*) AS n"
	s.exec(replace + " FROM e GROUP BY 1")
	s.write(9, 11)
	s.expire()
	s.exec(replace + ", max(v) AS most FROM e GROUP BY 1; INSERT INTO e VALUES ('2026-02-01 09:05:00Z', 0, 1)")
	s.expectRows("SELECT n FROM r", "6\n6\n")
	s.expectRows("SELECT late_events FROM system.materialized_views WHERE name = 'r'", "1\n")
}

func TestClosedWindowsKeepTheirLookups(t *testing.T) {
	s := openRollups(t)
	const replace = "CREATE OR REPLACE MATERIALIZED VIEW r WITH (lateness = '10 minutes') AS SELECT " + hourly + " AS h, name, count(*) AS n%s FROM e JOIN names USING (k) GROUP BY 1, 2"
	s.exec(fmt.Sprintf(replace, ""))
	s.write(1, 4)
	s.exec("UPDATE names SET name = 'x';" + fmt.Sprintf(replace, ", max(k) AS k"))
	s.expectRows("SELECT hour(h), name, n, k FROM r ORDER BY ALL", "1 | a | 3 | NULL\n1 | b | 3 | NULL\n4 | x | 6 | 1\n")
}

func TestLookupJoinKeepsExpiredEvents(t *testing.T) {
	s := openRollups(t)
	const query = " SELECT ts, name%s FROM %s JOIN names USING (k)"
	s.exec("CREATE MATERIALIZED VIEW r AS" + fmt.Sprintf(query, "", "e") + "; CREATE QUEUE q AS" + fmt.Sprintf(query, "", "e"))
	s.write(0)
	s.expire()
	s.write(1)
	next := " AS" + fmt.Sprintf(query, ", v", "e")
	s.exec("CREATE OR REPLACE MATERIALIZED VIEW r WITH (budget = 2, lateness = '1 day')" + next + "; CREATE OR REPLACE QUEUE q" + next)
	s.write(2)
	s.expectView(fmt.Sprintf(query, ", CASE WHEN hour(ts) = 2 THEN v END", "whole"))
	s.exec("UPDATE names SET name = 'x' WHERE k = 0; DELETE FROM names WHERE k = 1")
	s.expectView("SELECT ts, chr(97 + k), NULL FROM whole WHERE hour(ts) = 0 UNION ALL" + fmt.Sprintf(query, ", v", "whole") + " WHERE hour(ts) > 0")
	s.expectRows("SELECT count(*), count(v) FROM q", "18 | 6\n")
	s.expectRefusal("CREATE OR REPLACE MATERIALIZED VIEW r WITH (lateness = '1 day')"+next+" WHERE v > 1", "would lose")
}

func TestTopKeepsExpiredRows(t *testing.T) {
	for _, query := range []string{
		"SELECT DISTINCT ON (v) v, ts%s FROM %s ORDER BY v, ts DESC, _offset",
		"SELECT v, ts%s FROM %s QUALIFY row_number() OVER (PARTITION BY v ORDER BY ts DESC, _offset) <= 2",
	} {
		s := openRollups(t)
		const replace = "CREATE OR REPLACE MATERIALIZED VIEW r WITH (budget = 2) AS "
		s.exec(replace + fmt.Sprintf(query, "", "e"))
		s.write(5, 5)
		s.exec("FROM r")
		s.expire()
		for _, hour := range []int{4, 6, 3} {
			s.write(hour)
			s.exec(replace + fmt.Sprintf(query, fmt.Sprintf(", k + %d - %d AS k", hour+1, hour), "e"))
			s.write(hour - 2)
			s.expectView(fmt.Sprintf(query, ", CASE WHEN hour(ts) <> 5 THEN k + 1 END", "whole"))
		}
		s.expectRefusal(replace+fmt.Sprintf(strings.Replace(query, " DESC", "", 1), ", k + 1 AS k", "e"), "would lose")
	}
}

// The stream slow holds the hourly windows open for much longer than either lateness.
func TestRollupWaitsForTheWindowsOfItsSource(t *testing.T) {
	for _, groups := range []int{1, 3} {
		manual := clock.NewManual(fixedClock{}.Now())
		s := (&stack{TB: t, dir: t.TempDir(), version: feature.Latest, sharedClock: manual}).start(groups)
		s.exec(`CREATE TABLE fast (ts TIMESTAMPTZ) WITH (type = 'stream'); CREATE TABLE slow (ts TIMESTAMPTZ) WITH (type = 'stream');
			CREATE TABLE one (k INT PRIMARY KEY); INSERT INTO one VALUES (1);
			CREATE MATERIALIZED VIEW r WITH (lateness = '10m') AS SELECT ` + hourly + ` AS h, count(*) AS n FROM (SELECT * FROM fast UNION ALL SELECT * FROM slow) GROUP BY 1;
			CREATE MATERIALIZED VIEW d WITH (lateness = '1m', budget = 2) AS SELECT date_trunc('day', h) AS d, sum(n) AS n FROM one, r GROUP BY 1`)
		for i, event := range []string{"slow 01:00", "fast 09:00", "slow 02:05", "slow 01:58", "fast 12:00", "slow 11:30"} {
			s.exec(fmt.Sprintf("INSERT INTO %s VALUES ('2020-01-01%s:00Z')", event[:4], event[4:]))
			s.expectRows("SELECT n FROM d", fmt.Sprintln(i+1))
		}
		manual.Move(time.Minute) // the grace period for a table in another group
		s.awaitRows("SELECT late_events, strftime(watermark, '%H:%M') FROM system.materialized_views WHERE name = 'd'", "0 | 10:19\n")
		c := s.state.Catalog()
		d := c.TableNamed(catalog.DefaultNamespace, "d")
		for _, in := range matview.Inputs(c, d, d.Derived.Active) {
			if in.Table.Name == "r" && in.Direct != (groups == 1) {
				t.Errorf("with %d groups, r is direct: %v", groups, in.Direct)
			}
		}
	}
}

func TestClosedWindowsGainATTL(t *testing.T) {
	for _, keys := range []string{"h", "h, k"} { // the latter gives a hidden key
		s := openTimed(t)
		s.exec("DROP TABLE e; CREATE TABLE e (ts TIMESTAMPTZ, k INT, v INT) WITH (type = 'stream', partitions = 1, ttl = '100 days')")
		replace := func(ttl string) {
			s.exec("CREATE OR REPLACE MATERIALIZED VIEW r WITH (budget = 2, lateness = '1m'" + ttl + ") AS SELECT sum(v) AS n, " + hourly + " AS h FROM e GROUP BY " + keys)
		}
		expect := func(sums string) {
			t.Helper()
			s.awaitRows("SELECT list(n ORDER BY n), count(*) = (SELECT rows FROM system.materialized_views WHERE name = 'r') FROM r", sums+" | true\n")
		}
		replace("")
		s.exec("INSERT INTO e SELECT now() - to_days(v), 0, v FROM unnest([1, 3, 5, 7, 9]) t(v); FROM r")
		s.pass(0)
		rollupStack{stack: s.stack}.expire()
		replace(", ttl = '8 days'")
		expect("[1, 3, 5, 7]")
		replace(", ttl = '6 days'")
		expect("[1, 3, 5]")
		s.pass(48 * time.Hour)
		expect("[1, 3]")
		replace(", ttl = 0")
		s.pass(48 * time.Hour)
		s.exec("INSERT INTO e VALUES (now(), 0, 0)")
		expect("[0, 1, 3]")
	}
}

func TestRollupKeepsRowsThatWereDeletedLate(t *testing.T) {
	s := openTimed(t)
	const replace = "CREATE OR REPLACE MATERIALIZED VIEW %s WITH (lateness = '1m') AS SELECT date_trunc('hour', ts) AS h, count(*) AS n%s FROM %s GROUP BY 1;"
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, ts TIMESTAMPTZ);
		CREATE MATERIALIZED VIEW minutes WITH (lateness = '1m', ttl = '3h') AS SELECT date_trunc('minute', t.ts) AS ts, count(*) AS n FROM t GROUP BY 1;` +
		fmt.Sprintf(replace, "a", "", "t") + fmt.Sprintf(replace, "b", "", "minutes"))
	s.exec("INSERT INTO t VALUES (1, '2026-03-01 10:01'), (2, '2026-03-01 11:02'), (3, '2026-03-01 11:50'), (4, '2026-03-01 11:51'); DELETE FROM t WHERE id < 3")
	s.pass(150 * time.Minute)
	s.expectRefusal("REFRESH MATERIALIZED VIEW b", "would change its final rows")
	s.exec(fmt.Sprintf(replace, "a", ", max(id) AS m", "t") + fmt.Sprintf(replace, "b", ", max(n) AS m", "minutes"))
	s.exec("DELETE FROM t WHERE id = 4; INSERT INTO t VALUES (5, '2026-03-01 12:00')")
	for _, view := range []string{"a", "b"} {
		s.expectRows("SELECT hour(h), n, m > 0 FROM "+view+" ORDER BY 1", "10 | 1 | NULL\n11 | 2 | NULL\n12 | 1 | true\n")
	}
}

func TestSameQueryKeepsItsState(t *testing.T) {
	for _, query := range []string{
		"SELECT ts, v, sum(v) OVER (PARTITION BY k ORDER BY ts) AS total FROM %s",
		"SELECT a.ts, b.v FROM %s a LEFT JOIN %[1]s b ON a.v = b.v AND b.ts > a.ts AND b.ts < a.ts + INTERVAL '4 hours'",
	} {
		s := openRollups(t)
		for i, lateness := range []string{"1m", "1m", "5h"} {
			s.exec("CREATE OR REPLACE MATERIALIZED VIEW r WITH (lateness = '" + lateness + "') AS " + fmt.Sprintf(query, "e"))
			s.write(3 * i)
			s.expire()
		}
		s.write(4)
		s.expectView(fmt.Sprintf(query, "whole"))
	}
}

func TestRollupCountsLongSessions(t *testing.T) {
	s := openRollups(t)
	s.exec(`CREATE MATERIALIZED VIEW visits WITH (lateness = '1m') AS SELECT k, min(ts) AS opens, count(*) AS n
			FROM (SELECT *, sum(begins) OVER (PARTITION BY k ORDER BY ts) AS visit
				FROM (SELECT *, CASE WHEN ts - lag(ts) OVER (PARTITION BY k ORDER BY ts) <= INTERVAL '2 hours' THEN 0 ELSE 1 END AS begins FROM e)) GROUP BY k, visit;
		CREATE MATERIALIZED VIEW r WITH (lateness = '1m') AS SELECT date_trunc('day', opens) AS d, sum(n) AS n FROM visits GROUP BY 1`)
	s.write(1)
	s.exec("INSERT INTO e VALUES ('2026-02-01 02:00:00Z', 7, 1)")
	s.write(2)
	s.expectRows("SELECT n FROM r", "13\n")
}

func TestFinalRowsOutlastAnyWindowedQuery(t *testing.T) {
	const pairs = " JOIN @e b ON a.v = b.v AND b.ts BETWEEN a.ts + INTERVAL '1 second' AND a.ts + INTERVAL '1 hour'"
	for _, query := range []string{
		"VIEW r WITH (@o) AS SELECT a.ts AS h, b.k @x FROM @e a LEFT" + pairs,
		"VIEW r WITH (@o) AS SELECT b.ts AS h, a.k @x FROM @e a" + pairs,
		"VIEW r WITH (@o, ttl = '30h') AS SELECT date_trunc('hour', a.ts) AS h, count(*) AS n @x FROM @e a" + pairs + " GROUP BY 1",
		"VIEW r WITH (@o) AS SELECT " + hourly + " AS h, k, sum(v) AS n @x FROM @e GROUP BY 1, 2 QUALIFY row_number() OVER (PARTITION BY h ORDER BY n, k) = 1",
	} {
		timed := openTimed(t)
		s := rollupStack{timed.stack, rand.New(rand.NewPCG(1, 2))}
		s.exec("DROP TABLE e; CREATE TABLE e (ts TIMESTAMPTZ, k INT, v INT) WITH (type = 'stream', partitions = 1, ttl = '9 days'); CREATE MATERIALIZED VIEW whole AS SELECT * FROM e")
		with := func(added, source string) string {
			return strings.NewReplacer("@o", "lateness = '1m', budget = 9", "@x", added, "@e", source).Replace("CREATE OR REPLACE MATERIALIZED " + query)
		}
		write := func(times int) {
			for range times {
				s.exec(fmt.Sprintf("INSERT INTO e VALUES (now(), 0, %d), (now(), 1, %d), (now(), 1, 5)", s.rng.IntN(3), s.rng.IntN(9)))
				timed.pass(40 * time.Minute)
			}
		}
		s.exec(with("", "e"))
		write(4)
		s.expire()
		s.expectRefusal(with(", 1 AS x", "(SELECT * FROM e WHERE k < 9)"), "open windows may need")
		write(10)
		for _, added := range []string{", 1 AS x", ", 2 AS x"} {
			s.exec(with(added, "e"))
			write(5)
		}
		_, all, _ := strings.Cut(with("", "whole"), " AS ")
		s.expectRows("SELECT * EXCLUDE (x) FROM r ORDER BY ALL", s.exec(all+" ORDER BY ALL").lines())
		s.expectRows("SELECT DISTINCT x FROM r ORDER BY x", "1\n2\nNULL\n")
		timed.pass(48 * time.Hour)
		s.expectRows("SELECT count(*) = 0, count(*) - (SELECT rows FROM system.materialized_views WHERE name = 'r') FROM r", fmt.Sprint(strings.Contains(query, "ttl"), " | 0\n"))
	}
}
