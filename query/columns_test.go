package query

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

const columnTables = `CREATE SCHEMA app; CREATE USER ann; CREATE ROLE staff; GRANT staff TO ann;
	CREATE TABLE app.t (id INT PRIMARY KEY DEFAULT 9, a TEXT, b TEXT DEFAULT 'none', n INT);
	CREATE TABLE app.u (k INT PRIMARY KEY, id INT, b TEXT);
	INSERT INTO app.t VALUES (1, 'a1', 'b1', 10), (2, 'a2', 'b2', 20), (3, NULL, 'b3', 30);
	INSERT INTO app.u VALUES (1, 1, 'b1'), (2, 5, 'other');
	GRANT SELECT ON app.u TO ann`

// columnStatements mean the same in Kalam and in PostgreSQL.
func columnStatements() []string {
	return strings.Split(strings.TrimSpace(`
SELECT 1 FROM t
SELECT count(*) FROM t
SELECT count(*) OVER () FROM t
SELECT count(b) FROM t
SELECT * FROM t
TABLE t
SELECT a FROM t
SELECT A, t.N FROM t
SELECT app.t.b FROM app.t
SELECT a FROM t WHERE id = 1
SELECT * FROM t WHERE id = 1
SELECT id FROM t WHERE b = 'b2'
SELECT a FROM t ORDER BY n DESC LIMIT 1
SELECT id AS b FROM t ORDER BY b LIMIT 1
SELECT id AS b FROM t ORDER BY t.b LIMIT 1
SELECT count(*) FROM t GROUP BY b
SELECT count(*) FROM t HAVING max(n) > 0
SELECT count(*) FILTER (WHERE n > 10) FROM t
SELECT string_agg(a, ',' ORDER BY n) FROM t
SELECT rank() OVER w FROM t WINDOW w AS (ORDER BY n)
SELECT DISTINCT ON (b) id FROM t
SELECT count(x) FROM t x
SELECT u.* FROM t, u
SELECT x.* FROM t x, u
SELECT y FROM t x (y, z)
SELECT z, n FROM t x (y, z)
SELECT k FROM t JOIN u USING (b)
SELECT k FROM t NATURAL JOIN u
SELECT k FROM t NATURAL JOIN (SELECT k, id FROM u) s
SELECT k, a FROM u LEFT JOIN t ON t.n = u.k * 10
SELECT x.a, y.b FROM t x JOIN t y ON x.id = y.id
SELECT a FROM t WHERE id IN (SELECT id FROM u WHERE b = 'b1')
SELECT a FROM t WHERE EXISTS (SELECT 1 FROM u WHERE k * 10 = n)
SELECT a FROM t WHERE EXISTS (SELECT 1 FROM u t WHERE t.b = 'b1')
SELECT k FROM u WHERE EXISTS (SELECT 1 FROM t WHERE b = 'b1')
SELECT k FROM u WHERE EXISTS (SELECT * FROM t)
SELECT k, (SELECT max(n) FROM t WHERE t.id = u.id) AS m FROM u
SELECT (SELECT max(b) FROM (SELECT b FROM u) s) AS m FROM t
SELECT v FROM t, LATERAL (SELECT b AS v) s
SELECT a FROM (SELECT * FROM t) s
SELECT * FROM (SELECT a FROM t) s
WITH c AS (SELECT a, n FROM t) SELECT a FROM c
WITH c (b) AS (SELECT 'x') SELECT (SELECT b FROM c) AS m FROM t
WITH t AS (SELECT b FROM u) SELECT b FROM t
SELECT a FROM t UNION SELECT b FROM u
SELECT b FROM u EXCEPT SELECT b FROM t
INSERT INTO t VALUES (7, 'a', 'b', 1)
INSERT INTO t VALUES (7, 'a')
INSERT INTO t (a) VALUES ('a')
INSERT INTO t (id, b) VALUES (7, DEFAULT)
INSERT INTO t DEFAULT VALUES
INSERT INTO t SELECT k + 10, b FROM u
INSERT INTO t (id, a) SELECT k + 10, (SELECT max(b) FROM t) FROM u
INSERT INTO t (a) VALUES ('a') RETURNING b
INSERT INTO t (a) VALUES ('a') RETURNING *
INSERT INTO t (id) VALUES (1) ON CONFLICT DO NOTHING
INSERT INTO t (id) VALUES (1) ON CONFLICT (id) DO NOTHING
INSERT INTO t (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET a = 'x'
INSERT INTO t (id, a) VALUES (1, 'x') ON CONFLICT (id) DO UPDATE SET a = excluded.a
INSERT INTO t (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET a = t.b WHERE t.n > 0
UPDATE t SET a = 'x'
UPDATE t SET b = DEFAULT
UPDATE t SET a = 'x', n = 1 WHERE id = 1
UPDATE t SET n = n + 1
UPDATE t x SET a = x.b
UPDATE t SET a = 'x' WHERE n > 10 RETURNING b
UPDATE t SET a = 'x' WHERE id = 1 RETURNING *
UPDATE t SET id = 1, a = 'x' WHERE id = 1
UPDATE t SET id = 8 WHERE n = 10 RETURNING n
UPDATE t SET a = (SELECT max(b) FROM u) WHERE n > 10
UPDATE t SET a = (SELECT max(b) FROM t) WHERE n > 10
UPDATE t SET (a, b) = (SELECT 'x', u.b FROM u WHERE k * 10 = n)
UPDATE t SET a = u.b FROM u WHERE u.k * 10 = t.n RETURNING u.b
UPDATE t SET a = 'x' FROM t o WHERE o.n = t.n RETURNING o.b
UPDATE t SET a = 'x' FROM t o WHERE o.n = t.n RETURNING o.id
UPDATE t SET a = 'x' FROM u WHERE u.k * 10 = t.n RETURNING t.b
DELETE FROM t
DELETE FROM t WHERE b = 'b1'
DELETE FROM t WHERE n = 10 RETURNING a
DELETE FROM t USING u WHERE u.b = t.b
MERGE INTO t USING u ON t.n = u.k * 10 WHEN MATCHED THEN UPDATE SET a = u.b
MERGE INTO t USING u ON t.id = u.id WHEN MATCHED AND t.a > '' THEN UPDATE SET n = t.n + 1
MERGE INTO t USING u ON t.b = u.b WHEN NOT MATCHED THEN INSERT (id, a) VALUES (u.id, u.b)
MERGE INTO t USING u ON t.b = u.b WHEN NOT MATCHED THEN INSERT VALUES (u.id, u.b, u.b)
MERGE INTO t USING u ON t.b = u.b WHEN MATCHED THEN DELETE`), "\n")
}

// drawGrants returns statements that give the user ann a random set of privileges on app.t.
func drawGrants(r *rand.Rand) string {
	all := []string{"REVOKE ALL ON app.t FROM ann, staff"}
	for _, privilege := range []string{"SELECT", "INSERT", "UPDATE"} {
		for _, column := range []string{"id", "a", "b", "n"} {
			if r.IntN(4) > 0 {
				all = append(all, fmt.Sprintf("GRANT %s (%s) ON app.t TO %s", privilege, column, []string{"ann", "staff"}[r.IntN(2)]))
			}
		}
	}
	more := []string{
		"REVOKE SELECT ON app.t FROM staff", "REVOKE ALL (b) ON app.t FROM ann", "REVOKE UPDATE (a, n), INSERT ON app.t FROM staff",
		"GRANT ALL (n) ON app.t TO ann", "GRANT SELECT ON app.t TO staff", "GRANT UPDATE ON app.t TO ann",
	}
	for _, sql := range more {
		if r.IntN(6) == 0 {
			all = append(all, sql)
		}
	}
	if r.IntN(3) > 0 {
		all = append(all, "GRANT DELETE, INSERT (a) ON app.t TO ann")
	}
	return strings.Join(all, "; ")
}

// TestColumnPrivilegesAgainstPostgreSQL gives a user random column privileges on both servers. Each
// statement must be refused by both or have the same result. Kalam keeps its plans meanwhile.
func TestColumnPrivilegesAgainstPostgreSQL(t *testing.T) {
	suite.Needs(t, "PostgreSQL")
	t.Parallel()
	s, pg, r := openStack(t), pgtest.Start(t).Connect(t), seed.Rand(t)
	s.exec(columnTables)
	pg.MustExec(columnTables + "; GRANT USAGE ON SCHEMA app TO ann; SET search_path = app")
	counts := map[bool]int{}
	for range seed.Count(t, 6) {
		grants := drawGrants(r)
		s.exec(grants)
		pg.MustExec(grants)
		for _, sql := range columnStatements() {
			got, want := s.outcomeFor("ann", sql), outcomeInPostgreSQL(pg, "ann", sql)
			if counts[want == "denied"]++; got != want {
				t.Errorf("%s\nKalam: %s\nPostgreSQL: %s", sql, got, want)
			}
		}
		if t.Failed() {
			t.Fatalf("after %s", grants)
		}
	}
	t.Logf("%d statements were allowed and %d denied", counts[false], counts[true])
}

// outcomeFor runs a statement in a transaction that is rolled back.
func (s *stack) outcomeFor(user, sql string) string {
	var c collect
	switch err := s.Run(as(user), Request{SQL: "BEGIN; " + sql + "; ROLLBACK", Namespace: "app"}, &c); {
	case problem.Is(err, problem.Forbidden):
		return "denied"
	case err != nil:
		return err.Error()
	}
	return outcomeOf(c.results[1].summary.RowCount, c.results[1].rows)
}

func outcomeInPostgreSQL(pg *pgtest.Conn, user, sql string) string {
	pg.MustExec("BEGIN; SET LOCAL ROLE " + user)
	defer pg.MustExec("ROLLBACK")
	result, err := pg.Exec(sql)
	if pgtest.SQLState(err) == "42501" {
		return "denied"
	} else if err != nil {
		return err.Error()
	}
	rows := make([][]string, len(result.Rows))
	for i, row := range result.Rows {
		for _, cell := range row {
			if cell == nil {
				cell = new("NULL")
			}
			rows[i] = append(rows[i], *cell)
		}
	}
	return outcomeOf(result.Affected, rows)
}

func outcomeOf(count int64, rows [][]string) string {
	slices.SortFunc(rows, slices.Compare)
	return fmt.Sprint(count, rows)
}

// TestColumnPrivilegesInDuckDBSyntax covers the ways to name a column that PostgreSQL does not have.
func TestColumnPrivilegesInDuckDBSyntax(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := openStack(t)
	at := s.exec(columnTables + "; GRANT SELECT (id, a, n) ON app.t TO ann").summary.Position
	past := " AS OF POSITION '" + at.String() + "'"
	denied := []string{
		"FROM t", "SUMMARIZE t", "SELECT #3 FROM t", "SELECT b.upper() FROM t", "SELECT t.b.upper() FROM t", "SELECT t FROM t",
		"SELECT to_json(t) FROM t", "SELECT t['b'] FROM t", "SELECT (t).b FROM t", "SELECT app.t FROM app.t", "SELECT COLUMNS('b') FROM t",
		"SELECT COLUMNS(c -> true) FROM t", "SELECT * LIKE 'b' FROM t", "SELECT concat(*COLUMNS(*)) FROM t", "SELECT * EXCLUDE (a) FROM t",
		"SELECT id FROM t WHERE COLUMNS('b') > ''", "SELECT id FROM t ORDER BY COLUMNS('b')", "SELECT * EXCLUDE (b) REPLACE (b AS a) FROM t",
		"SELECT id FROM t QUALIFY rank() OVER (ORDER BY b) = 1", "SELECT v FROM t, unnest([b]) s (v)", "SELECT v FROM t, (SELECT b AS v)",
		"SELECT [b FOR x IN [1]] FROM t", "SELECT b[1] FROM t", `SELECT "B" FROM t`, "SELECT id FROM t SEMI JOIN u USING (b)",
		"SELECT (SELECT b FROM (SELECT 1 AS k) s ANTI JOIN u ON false) FROM t", "SELECT j.b FROM (t JOIN (SELECT k FROM u) s ON true) j",
		"UNPIVOT t ON a, b", "PIVOT t ON a USING sum(n)", "PIVOT t ON b USING sum(n) GROUP BY id", "SELECT id FROM t ASOF JOIN u USING (id, b)",
		"SELECT b FROM t" + past, "SELECT b, _offset FROM t", "EXPLAIN SELECT b FROM t", "EXPLAIN ANALYZE SELECT id FROM t WHERE b > ''",
		"SHOW STATS FOR TABLE t",
	}
	allowed := []string{
		"SELECT * EXCLUDE (b) FROM t", "SELECT max(COLUMNS(* EXCLUDE (b))) FROM t", "SELECT a.upper() FROM t", "SELECT id, a FROM t ORDER BY ALL",
		"SELECT a, sum(n) FROM t GROUP BY ALL", "SELECT id, _offset FROM t", "SELECT * EXCLUDE (b), _offset FROM t", "PIVOT t ON a USING sum(n) GROUP BY id",
		"SELECT a FROM t" + past, "SELECT (SELECT max(a) FROM t), (SELECT max(n) FROM t)", "SUMMARIZE SELECT a FROM t",
		"SELECT [id, n] FROM t", "SELECT id FROM t SEMI JOIN u USING (id)", "DESCRIBE t",
	}
	for _, sql := range denied {
		if got := s.outcomeFor("ann", sql); got != "denied" {
			t.Errorf("%s: %s", sql, got)
		}
	}
	for _, sql := range allowed {
		if got, want := s.outcomeFor("ann", sql), s.outcomeFor("root", sql); got != want || !strings.Contains(got, "[[") {
			t.Errorf("%s: %s, want %s", sql, got, want)
		}
	}
}

// TestUnreadColumnsAreNull checks the second line of defense: a column that a query names in a way
// that its syntax tree does not show has no values.
func TestUnreadColumnsAreNull(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(columnTables + "; GRANT SELECT (id) ON app.t TO ann")
	// DuckDB calls the second column b_1 once the first has taken its name.
	const sql = "SELECT max(b_1) FROM t x (b)"
	if got, all := s.outcomeFor("ann", sql), s.outcomeFor("root", sql); got != "1 [[NULL]]" || all != "1 [[b3]]" {
		t.Errorf("ann gets %s and root %s", got, all)
	}
}

// TestWritesKeepHiddenColumnsApart: the query of a write reads the key, and all columns if it sets
// the key. The user's expressions cannot reach them, however DuckDB resolves their names.
func TestWritesKeepHiddenColumnsApart(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(columnTables + "; GRANT SELECT (a, n), UPDATE (id, a) ON app.t TO ann")
	for _, sql := range []string{
		"WITH c (x, id) AS (SELECT 1) UPDATE t SET a = (SELECT id FROM c) RETURNING a",
		"WITH c AS (SELECT id AS x) UPDATE t SET a = (SELECT x FROM c) RETURNING a",
		"UPDATE t SET id = n, a = (SELECT b FROM (SELECT unnest({'x': 1}) AS b)) RETURNING a",
		"UPDATE t SET a = (SELECT t::TEXT FROM (SELECT unnest({'x': 1}) AS t)) RETURNING a",
		"MERGE INTO t USING u ON n = k * 10 WHEN MATCHED THEN UPDATE SET a = (SELECT t.id FROM (SELECT unnest({'x': 1}) AS id) t)",
	} {
		if got := s.outcomeFor("ann", sql); got != "denied" {
			t.Errorf("%s: %s", sql, got)
		}
	}
}

func TestGeneratedColumnQuotesNoHiddenValue(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE SCHEMA app; CREATE USER ann;
		CREATE TABLE app.t (id INT PRIMARY KEY, n INT, secret TEXT, g INT GENERATED ALWAYS AS (CASE WHEN n = 5 THEN secret::INT END) STORED);
		INSERT INTO app.t (id, n, secret) VALUES (1, 1, 'hidden'); GRANT SELECT (id, n), UPDATE (id, n) ON app.t TO ann`)
	for _, set := range []string{"n = 5", "n = (SELECT 5)", "n = 5, id = 2"} {
		_, err := s.run("EXECUTE AS USER 'ann' (UPDATE app.t SET " + set + ")")
		if err == nil || !strings.Contains(err.Error(), "cannot be evaluated for the row") {
			t.Errorf("%s: got %v, want an error without the value", set, err)
		}
	}
}
