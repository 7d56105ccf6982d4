package differential

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

const (
	samplesTable = `CREATE TABLE t (id int PRIMARY KEY, n int, x float8, d numeric(8,2), a timestamptz, b timestamptz, i interval, s text, l int[])`
	samplesRows  = `INSERT INTO t VALUES (1, 12, 0.25, 2.5, '2024-03-31 00:30Z', '2024-04-02 10:00:01.5Z', '1 year 2 mons 3 days 04:05:06.7', 'a b', '{1,2,3}'),
		(2, -18, 0.7, 10.01, '2024-10-26 23:30Z', '2024-10-20 00:00Z', '-14 mons -50:00:01', 'c', '{4}'), (3, 0, 0.5, 1, NULL, NULL, NULL, NULL, NULL)`
)

// viewFunctionQueries returns queries whose translations need functions that only views can store.
func viewFunctionQueries() []string {
	floats := "id"
	for i, call := range strings.Fields(`power(x,n) n^3 exp(x) ln(x) log(x) cbrt(n) sin(n) cos(n) tan(x) cot(x) asin(x) acos(x) atan(n) atan2(x,n)
		sinh(x) cosh(x) tanh(n) asinh(n) acosh(d) atanh(x) degrees(x) round(x)`) {
		floats += fmt.Sprintf(", (%s)::float4 AS c%d", call, i)
	}
	return []string{
		"SELECT " + floats + " FROM t",
		"SELECT id, ntile(2) OVER w, percent_rank() OVER w, cume_dist() OVER w, nth_value(s, 2) OVER w FROM t WINDOW w AS (ORDER BY n)",
		"SELECT id, s LIKE ANY ('{a%,NULL}') AS p, 'C' NOT ILIKE ALL (ARRAY['x', s]) AS q, s ~ ANY ('{}') AS r, id::text LIKE ANY (l::text[]) AS u FROM t",
		"SELECT n > 0 AS positive FROM t GROUP BY 1 HAVING max(s) LIKE ANY (ARRAY['a%', 'x'])",
		"SELECT id, power(n, 2), round(power(d, 1.5), 4), gcd(n, 30), lcm(n, 10), l[2:] AS rest, l[-1:id] AS head, array_to_string(l, '-') FROM t",
		"SELECT avg(b - a), sum(i), avg(i) FILTER (WHERE n > 0) AS part, extract(epoch FROM sum(b - a)), max(b - a), round(avg(d), 1) FROM t",
		"SELECT id, a AT TIME ZONE 'America/New_York' AS there, a::date AS day, date_trunc('month', a), a + i AS later, extract(hour FROM a) FROM t",
		"SELECT id, to_char(a, 'HH24 TZ'), a::text::timestamptz, age(b, a), jsonb_build_object('a', a, 'l', l) FROM t",
		"SELECT id, a AT TIME ZONE 'America/Mexico_City' AS there, (a::timestamp || ' America/Sao_Paulo')::timestamptz AS parsed FROM t",
		"SELECT m, count(id) FROM generate_series('2024-01-01'::date, '2024-12-01', interval '1 month') m LEFT JOIN t ON m = date_trunc('month', a) GROUP BY m",
		"SELECT count(*), max(h) FROM generate_series('2023-01-01'::timestamp, '2024-12-31', '1 hour') h",
		"SELECT count(*), max(g) FROM t, generate_series(b, b + interval '40 years', '1 day') g WHERE id = 2",
	}
}

func TestFunctionsInViews(t *testing.T) {
	t.Parallel()
	f := functionCases{t: t, postgres: pgtest.Start(t).Connect(t), kalam: startServer(t).connect()}
	f.onBoth("SET TIME ZONE 'Europe/Berlin'")
	f.onBoth(samplesTable)
	for i, sql := range viewFunctionQueries() {
		f.postgres.MustExec(fmt.Sprintf("CREATE VIEW v%d AS %s", i, sql))
		f.kalam.MustExec(fmt.Sprintf("CREATE MATERIALIZED VIEW v%d AS %s", i, sql))
	}
	for _, write := range []string{
		samplesRows, "UPDATE t SET n = n + 3, x = x / 3, a = a + interval '2 hours'", "UPDATE t SET a = a - interval '34 years 10 days'",
		"DELETE FROM t WHERE id = 1",
	} {
		f.onBoth(write)
		for i := range viewFunctionQueries() {
			f.agree([]string{fmt.Sprintf("SELECT * FROM v%d ORDER BY 1", i)}, "")
		}
	}
}

func TestKalamFunctionsInViews(t *testing.T) {
	t.Parallel()
	s := startServerAt(t, feature.Safeguards)
	c := s.connect()
	c.MustExec(samplesTable)
	c.MustExec(samplesRows)
	refused := func(sql, want string) {
		if _, err := c.Exec("CREATE OR REPLACE MATERIALIZED VIEW no AS " + sql); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", sql, err)
		}
	}
	refused("SELECT exp(x) FROM t", "needs feature version")
	refused("SELECT id, m FROM t, generate_series(a, b, '1 month') m", "needs feature version")
	s.must(s.features.Activate(feature.Connectors))
	refused("SELECT id, (n, s)::text FROM t", "needs feature version")
	s.must(s.features.Activate(feature.Latest))
	refused("SELECT count(*) FROM t, generate_series(0, 10000000)", "more than 10000000 rows")
	refused("SELECT id, 'a' || gen_random_uuid() AS u FROM t", "it uses gen_random_uuid()")
	refused("SELECT id, localtimestamp FROM t", "the current time can only be used in a comparison")
	c.MustExec("CREATE OR REPLACE MATERIALIZED VIEW pairs AS SELECT id, (n, s)::text FROM t")
	refused("SELECT corr(n, x) FROM t", "it uses corr(n, x)")
	refused("SELECT jsonb_agg(n) OVER () FROM t", "it uses jsonb_agg(n) OVER ()")
	refused("SELECT id, session_user FROM t", "it uses session_user")
	refused("SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY x) FROM t", "it uses percentile_cont")
	c.MustExec("CREATE VIEW tagged AS SELECT id, gen_random_uuid() FROM t")
	refused("SELECT * FROM tagged", "the view default.tagged has an expression")

	c.MustExec("CREATE MATERIALIZED VIEW decoded AS SELECT id, (decode(s::bytea)::JSON->>'a')::FLOAT8 AS a FROM t")
	c.MustExec("CREATE MATERIALIZED VIEW own AS SELECT arg_max(s, n), min_by(d, a), count_if(n >= 0), last(n ORDER BY x) FROM t")
	c.MustExec("EXPLAIN (COSTS OFF) CREATE OR REPLACE MATERIALIZED VIEW own AS SELECT arg_max(s, x), min_by(d, x), count_if(n < 0), last(id ORDER BY x) FROM t")
	if got := fmt.Sprint(s.exec("SELECT * FROM own").rows); got != "[[a b 2.50 2 -18]]" {
		t.Error(got)
	}
	const sql = `SELECT id, a AT TIME ZONE 'Europe/Berlin' AT TIME ZONE 'Asia/Tokyo' AS z, pow(n, 3) AS p, log2(x * 4)::REAL AS g, second(i) AS c,
		list_slice(l, -2, -1) AS s, flatten([l, NULL, l]) AS f FROM t`
	s.exec("CREATE MATERIALIZED VIEW v AS " + sql)
	if got, want := fmt.Sprint(s.exec("SELECT * FROM v ORDER BY id").rows), fmt.Sprint(s.exec(sql+" ORDER BY id").rows); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSeriesDescendsByMonthsAndDays(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, z TIMESTAMPTZ)")
	s.exec("INSERT INTO t VALUES (1, '2024-03-31')")
	s.exec("CREATE MATERIALIZED VIEW v AS SELECT id, g FROM t, generate_series(z, TIMESTAMPTZ '2024-01-01', INTERVAL '-1 month -1 day') s(g)")
	s.expectRows("SELECT day(g) FROM v ORDER BY g DESC", "[[31] [28] [27]]")
}

// TestZoneHistories compares the past rules of the time zones in a view with those of DuckDB.
func TestZoneHistories(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	table, err := os.ReadFile("../../internal/sql/calendar/zones.txt")
	s.must(err)
	s.exec("CREATE TABLE zones (name TEXT PRIMARY KEY)")
	_, err = s.run(`INSERT INTO zones SELECT name FROM (SELECT unnest(string_split(line, ' ')[3:]) AS name
		FROM unnest(string_split($1, chr(10))) u(line)) WHERE name NOT LIKE 'SystemV/%'`, datum.TextOf(string(table)))
	s.must(err)
	s.exec(`CREATE MATERIALIZED VIEW v AS SELECT name, t, (t::TEXT || ' ' || name)::TIMESTAMPTZ AS cast_time, t AT TIME ZONE 'PST' AS pacific
		FROM zones, generate_series(TIMESTAMP '1970-02-01', TIMESTAMP '2030-01-01', INTERVAL '29 months') g(t)`)
	s.expectRows(`SELECT count(*) = 25 * (SELECT count(*) FROM zones),
		list(DISTINCT name) FILTER (cast_time <> timezone(name, t) OR pacific <> timezone('PST', t)) FROM v`, "[[true NULL]]")
}
