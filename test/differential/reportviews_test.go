package differential

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

var reportQueries = []string{
	"SELECT a, b, grouping(b, a) AS g, count(*) AS n, sum(a) AS total, min(s) AS least FROM t GROUP BY ROLLUP (a, b)",
	"SELECT a, a % 2 AS odd, count(DISTINCT b) AS n, avg(b) AS mean FROM t GROUP BY CUBE (1, a % 2) HAVING grouping(a % 2) = 1 OR a > 1",
	"SELECT a, s, string_agg(s, '' ORDER BY id) AS l, array_agg(b ORDER BY id) AS m FROM t GROUP BY GROUPING SETS ((a, s), (), ROLLUP (s))",
	"SELECT a, b, s, count(*) FILTER (WHERE b > 1) AS n FROM t GROUP BY a, ROLLUP ((b, s), a)",
	"SELECT a, c FROM (SELECT a, a AS c FROM t) x GROUP BY CUBE (a, c)",
	"SELECT * FROM (SELECT a, count(*) AS n FROM t GROUP BY ROLLUP (a)) x WHERE a IS NULL",
	"SELECT id, x.b, n FROM t, LATERAL (SELECT b, count(*) AS n FROM t u WHERE u.a = t.b GROUP BY ROLLUP (b)) x",
	"SELECT a, (SELECT s FROM t u WHERE id = t.a) AS s, rank() OVER (PARTITION BY grouping(a) ORDER BY count(*)) AS r FROM t GROUP BY ROLLUP (a)",
	"SELECT t.a, u.s, count(*) AS n FROM t JOIN t u ON u.id = t.b GROUP BY CUBE (t.a, u.s)",
	"SELECT count(*) AS n FROM t GROUP BY ()", "SELECT a, grouping(a) AS g FROM t GROUP BY a",

	"SELECT a, count(DISTINCT (b, s)) AS n FROM t GROUP BY a",
	`SELECT id, count(*) OVER (ORDER BY a RANGE BETWEEN UNBOUNDED PRECEDING AND 1 FOLLOWING) AS n, lag(b) OVER (ORDER BY id) AS l,
		min(b) OVER (ORDER BY a RANGE BETWEEN CURRENT ROW AND 1 FOLLOWING) AS m FROM t`,
	"SELECT id, e, key, x.value FROM t, jsonb_array_elements(jsonb_build_array(a, s)) e, jsonb_each_text(jsonb_build_object('k', e)) x",
	"SELECT id, jsonb_array_elements_text(jsonb_build_array(a, jsonb_build_object('s', s))) AS e FROM t",
}

func TestReportsInViews(t *testing.T) {
	t.Parallel()
	v, rng := startViewOracle(t), seed.Rand(t)
	v.both("CREATE TABLE t (id int PRIMARY KEY, a int, b int, s text)")
	for i, dialect := range viewDialects {
		for k, query := range reportQueries {
			if err := v.define(dialect, []int{10, 2000}[(i+k)%2], query); err != nil {
				t.Errorf("%s: %s: %v", dialect, query, err)
			}
		}
		for range 3 {
			v.compare()
			v.both(fmt.Sprintf(`INSERT INTO t SELECT i, nullif(i * %d %% 5, 0), nullif(i / %d %% 4, 0), nullif(i %% 3, 0)::text
				FROM generate_series(%d, 12) i ON CONFLICT (id) DO UPDATE SET a = excluded.a, b = excluded.b`, rng.IntN(5), 1+rng.IntN(3), rng.IntN(6)))
		}
	}
	v.both("DELETE FROM t")
	v.compare()
}

// TestClockInSessionZone has no row that crosses a bound within an hour.
func TestClockInSessionZone(t *testing.T) {
	t.Parallel()
	v := startViewOracle(t)
	now := time.Now().UTC()
	v.both("SET TIME ZONE '" + []string{"Australia/Adelaide", "America/New_York"}[now.Hour()/12] + "'") // it is not near midnight
	v.both("CREATE TABLE t (id int PRIMARY KEY, ts timestamptz)")
	v.both(fmt.Sprintf("INSERT INTO t SELECT i, to_timestamp(%d + 14400 - i * 28800) FROM generate_series(-9, 200) i", now.Unix()))
	for _, condition := range []string{
		"ts > now() - interval '7 days'", "ts > now() - interval '1 month'", "ts + interval '1 year' < now() + interval '1 year'",
		"ts >= current_date", "ts::date = current_date - 1", "ts >= current_date - interval '1 month 1 day'", "current_date - ts::date < 9",
		"date_trunc('week', ts) = date_trunc('week', now())", "ts::timestamp < localtimestamp", "now() - ts < interval '1 month'",
		"extract(year FROM ts) = extract(year FROM now())", "extract(dow FROM now()) = id", "now() BETWEEN ts AND coalesce(nullif(ts, ts), now())",
		"to_char(ts, 'YYYY-MM') = to_char(now(), 'YYYY-MM')", "to_char(ts, 'Dy') = to_char(localtimestamp - interval '1 day', 'Dy')",
	} {
		if err := v.define("postgres", 2000, "SELECT id FROM t WHERE "+condition); err != nil {
			t.Errorf("%s: %v", condition, err)
		}
	}
	v.compare()
}

// TestLocalDaysAndPlainNumerics compares the exact texts of queries and their views.
func TestLocalDaysAndPlainNumerics(t *testing.T) {
	t.Parallel()
	v := startViewOracle(t)
	v.both("SET TIME ZONE 'America/New_York'")
	v.both("CREATE TABLE t (id int PRIMARY KEY, ts timestamptz, k numeric)")
	v.both(`INSERT INTO t VALUES (1, '2024-11-02 12:00', 1.5), (2, '2024-11-03 12:00', 2), (3, '2024-03-09 12:00', 0.25),
		(4, '2024-03-10 12:30', NULL), (5, NULL, 10), (6, 'infinity', 0)`)
	for i, items := range []string{
		"k, k * k AS square, k::numeric(6,3) AS fixed, ARRAY[k] AS l",
		"count(*) OVER (ORDER BY ts RANGE interval '1 day' PRECEDING) AS n, count(*) OVER (ORDER BY ts DESC RANGE '1 day' PRECEDING) AS m",
		"sum(id) OVER (ORDER BY ts RANGE BETWEEN '24 hours' PRECEDING AND '1 day' FOLLOWING) AS n",
	} {
		query := "SELECT id, " + items + " FROM t"
		v.both(fmt.Sprintf("CREATE MATERIALIZED VIEW v%d AS %s", i, query))
		for _, sql := range []string{query, fmt.Sprintf("SELECT *, row_to_json(v) FROM v%d v", i)} {
			if got, want := sortedCells(v.kalam.MustExec(sql)), sortedCells(v.postgres.MustExec(sql)); !reflect.DeepEqual(got, want) {
				t.Errorf("%s\n got %q\nwant %q", sql, got, want)
			}
		}
	}
}

// TestFrameEndsAndLargeSums has rows around both changes of summer time, and the end of February.
func TestFrameEndsAndLargeSums(t *testing.T) {
	t.Parallel()
	v := startViewOracle(t)
	v.both("SET TIME ZONE 'Europe/Berlin'")
	v.both("CREATE TABLE t (id int PRIMARY KEY, ts timestamptz, b bigint DEFAULT 1790000000000000000)")
	v.both(`INSERT INTO t (id, ts) SELECT 1000 - d * 10 - i, timestamptz '2026-01-01 00:00Z' + (d * 48 + i) * interval '30 minutes'
		FROM unnest(ARRAY[58, 86, 87, 88, 89, 296, 297, 298]) d, generate_series(0, 4) i UNION ALL SELECT 1, NULL`)
	queries := []string{
		"SELECT id % 2 AS odd, sum(b) AS s, avg(b) AS a, stddev(b / 2) AS d FROM t GROUP BY ROLLUP (1) HAVING sum(b) > 0",
		"SELECT id, sum(b) OVER (ORDER BY ts) AS s, (SELECT sum(b) FROM t u WHERE u.id < t.id) AS c FROM t",
	}
	for _, frame := range []string{
		"RANGE '1 month' PRECEDING", "RANGE '1 day' PRECEDING", "RANGE BETWEEN CURRENT ROW AND '1 day' FOLLOWING",
		"RANGE BETWEEN '2 days' PRECEDING AND '1 day' PRECEDING", "DESC RANGE BETWEEN '1 day' PRECEDING AND '1 day' FOLLOWING",
	} {
		queries = append(queries, "SELECT id, count(*) OVER w AS n, max(id) OVER w AS m FROM t WINDOW w AS (ORDER BY ts "+frame+")")
	}
	for i, query := range queries {
		if err := v.define("postgres", []int{10, 2000}[i%2], query); err != nil {
			t.Errorf("%s: %v", query, err)
		}
	}
	v.compare()
	v.both("UPDATE t SET ts = ts + interval '40 minutes' WHERE id % 3 = 0")
	v.compare()
}
