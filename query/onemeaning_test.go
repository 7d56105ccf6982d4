package query

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
)

// meaningAtoms are conditions without AND and OR over the table of TestOneMeaning.
func meaningAtoms() []string {
	return []string{
		"r = 0.1::REAL", "r = 0.1", "d = 0.1", "r::DOUBLE = 0.1", "ts::TIMESTAMP(0) = '2024-05-01 10:00:01'", "ts = '2024-05-01 10:00:00.789'",
		"ts::DATE = DATE '2024-05-01'", "tz::TIMESTAMPTZ(0) = '2024-05-01 10:00:01+00'", "tz > '2024-05-01 12:00:00+02'", "id BETWEEN 1.5 AND 4", "id BETWEEN 2 AND 4.0::DOUBLE",
		"g BETWEEN '1' AND 2", "n BETWEEN 1.5 AND 3.5", "n NOT BETWEEN 2 AND 3", "j->>'vip' IS NULL", "j->>'vip' = 'yes'", "j->'vip' IS NOT NULL", "j->'a'->>'b' = '1'", "NOT j->>'vip' = 'yes'",
		"j::JSONB->>'vip' = 'yes'", "(j->>'n')::INTEGER > 1", "btrim(s, 'a') = 'b'", "btrim(s) = s", "s || 'x' = 'abax'", "s LIKE 'a%'", "s IN ('aba', 'b', NULL)", "s IS DISTINCT FROM 'b'",
		"lower(s) = 'aba'", "n + 1 * 2 = 4", "n % 2 = 1", "-n < -1", "n / 2 = 1", "n // 2 = 1", "n = 1 IS NOT TRUE", "s IS NULL", "coalesce(n, 0) = 0", "m = 1.50", "m * 2 > 2.99",
		"n IN (1, 2.0, 3.5)", "id % 2 = 0", "date_part('hour', ts) = 10", "length(s) > 1", "s < 'b'", "NOT n > 1", "(s = 'b') = (n = 2)", "j->'n' = '2'", "CASE WHEN n > 1 THEN s ELSE 'x' END = 'b'",
	}
}

// dateAtoms are conditions that compare dates with texts, which are no literals.
func dateAtoms(texts ...string) []string {
	var out []string
	for date, kind := range map[string]string{"ts": "TIMESTAMP", "ts::DATE": "DATE", "tz": "TIMESTAMPTZ"} {
		for _, text := range texts {
			for _, op := range []string{"=", "<>", "IS DISTINCT FROM", "IS NOT DISTINCT FROM"} {
				out = append(out, date+" "+op+" "+text)
			}
			out = append(out, date+" >= "+text+"::"+kind)
		}
	}
	slices.Sort(out)
	return out
}

// TestOneMeaning asks for the rows that fulfil a condition in every way that there is: by key, by
// index, by DuckDB over rows that are flushed and those that are not, in UPDATE, DELETE and MERGE,
// in views and in CREATE TABLE AS, and as live queries and CHECK evaluate it. What binds more
// tightly is as in PostgreSQL.
func TestOneMeaning(t *testing.T) {
	suite.Exhaustive(t)
	rng := seed.Rand(t)
	m := newMeaning(t)
	dates := dateAtoms("w", "(SELECT w)", "(SELECT max(v) FROM (VALUES ('2024-05-01'), ('2024-04-30')) z(v))", "coalesce(w, '2024-05-01')", "(w || '')", "CASE WHEN id < 3 THEN w END")
	atoms := append(meaningAtoms(), dates...)
	conditions := append(meaningAtoms(), dates[rng.IntN(len(dates))])
	for range seed.Count(t, 40) {
		pick := func() string { return atoms[rng.IntN(len(atoms))] }
		conditions = append(conditions, pick()+" AND "+pick(), pick()+" OR "+pick()+" AND "+pick(), "NOT "+strings.TrimPrefix(pick(), "NOT ")+" OR "+pick())
	}
	for _, c := range conditions {
		m.compare(c)
	}
}

// TestOneRefusal compares dates with texts such as '1/5/24' in all of these ways. Each refuses.
func TestOneRefusal(t *testing.T) {
	suite.Long(t)
	rng := seed.Rand(t)
	m := newMeaning(t)
	m.exec("INSERT INTO d SELECT * FROM t")
	all := dateAtoms("u", "(SELECT u)", "(SELECT max(v) FROM (VALUES ('1/5/24')) z(v))", "(u || '')")
	for range seed.Count(t, 8) {
		c := all[rng.IntN(len(all))]
		ways := m.ways(c, c)
		ways["scan"] = "SELECT id, cume_dist() OVER () FROM t WHERE " + c
		for way, sql := range ways {
			if got, err := m.ids(sql); !problem.Is(err, problem.InvalidValue) || !strings.Contains(err.Error(), "four digits") {
				t.Errorf("%s: %s finds %v %v", c, way, got, err)
			}
			m.exec("DROP VIEW IF EXISTS v; DROP TABLE IF EXISTS x")
		}
		if got, err := m.evaluated(c); !problem.Is(err, problem.InvalidValue) && !m.isRefusal(err) {
			t.Errorf("%s: a live query finds %v %v", c, got, err)
		}
	}
}

// TestTextsOfRows writes and casts texts of rows that are dates, or were meant to be.
func TestTextsOfRows(t *testing.T) {
	m := newMeaning(t)
	m.exec("CREATE TABLE c (id INTEGER PRIMARY KEY, ts TIMESTAMP, text TEXT, CHECK (ts >= text::DATE))")
	for _, sql := range []string{
		"UPDATE t SET ts = COL WHERE id = 1", "UPDATE t SET ts = COL || '' WHERE n < 3", "UPDATE t SET tz = COL::DATE WHERE id = 1", "UPDATE t SET ts = (SELECT COL) WHERE id = 1",
		"DELETE FROM t WHERE id = 1 AND ts <> COL", "DELETE FROM t WHERE id = 1 AND ts::DATE IS DISTINCT FROM COL", "MERGE INTO t USING (SELECT 1 AS k) q ON id = k WHEN MATCHED THEN UPDATE SET ts = COL",
		"INSERT INTO t (id, COL) SELECT id, COL FROM t WHERE id = 1 ON CONFLICT (id) DO UPDATE SET ts = excluded.COL",
		"INSERT INTO t (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET ts = t.COL", "INSERT INTO t (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET mark = 1 WHERE t.ts > t.COL::TIMESTAMP",
		"INSERT INTO c SELECT id, ts, COL FROM t WHERE id = 1", "INSERT INTO t (id, ts) SELECT id + 10, COL FROM t WHERE id = 1",
		"SELECT COL::TIMESTAMP(0) FROM t", "SELECT CAST(COL AS TIMESTAMP(3)), cume_dist() OVER () FROM t", "SELECT COL::TIMESTAMPTZ(3) FROM t WHERE id = 1",
	} {
		if _, err := m.run(strings.ReplaceAll(sql, "COL", "u")); !problem.Is(err, problem.InvalidValue) || !strings.Contains(err.Error(), "four digits") {
			t.Errorf("%s with '1/5/24': %v", sql, err)
		}
		if _, err := m.run(strings.ReplaceAll(sql, "COL", "w")); err != nil {
			t.Errorf("%s with '2024-05-01': %v", sql, err)
		}
	}
	if got, err := m.ids("SELECT min(ts)::VARCHAR FROM t"); err != nil || got[0] != "1999-12-31 00:00:00" {
		t.Errorf("the first is %s, %v", got, err)
	}
}

// meaning is a table whose rows are partly flushed, and a copy d to change.
type meaning struct {
	*stack
	mark int
}

const meaningColumns = "id INTEGER PRIMARY KEY, g INTEGER, n INTEGER, r REAL, d DOUBLE, m DECIMAL(6,2), s TEXT, ts TIMESTAMP, tz TIMESTAMPTZ, j JSON, mark INTEGER, w TEXT, u TEXT"

func newMeaning(t *testing.T) *meaning {
	m := &meaning{stack: openStack(t)}
	m.exec("CREATE TABLE t (" + meaningColumns + "); CREATE INDEX t_g ON t (g); CREATE TABLE d (" + meaningColumns + ")")
	m.exec(`INSERT INTO t VALUES
		(1, 1, 1, 0.1, 0.1, 1.5, 'aba', '2024-05-01 10:00:00.789', '2024-05-01 10:00:00.789+00', '{"vip": "yes", "n": 2, "a": {"b": 1}}', 0, '2024-05-01', '1/5/24'),
		(2, 1, 2, 0.2, 0.2, 2.25, 'b', '2024-05-01 10:00:01', '2024-05-01 10:00:01+00', '{"vip": "no"}', 0, '2024-05-01 10:00:01', '1/5/24'),
		(3, 2, 3, 0.1, 0.3, -1, 'a', '2024-05-02', '2024-05-02 00:00:00+02', NULL, 0, '2024/5/2', '1/5/24')`)
	m.flushTable(m.withFlusher(), "t")
	m.exec(`INSERT INTO t VALUES (4, 2, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL), (5, 3, 0, 1e10, 1e10, 0, '', '1999-12-31 23:59:59.5', '1999-12-31 23:59:59.5+00', '{"vip": null}', 0, '1999-12-31', '31-12-99'),
		(6, 3, -5, -0.1, 0.1, 1.5, 'Aba', '2024-05-01 09:59:59.999999', '2024-05-01 10:00:00+00', '{"n": "1"}', 0, '2024-05-01 10:00', '1/5/24')`)
	return m
}

// compare finds the rows in every way and compares them with what DuckDB finds.
func (m *meaning) compare(c string) {
	m.Helper()
	m.mark++
	narrow := c // as one operand of AND
	if strings.Contains(c, " OR ") {
		narrow = "(" + c + ")"
	}
	want, err := m.ids("SELECT id, cume_dist() OVER () FROM t WHERE " + c)
	if err != nil {
		m.Errorf("%s: %v", c, err)
		return
	}
	m.exec("DELETE FROM d; INSERT INTO d SELECT * FROM t")
	for way, sql := range m.ways(c, narrow) {
		if got, err := m.ids(sql); err != nil || !slices.Equal(got, want) {
			m.Errorf("%s: %s finds %v %v, a scan %v", c, way, got, err, want)
		}
	}
	if got, err := m.ids("DELETE FROM d WHERE id IN (SELECT id FROM t) AND " + narrow + " RETURNING id"); err != nil || !slices.Equal(got, want) {
		m.Errorf("%s: DELETE with a subquery finds %v %v, a scan %v", c, got, err, want)
	}
	if got, err := m.evaluated(c); err != nil && !m.isRefusal(err) || err == nil && !slices.Equal(got, want) {
		m.Errorf("%s: a live query finds %v %v, a scan %v", c, got, err, want)
	}
	m.check(c)
}

// ways returns statements that give the ids of the rows that fulfil a condition. narrow is the same
// condition as one operand of AND.
func (m *meaning) ways(c, narrow string) map[string]string {
	return map[string]string{
		"key":           "SELECT id FROM t WHERE id IN (1, 2, 3, 4, 5, 6) AND " + narrow,
		"index":         "SELECT id FROM t WHERE g IN (1, 2, 3) AND " + narrow,
		"view":          "CREATE VIEW v AS SELECT id FROM t WHERE " + c + "; SELECT id FROM v; DROP VIEW v",
		"CREATE TABLE":  "CREATE TABLE x WITH (type = 'stream') AS SELECT id FROM t WHERE " + c + "; SELECT id FROM x; DROP TABLE x",
		"UPDATE":        fmt.Sprintf("UPDATE t SET mark = %d WHERE %s RETURNING id", m.mark, c),
		"UPDATE by key": fmt.Sprintf("UPDATE t SET mark = %d WHERE id IN (1, 2, 3, 4, 5, 6) AND %s RETURNING id", m.mark, narrow),
		"MERGE":         fmt.Sprintf("MERGE INTO t USING (SELECT id AS k FROM t) q ON id = k WHEN MATCHED AND %s THEN UPDATE SET mark = -%d; SELECT id FROM t WHERE mark = -%d", c, m.mark, m.mark),
		"DELETE":        "DELETE FROM d WHERE " + c + " RETURNING id; INSERT OR REPLACE INTO d SELECT * FROM t",
	}
}

// ids runs statements and returns the sorted first column of all rows that they give.
func (m *meaning) ids(sql string) ([]string, error) {
	results, err := m.run(sql)
	out := []string{}
	for _, r := range results {
		for _, row := range r.rows {
			out = append(out, row[0])
		}
	}
	slices.Sort(out)
	return out, err
}

// evaluated finds the rows as a live query does.
func (m *meaning) evaluated(c string) ([]string, error) {
	n, err := parse.Expr(c)
	if err != nil {
		return nil, err
	}
	t, err := m.Materializer.Catalog().Table("default", "t")
	m.must(err)
	filter, err := expr.CompileFilter(n, t.Schema().Fields())
	if err != nil {
		return nil, err
	}
	v, err := m.Materializer.View()
	m.must(err)
	defer v.Close()
	out := []string{}
	for row, err := range access.To(predicate.Of(t, nil, ""), nil).Rows(v, false) {
		m.must(err)
		if ok, err := filter.Match(&row.Row); err != nil {
			return nil, err
		} else if ok {
			out = append(out, row.Row.Column(0).String())
		}
	}
	slices.Sort(out)
	return out, nil
}

// isRefusal reports that the evaluator does not have something, and says so.
func (m *meaning) isRefusal(err error) bool {
	return problem.Is(err, problem.Unsupported) || problem.Is(err, problem.UnknownFunction)
}

// check compares which rows a CHECK refuses with those for which the condition is false.
func (m *meaning) check(c string) {
	if _, err := m.run("CREATE TABLE c (" + meaningColumns + ", CHECK (" + c + "))"); err != nil {
		if !m.isRefusal(err) {
			m.Errorf("CHECK (%s): %v", c, err)
		}
		return
	}
	defer m.exec("DROP TABLE c")
	want, err := m.ids("SELECT id, cume_dist() OVER () FROM t WHERE (" + c + ") IS FALSE")
	m.must(err)
	got := []string{}
	for id := range 6 {
		_, err := m.run(fmt.Sprintf("INSERT INTO c SELECT * FROM t WHERE id = %d", id+1))
		switch {
		case problem.Is(err, problem.CheckViolation):
			got = append(got, strconv.Itoa(id+1))
		case err != nil:
			m.Errorf("CHECK (%s): %v", c, err)
		}
	}
	if !slices.Equal(got, want) {
		m.Errorf("CHECK (%s) refuses %v, it is false for %v", c, got, want)
	}
}
