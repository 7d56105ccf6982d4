package query

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// rollupStack has the stream e, whose rows expire, and the stream whole, which keeps a copy of them.
type rollupStack struct {
	*stack
	rng *rand.Rand
}

func openRollups(t *testing.T) rollupStack {
	s := openStack(t)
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
		for range 3 {
			s.exec(fmt.Sprintf(replace, measures+", sum(v) AS total"))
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
		s.expectRefusal(replace("budget = 2", added), "lateness must stay")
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
			s.exec(replace + fmt.Sprintf(query, ", k + 1 AS k", "e"))
			s.write(hour - 2)
			s.expectView(fmt.Sprintf(query, ", CASE WHEN hour(ts) <> 5 THEN k + 1 END", "whole"))
		}
		s.expectRefusal(replace+fmt.Sprintf(strings.Replace(query, " DESC", "", 1), ", k + 1 AS k", "e"), "would lose")
	}
}

func TestLatenessMustCoverTheWindowsOfItsSource(t *testing.T) {
	s := openRollups(t)
	s.exec("CREATE MATERIALIZED VIEW r WITH (lateness = '10 minutes') AS SELECT " + hourly + " AS h, count(*) AS n FROM e GROUP BY 1")
	for minutes, warns := range map[int]bool{10: true, 70: false} {
		got := s.exec(fmt.Sprintf("CREATE MATERIALIZED VIEW d%d WITH (lateness = '%[1]dm') AS SELECT date_trunc('day', h) AS d, sum(n) AS n FROM r GROUP BY 1", minutes)).summary.Warnings
		if (len(got) > 0) != warns || warns && !strings.Contains(got[0], "1h10m") {
			t.Errorf("%d minutes: %q", minutes, got)
		}
	}
}
