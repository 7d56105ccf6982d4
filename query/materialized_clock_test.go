package query

import (
	"fmt"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

var clockConditions = []string{
	"ts::DATE >= current_date - 30", "ts::DATE = current_date", "ts > date_trunc('month', now() + INTERVAL '1 hour')",
	"ts >= current_date - INTERVAL '1 month'", "ts <= date_trunc('day', now()) + INTERVAL '1 month'",
	"ts < time_bucket(INTERVAL '12 hours', now()) - INTERVAL '6 hours'", "ts IS NULL OR ts > now()",
	"id % 5 = 0 OR ts BETWEEN now()::DATE - 3 AND now() AND id % 2 = 0", "ts < current_date OR NOT ts < now() + INTERVAL '2 days'",
	"ts NOT BETWEEN now() - INTERVAL '2 days' AND now()",
	"ts > now() - INTERVAL '1 month'", "ts BETWEEN now() - INTERVAL '1 month 6 hours' AND now() + INTERVAL '1 month'",
	"NOT ts > now() - INTERVAL '1 month'", "ts::DATE = (now() AT TIME ZONE 'Europe/London')::DATE",
	"extract(month FROM ts) = extract(month FROM now()) AND id > 9", "coalesce(ts, now()) >= now()",
}

// TestViewsFollowTheClock passes midnights around the ends of months with different lengths.
func TestViewsFollowTheClock(t *testing.T) {
	suite.Long(t)
	s := openTimed(t)
	f, year := newViewFuzzer(s.stack, seed.Rand(t)), s.manual.Now().Year()+1
	s.exec(fmt.Sprintf(`CREATE TABLE t (id INT PRIMARY KEY, ts TIMESTAMPTZ); INSERT INTO t VALUES (-1, NULL), (-2, 'infinity'), (-3, '-infinity');
		INSERT INTO t SELECT range, TIMESTAMP '%d-01-26' + range * INTERVAL '12 hours' FROM range(136)`, year))
	for _, condition := range clockConditions {
		f.define("SELECT id FROM t WHERE "+condition, 0)
	}
	f.define("SELECT id, ts <= now() AS past, now() - ts < INTERVAL '1 day' AS recent, current_date - ts::DATE < 3 AS fresh FROM t WHERE id >= -1", 0)
	f.define("SELECT count(*) FILTER (WHERE ts::DATE = current_date) AS n, max(id) FILTER (WHERE ts < now()) AS latest FROM t", 0)
	f.define("SELECT id // 9 AS g FROM t WHERE id >= 0 GROUP BY 1 HAVING now() - max(ts) > INTERVAL '3 days'", 0)
	f.define("SELECT id, current_date - ts::DATE AS age, day(now() - INTERVAL '1 month') AS d FROM t WHERE id % 9 = 0", 0)
	f.define(`SELECT d FROM generate_series(current_date - 2, current_date, INTERVAL '1 day') g(d) JOIN t ON ts::DATE = d`, 0)
	for _, date := range [][2]int{{1, 31}, {2, 28}, {3, 1}, {3, 29}, {4, 1}} {
		midnight := time.Date(year, time.Month(date[0]), date[1], 0, 0, 0, 0, time.UTC)
		for _, d := range []time.Duration{midnight.Sub(s.manual.Now()) - time.Microsecond, time.Microsecond} {
			s.pass(d)
			f.compare()
		}
		s.exec(fmt.Sprint("UPDATE t SET ts = ts + INTERVAL '18 hours' WHERE id % 9 = ", f.IntN(9)))
	}
	s.exec("CREATE MATERIALIZED VIEW v (PRIMARY KEY (id)) AS SELECT id FROM t WHERE id < 0 OR ts > now() + INTERVAL '30 days'")
	s.expectRows("SELECT rows, state_entries FROM system.materialized_views WHERE name = 'v'", "3 | 0\n")
	s.verifyAll()
	s.exec("DELETE FROM t")
	f.compare()
	s.expectRows("SELECT name FROM system.materialized_views WHERE state_entries > rows", fmt.Sprintf("m%d\n", len(f.queries)-1)) // it keeps its days
}

// TestRepeatedDayMakesOneJob passes the days of March that are a month after the last day of February.
func TestRepeatedDayMakesOneJob(t *testing.T) {
	s := openTimed(t)
	last := time.Date(s.manual.Now().Year()+1, 3, 0, 12, 0, 0, 0, time.UTC)
	s.exec(fmt.Sprintf(`CREATE TABLE t (id INT PRIMARY KEY, ts TIMESTAMPTZ); INSERT INTO t VALUES (1, '%s');
		CREATE QUEUE q AS %s; CREATE MATERIALIZED VIEW v AS %[2]s`, last.Format(time.DateTime), "SELECT id FROM t WHERE ts <= now() - INTERVAL '1 month'"))
	s.pass(last.AddDate(0, 1, 0).Sub(s.manual.Now()))
	for _, rows := range []int{1, 0, 1, 0, 1} {
		s.expectRows("SELECT name, rows FROM system.materialized_views ORDER BY name", fmt.Sprintf("q | 1\nv | %d\n", rows))
		s.pass(12 * time.Hour)
	}
}
