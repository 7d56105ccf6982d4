package query

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

var orderedAggregates = []string{
	`SELECT k, list(v ORDER BY s DESC NULLS FIRST, id) AS l, array_agg(DISTINCT s ORDER BY s DESC) AS d, count(*) AS n,
		list(s ORDER BY id) FILTER (WHERE v > 2) AS f, string_agg(s, '; ' ORDER BY v, id) FILTER (WHERE id > 4) AS t,
		string_agg(DISTINCT v ORDER BY v) AS u, len(list(DISTINCT [v, k])) AS m FROM a GROUP BY k`,
	`SELECT s, jsonb_agg(v ORDER BY id) AS j, jsonb_object_agg('k' || id % 3, s ORDER BY id) AS o,
		first(v ORDER BY k, id) AS f, last(v ORDER BY k, id) FILTER (WHERE id > 3) AS l, any_value(v ORDER BY k DESC, id) AS y,
		round(stddev(v), 9) AS d, round(var_pop(v * 0.1), 9) AS p FROM b GROUP BY s`,
	`SELECT id, json_group_array(s) AS j, json_group_object(id, [v, k]) AS o,
		json_group_array(to_jsonb([v, k])) AS b FROM a GROUP BY id`,
	`SELECT a.id, x.l FROM a JOIN (SELECT k, list(id ORDER BY id) AS l FROM b GROUP BY k) x USING (k)`,
}

var windowQueries = []string{
	`SELECT id, percent_rank() OVER w AS p, cume_dist() OVER w AS c, nth_value(v, 3) OVER w AS x, nth_value(v, 2) OVER (w RANGE 1 PRECEDING) AS y
		FROM a WINDOW w AS (PARTITION BY s ORDER BY v) QUALIFY rank() OVER w <= 4`,
	`SELECT id, ntile(3) OVER (PARTITION BY k ORDER BY id) AS a, ntile(7) OVER (ORDER BY v, id) AS b, cume_dist() OVER () AS c FROM b`,
	`SELECT id, lag(v) OVER w AS a, lead(s, 2, 'none') OVER w AS b, lag(v, -1, k) OVER w AS c, lag(s, 0) OVER w AS d,
		row_number() OVER w AS rank, rank() OVER (ORDER BY v DESC) AS f, dense_rank() OVER (PARTITION BY s ORDER BY v, k) AS g
		FROM a WINDOW w AS (PARTITION BY k % 2 ORDER BY v NULLS FIRST, id) QUALIFY f <> 2`,
	`SELECT id, rank() OVER w AS r, sum(v) OVER (w RANGE 1 PRECEDING) AS t FROM a WINDOW w AS (ORDER BY k)`,
	`SELECT id, rank() OVER (PARTITION BY id % 2 ORDER BY v) AS r FROM a QUALIFY r <= 4`,
	`SELECT id, rank() OVER (PARTITION BY id > 20 ORDER BY v) AS r FROM a ORDER BY r, id LIMIT 4 OFFSET 2`,
	`SELECT id, rank() OVER w AS r FROM a WINDOW w AS (ORDER BY v DESC) ORDER BY v DESC, id DESC LIMIT 3`,
	`SELECT id FROM a QUALIFY row_number() OVER (ORDER BY v, id) IN (3, 1)`,
	`SELECT id, min(v) OVER (PARTITION BY s) AS m FROM a QUALIFY m = v AND id > 3`,
	`SELECT id, count(*) OVER () AS n FROM a QUALIFY v = max(v) OVER ()`,
	`SELECT id FROM b QUALIFY dense_rank() OVER (ORDER BY v DESC) = 2`,
	`SELECT id, row_number() OVER w AS n, min(v) OVER (w ROWS 1 PRECEDING) AS m FROM b WINDOW w AS (ORDER BY k, id) QUALIFY n < 6`,
	`SELECT id, sum(n) OVER (ORDER BY n) AS t FROM (SELECT id, row_number() OVER (ORDER BY s, id) AS n FROM a)`,
	`SELECT b.id, x.id AS other, lag(x.id) OVER (ORDER BY b.id) AS l FROM b JOIN (SELECT id, row_number() OVER (ORDER BY v, id) AS n FROM a) x ON x.n = b.v`,
	`SELECT id FROM a ORDER BY v, id LIMIT 5000 OFFSET 3`,
	`SELECT k, sum(sum(v)) OVER (ORDER BY k) AS t, arg_max(min(s), k) OVER (ORDER BY k DESC ROWS 2 PRECEDING) AS m FROM a GROUP BY k`,
	`SELECT s, min(id) AS opens, count(*) AS n FROM (
		SELECT *, count(*) FILTER (WHERE gap) OVER (PARTITION BY s ORDER BY id) AS visit FROM (
			SELECT id, s, id - lag(id) OVER (PARTITION BY s ORDER BY id) > 3 AS gap FROM a)) GROUP BY s, visit`,
	`SELECT count(*) AS n FROM (SELECT id, lead(id) OVER (ORDER BY k) AS next FROM a) x
		JOIN (SELECT id, lag(id) OVER (ORDER BY k) AS previous FROM a) y ON x.next = y.id AND y.previous = x.id GROUP BY x.id >= 0`,
}

var asOfQueries = []string{
	`SELECT id FROM (SELECT k, avg(v) AS m FROM b GROUP BY k) x JOIN a ON a.k = x.k AND m <= v`,
	`SELECT id FROM a WHERE v >= (SELECT avg(v) FROM a x WHERE x.s = a.s)`,
	`SELECT id, s FROM a WHERE v < (SELECT max(v) - 1 FROM b WHERE b.k = a.k)`,
	`SELECT a.id, b.id AS other, b.s FROM a ASOF JOIN b ON a.k = b.k AND a.v * 4 >= b.id`,
	`SELECT a.id, b.v FROM a ASOF LEFT JOIN b ON b.v < a.v AND a.s = b.s WHERE a.id > 2`,
	`SELECT x.id, y.id AS next FROM a x ASOF LEFT JOIN a y ON x.id < y.id`,
	`SELECT id, b.v FROM a ASOF JOIN b USING (s, id)`,
	`SELECT a.id, x.* FROM a LEFT JOIN LATERAL (SELECT coalesce(b.k, a.k, 9) AS k, b.id AS other FROM b
		WHERE b.s = a.s AND b.v <= a.v AND b.id > 1 ORDER BY b.v DESC, b.k NULLS FIRST, b.id DESC LIMIT 1) x ON true`,
	`SELECT a.id, x.v FROM a JOIN LATERAL (SELECT v FROM b WHERE v + 1 >= a.k ORDER BY v + 1 LIMIT 1) x ON x.v <> a.v`,
	`SELECT id, (SELECT s FROM b WHERE b.k = a.k AND b.id < a.id ORDER BY b.id DESC LIMIT 1) AS s FROM a`,
}

// framedQueries returns a query for each kind of frame.
func framedQueries() (all []string) {
	add := func(functions, window string) {
		all = append(all, `SELECT id, count(*) OVER w AS n, sum(v) OVER w AS t, avg(v * 0.5::DOUBLE) OVER w AS m, min(s) OVER w AS low,
			max(v) FILTER (WHERE id > 3) OVER w AS high`+functions+" FROM a WINDOW w AS ("+window+")")
	}
	for _, rows := range []string{
		"UNBOUNDED PRECEDING AND CURRENT ROW", "2 PRECEDING AND CURRENT ROW", "3 PRECEDING AND 2 PRECEDING", "1 PRECEDING AND 2 FOLLOWING",
		"1 FOLLOWING AND 3 FOLLOWING", "1 PRECEDING AND UNBOUNDED FOLLOWING", "UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING",
	} {
		add(", first_value(v) OVER w AS f, last_value(s) OVER w AS l, nth_value(v, 2) OVER w AS x"+
			", first_value(v IGNORE NULLS) OVER w AS y, last_value(s IGNORE NULLS) OVER w AS z", "PARTITION BY k > 3 ORDER BY s DESC, id ROWS BETWEEN "+rows)
	}
	for _, window := range []string{
		"", "PARTITION BY k", "ORDER BY k", "ORDER BY k, s RANGE CURRENT ROW", "ORDER BY k RANGE BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING",
		"ORDER BY k DESC NULLS FIRST RANGE 2 PRECEDING", "ORDER BY DATE '2030-01-01' + id RANGE INTERVAL '5 days' PRECEDING",
		"ORDER BY DATE '2030-01-01' + k::INT RANGE BETWEEN INTERVAL '3 days' PRECEDING AND INTERVAL '1 day' PRECEDING",
		"PARTITION BY id % 2 ORDER BY k DESC RANGE BETWEEN 1 PRECEDING AND 2 FOLLOWING",
	} {
		add("", window)
	}
	return all
}

// scatter changes rows of a and b throughout their partitions.
func (f *viewFuzzer) scatter(count int) {
	number := func() string { return f.pick("NULL", "0", "1", "2", "3", "4", "5") }
	script := "BEGIN;"
	for _, table := range []string{"a", "b"} {
		var rows []string
		for _, id := range f.Perm(24)[:count] {
			rows = append(rows, fmt.Sprintf("(%d, %s, %s, %s)", id, number(), number(), f.pick("NULL", "''", `'a"'`, "'b'")))
		}
		script += fmt.Sprintf("DELETE FROM %s WHERE id %% 11 = %d; INSERT OR REPLACE INTO %[1]s VALUES %[3]s;", table, f.IntN(16), strings.Join(rows, ", "))
	}
	f.exec(script + "COMMIT")
}

// TestViewsOfOrderedRows compares views with their queries after random writes and a crash.
func TestViewsOfOrderedRows(t *testing.T) {
	for name, queries := range map[string][]string{"aggregates": orderedAggregates, "windows": windowQueries, "frames": framedQueries(), "asof": asOfQueries} {
		t.Run(name, func(t *testing.T) {
			f := newViewFuzzer(openOn(t, 1, vfs.NewCrashableMem()), seed.Rand(t))
			f.scatter(16)
			for _, q := range queries {
				f.define(q, 0)
			}
			for i := range seed.Count(t, 8) {
				f.scatter(1 + i%3*3)
				if i == 2 {
					f.crash(1)
				}
				f.compare()
				f.checkStateCount()
			}
			if got := f.verifyAll(); strings.Count(got, ", recomputed") != len(queries) {
				t.Errorf("not all views were recomputed:\n%s", got)
			}
			f.exec("DELETE FROM a; DELETE FROM b")
			f.compare()
			f.checkNoState()
		})
	}
}

func TestRanksAcrossUsersNeedRowSecurity(t *testing.T) {
	s := openStack(t)
	s.exec(`CREATE TABLE notes (id INT PRIMARY KEY, n INT) WITH (type = 'user');
		CREATE TABLE people (name TEXT PRIMARY KEY, age INT); INSERT INTO people VALUES ('ann', 5)`)
	ann := s.dialog("ann")
	ann("INSERT INTO notes VALUES (1, 5)")
	for q, visible := range map[string]int{
		"_user, row_number() OVER (ORDER BY n) AS r FROM notes":                          0,
		"_user, row_number() OVER (ORDER BY n) AS r FROM notes QUALIFY r <= 3":           0,
		"_user, rank() OVER (PARTITION BY id ORDER BY n) AS r FROM notes QUALIFY r <= 3": 0,
		"_user, sum(n) AS t FROM notes GROUP BY 1 ORDER BY t LIMIT 3":                    0,
		"DISTINCT ON (n) _user, id FROM notes":                                           0,
		"_user, id FROM people ASOF JOIN notes ON n <= age":                              0,
		"DISTINCT ON (name) _user, id FROM notes LEFT JOIN people ON name = _user":       0,

		"_user, row_number() OVER (PARTITION BY _user) AS r FROM notes":                1,
		"_user, row_number() OVER (PARTITION BY _user) AS r FROM notes QUALIFY r <= 3": 1,
		"DISTINCT ON (name) _user, id FROM notes JOIN people ON name = _user":          1,
		"_user, id FROM notes WHERE _user = 'ann' ORDER BY n LIMIT 3":                  1,
		"_user, age FROM notes, (SELECT age FROM people ORDER BY age LIMIT 1)":         1,
		"_user, id FROM people ASOF JOIN notes ON _user = name AND n <= age":           1,
		"_user, age FROM notes ASOF JOIN people ON n <= age":                           1,
	} {
		s.exec("CREATE MATERIALIZED VIEW v AS SELECT " + q)
		if got := ann("SELECT count(*) FROM v"); got != fmt.Sprintln(visible) {
			t.Errorf("%s: ann counts %s", q, got)
		}
		s.exec("DROP MATERIALIZED VIEW v")
	}
}

func TestViewPlansAvoidNeedlessState(t *testing.T) {
	s := openStack(t)
	s.exec(`CREATE TABLE f (id INT PRIMARY KEY, d INT); CREATE INDEX ON f (d); CREATE TABLE d (id INT PRIMARY KEY, parent INT);
		INSERT INTO f SELECT range, range % 3 FROM range(200); INSERT INTO d SELECT range, 0 FROM range(3);
		CREATE MATERIALIZED VIEW chain AS SELECT p.parent, count(*) AS n FROM f JOIN d ON d.id = f.d JOIN d p ON p.id = d.parent GROUP BY 1;
		CREATE MATERIALIZED VIEW board AS SELECT id, rank() OVER (ORDER BY id) AS r FROM f ORDER BY r LIMIT 5;
		CREATE MATERIALIZED VIEW bound AS SELECT id, rank() OVER (ORDER BY id) AS r FROM f QUALIFY r <= 5 ORDER BY r LIMIT 5`)
	s.expectRows("SELECT name FROM system.materialized_views WHERE state_entries < 10", "chain\n")
	s.expectRows("SELECT count(DISTINCT state_entries) FROM system.materialized_views WHERE name <> 'chain'", "1\n")
	if plan := s.exec("EXPLAIN CREATE MATERIALIZED VIEW high AS SELECT id FROM f WHERE id > (SELECT avg(id) FROM f)").lines(); !strings.Contains(plan, "asof join") {
		t.Errorf("a new average reads all rows:\n%s", plan)
	}
}

// TestNewMaximumChangesFewRows requires the operators that spare a view from revising all rows.
func TestNewMaximumChangesFewRows(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE m (id INT PRIMARY KEY, n INT)")
	for query, want := range map[string]string{
		"SELECT id, rank() OVER (ORDER BY n DESC) AS r FROM m ORDER BY n DESC, id LIMIT 7": `"func":"rank","limit":7`,
		"SELECT id FROM m QUALIFY row_number() OVER (ORDER BY n DESC) IN (1, 3)":           `"limit":3`,
		"SELECT id FROM (SELECT id, n, max(n) OVER () AS top FROM m) WHERE n = top":        `"func":"rank","limit":1`,
		"WITH s AS (SELECT avg(n) AS mean FROM m) SELECT id FROM m, s WHERE n > mean":      `"only":`,
	} {
		s.exec("CREATE MATERIALIZED VIEW v AS " + query)
		if plan := string(s.state.Catalog().DerivedTables()[0].Derived.Active.Plan); !strings.Contains(plan, want) {
			t.Errorf("the plan of %s lacks %s: %s", query, want, plan)
		}
		s.exec("DROP MATERIALIZED VIEW v")
	}
}

func TestMalformedLocalFrameIsRefused(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE m (ts TIMESTAMPTZ PRIMARY KEY)")
	for _, args := range []string{"'UTC'", "'UTC', ts"} {
		distance := "CASE WHEN isfinite(ts) THEN pg_time_diff(ts, pg_add_interval_in_zone(" + args + ")) END"
		s.expectRefusal("CREATE MATERIALIZED VIEW v AS SELECT count(*) OVER (ORDER BY ts RANGE ("+distance+") PRECEDING) AS n FROM m",
			"pg_add_interval_in_zone")
	}
}

func TestViewsFilterFirst(t *testing.T) {
	s := openStack(t)
	f := newViewFuzzer(s, seed.Rand(t))
	s.exec("INSERT INTO a SELECT range, range // 2, range, CASE WHEN range < 2 THEN '5' ELSE 'x' END FROM range(60)")
	for _, q := range []string{
		"SELECT id, n FROM (SELECT *, s::INT AS n FROM a) WHERE k = 0",
		"SELECT id, n FROM a, unnest([s::INT, v]) u(n) WHERE k = 0 AND n > 0",
		"SELECT * FROM (SELECT k, v, count(*) AS n FROM a GROUP BY k, v) WHERE n > 0 AND k = 7",
		"SELECT * FROM (SELECT id, k, lag(v) OVER (PARTITION BY k ORDER BY id) AS l FROM a) WHERE k = 7 AND id > 14",
	} {
		f.define(q, 0)
	}
	f.compare()
	s.expectRows("SELECT name FROM system.materialized_views WHERE errors > 0 OR state_entries > 9", "")
}
