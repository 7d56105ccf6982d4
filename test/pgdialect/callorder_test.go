package pgdialect

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/test/process"
)

// PostgreSQL may call a function before it applies the conditions on other tables, so these statements
// cannot be compared with it. Each has one matching row, whichever executor finds it.
func TestCallsWaitForJoins(t *testing.T) {
	statements := []string{
		"SELECT count(*) FROM t JOIN o ON o.t = t.id WHERE kind = 'due' AND send(t.id)",
		"SELECT count(*) FROM t JOIN o ON o.t = t.id AND send(t.id) WHERE kind = 'due'",
		"SELECT count(*) FROM t, o WHERE send(t.id) AND only7(t.id) AND o.t = t.id AND kind = 'due'",
		"SELECT count(*) FROM t JOIN (SELECT * FROM o WHERE kind = 'due') o USING (id) WHERE send(t.id)",
		"SELECT count(*) FROM t JOIN o ON only7(t.id) AND o.t = t.id AND o.id IN (SELECT id FROM o WHERE kind = 'due') WHERE send(t.id)",
		"SELECT count(*) FROM t LEFT JOIN o ON o.t = t.id AND kind = 'other' WHERE o.id IS NULL AND send(t.id)",
		"SELECT t.id FROM t JOIN o ON o.t = t.id WHERE kind = 'due' AND send(t.id) FOR UPDATE OF t",
		"SELECT count(*) FROM t WHERE send(id) AND id IN (SELECT t FROM o WHERE kind = 'due')",
		"SELECT count(*) FROM t WHERE send(id) AND NOT EXISTS (SELECT FROM o WHERE o.t = t.id AND kind = 'other')",
		"SELECT count(*) FROM t JOIN o ON o.t = t.id WHERE kind = 'due' AND (SELECT send(t.id))",
		"SELECT count(*) FROM t WHERE id IN (SELECT t FROM o WHERE kind = 'due') AND send(id) IN (SELECT true)",
		"UPDATE t SET done = true FROM o WHERE o.t = t.id AND kind = 'due' AND send(t.id)",
		"UPDATE t SET done = true WHERE id IN (SELECT id FROM o WHERE kind = 'due' LIMIT 1 FOR UPDATE SKIP LOCKED) AND send(id)",
		"DELETE FROM t USING o JOIN o p ON p.id = o.id AND NOT send(o.id) WHERE o.t = t.id AND p.kind = 'due'",
		"MERGE INTO t USING o ON o.t = t.id AND o.kind = 'due' AND send(t.id) WHEN MATCHED THEN UPDATE SET done = false",
		"MERGE INTO t USING o ON o.t = t.id WHEN MATCHED AND o.kind = 'due' AND send(t.id) THEN UPDATE SET done = false",
	}
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE TABLE sent (id int);
		CREATE FUNCTION send(n int) RETURNS bool LANGUAGE plpgsql AS 'BEGIN INSERT INTO sent VALUES (n); RETURN true; END';
		CREATE FUNCTION only7(n int) RETURNS bool STABLE LANGUAGE plpgsql AS 'BEGIN ASSERT n = 7; RETURN true; END'`, "[]")
	for _, rows := range []int{20, 12_000} {
		expect(t, c, "DROP TABLE IF EXISTS t, o", "[]")
		expect(t, c, fmt.Sprintf(`CREATE TABLE t (id int PRIMARY KEY, done bool); CREATE TABLE o (id int PRIMARY KEY, t int, kind text);
			INSERT INTO t SELECT generate_series(1, %d);
			INSERT INTO o SELECT id, id, CASE id WHEN 7 THEN 'due' ELSE 'other' END FROM t`, rows), "[]")
		for _, sql := range statements {
			t.Run(fmt.Sprint(rows, " rows: ", sql), func(t *testing.T) {
				must(t, c.Exec(t.Context(), sql).Close())
				expect(t, c, "WITH d AS (DELETE FROM sent RETURNING id) SELECT count(*), min(id) FROM d", "[[1 7]]")
			})
		}
	}
}

func TestEffectsWaitInKalamsDialect(t *testing.T) {
	server := startProcess(t)
	c, client := connect(t, urlOf(server)), process.Client{URL: server.URL}
	expect(t, c, `CREATE TABLE sent (id int); CREATE TABLE t (id int PRIMARY KEY, tags text[], "end" int);
		INSERT INTO t SELECT i, ARRAY[CASE i WHEN 7 THEN 'due' END], i FROM generate_series(1, 2100) i;
		CREATE FUNCTION send(n int) RETURNS bool LANGUAGE plpgsql AS 'BEGIN INSERT INTO sent VALUES (n); RETURN true; END'`, "[]")
	for _, sql := range []string{
		"SELECT id FROM t WHERE 'due' = ANY (tags) AND send(id)",
		"SELECT id FROM t WHERE(send(id) AND id % 5000 BETWEEN 7 AND 7)ORDER BY id",
		"SELECT id FROM t WHERE send(id) AND CASE WHEN id > 6 AND id < 8 OR id < 0 THEN true END AND t.end > 0",
		"SELECT id FROM t WHERE send(id) AND (abs(id) = 7 OR id < 0) AND random() < 2",
		"SELECT id FROM t WHERE send(id) AND id IN (SELECT id FROM t WHERE id > 6 AND id < 8) UNION ALL SELECT 1",
		"SELECT count(*) FROM t JOIN t u USING (id) WHERE 'due' = ANY (u.tags) AND send(t.id) GROUP BY u.id",
		"SELECT id FROM t GROUP BY id HAVING send(id) AND sum(id) = 7",
		"SELECT * FROM (SELECT id FROM t WHERE send(id) AND abs(id) = 7) q",
		"UPDATE t SET tags = tags WHERE send(id) AND id % 5000 = 7 RETURNING id",
		"DELETE FROM t WHERE 'due' = ANY (tags) AND NOT send(id)",
		"INSERT INTO t SELECT * FROM t WHERE 'due' = ANY (tags) AND send(id) ON CONFLICT DO NOTHING",
	} {
		t.Run(sql, func(t *testing.T) {
			_, err := client.SQL(t.Context(), sql)
			must(t, err)
			expect(t, c, "WITH d AS (DELETE FROM sent RETURNING id) SELECT count(*), min(id) FROM d", "[[1 7]]")
		})
	}
}

// The guard of a call must not hide the conditions that select a key.
func TestGuardedConditionsUseKeys(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE TABLE t (id int PRIMARY KEY, s text); CREATE INDEX ON t ((s::int));
		INSERT INTO t SELECT i, i::text FROM generate_series(1, 12000) i;
		CREATE FUNCTION ok(n int) RETURNS bool STABLE LANGUAGE plpgsql AS 'BEGIN RETURN true; END'`, "[]")
	for _, condition := range []string{
		"id = 7 AND ok(id)",
		"ok(id) AND id IN (SELECT id FROM t WHERE id = 7)",
		"s <> '' AND s::int = 7",
	} {
		got, err := respond(t.Context(), c, "EXPLAIN ANALYZE SELECT id FROM t WHERE "+condition, nil)
		if err != nil || strings.Contains(got, "DuckDB") {
			t.Errorf("%s: got %s, %v", condition, got, err)
		}
	}
}

// A char(n) column drops the padding with which a row is written. Kalam's dialect must still find the row
// by that text, with both executors.
func TestPaddedTextFindsChar(t *testing.T) {
	server := startProcess(t)
	c, client := connect(t, urlOf(server)), process.Client{URL: server.URL}
	expect(t, c, `CREATE TABLE codes (code char(4) PRIMARY KEY, other char(4), note text, n int); CREATE TABLE found (n int);
		INSERT INTO codes VALUES ('ab', 'x', 'x', 1), ('cd', 'y', 'y ', 2)`, "[]")
	for condition, want := range map[string]string{
		"code = 'ab  '":                      "[[1]]",
		"'ab  ' <> code":                     "[[2]]",
		"other IN ('x   ', 'z')":             "[[1]]",
		"codes.other BETWEEN 'y ' AND 'y  '": "[[2]]",
		"other IS NOT DISTINCT FROM 'y '":    "[[2]]",
		"code = $1":                          "[[1]]",
		"note IN ('x ', 'y ')":               "[[2]]", // a text keeps its spaces
	} {
		var params []any
		if strings.Contains(condition, "$1") {
			params = []any{"ab  "}
		}
		for _, sql := range []string{
			"INSERT INTO found SELECT n FROM codes WHERE " + condition,
			"INSERT INTO found SELECT n FROM codes WHERE pow(n, 2) > 0 AND " + condition, // only DuckDB has pow
			"UPDATE codes SET n = n + 10 WHERE " + condition + "; INSERT INTO found SELECT n - 10 FROM codes WHERE n > 10",
		} {
			t.Run(sql, func(t *testing.T) {
				_, err := client.SQL(t.Context(), sql, params...)
				must(t, err)
				expect(t, c, "SELECT n FROM found", want)
				expect(t, c, "DELETE FROM found; UPDATE codes SET n = n % 10", "[]")
			})
		}
	}
}
