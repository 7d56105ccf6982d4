package pgdialect

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

// statementsOf returns the lines of a file of TestStatements that succeed. The first ones create objects
// and rows, up to a comment.
func statementsOf(t *testing.T, file string) (setup, rest []string) {
	text, err := os.ReadFile("testdata/" + file)
	must(t, err)
	first, others, _ := strings.Cut(string(text), "\n\n#")
	lines := func(text string) (all []string) {
		for line := range strings.SplitSeq(text, "\n") {
			if line != "" && line[0] != '!' && (line[0] != '#' || line == allObjects) {
				all = append(all, line)
			}
		}
		return all
	}
	return lines(first), lines("#" + others)
}

// allObjects precedes the queries in introspection.txt whose results grow with the catalog.
const allObjects = "# All objects"

func runLine(t *testing.T, c *pgconn.PgConn, line string) {
	t.Helper()
	parts := strings.Split(line, " @ ")
	if _, err := respond(t.Context(), c, parts[0], parts[1:]); err != nil {
		t.Fatalf("%s: %v", line, err)
	}
}

// valueOf returns the result of a query for one value.
func valueOf(t *testing.T, c *pgconn.PgConn, sql string) string {
	t.Helper()
	r := c.ExecParams(t.Context(), sql, nil, nil, nil, nil).Read()
	must(t, r.Err)
	return string(r.Rows[0][0])
}

// rowsRead runs a statement that must not need DuckDB, and returns the number of rows that it has read.
func rowsRead(t *testing.T, c *pgconn.PgConn, line string) string {
	t.Helper()
	valueOf(t, c, "SELECT pg_stat_statements_reset()")
	runLine(t, c, line)
	usage := valueOf(t, c, `SELECT concat(max(rows_read), ' ', max(scan_reason)) FROM pg_stat_statements
		WHERE query NOT LIKE '%pg_stat_statements%'`)
	rows, reason, _ := strings.Cut(usage, " ")
	if reason != "" || rows == "" {
		t.Errorf("%s\nhas read %q rows, and DuckDB ran it because %s", line, rows, reason)
	}
	return rows
}

func TestCatalogQueries(t *testing.T) {
	c := connect(t, startKalam(t))
	setup, queries := statementsOf(t, "introspection.txt")
	for _, line := range setup {
		runLine(t, c, line)
	}
	few, single := map[string]string{}, true
	for _, line := range queries {
		if line == allObjects {
			single = false
		} else if rows := rowsRead(t, c, line); single {
			few[line] = rows
		}
	}
	expect(t, c, "BEGIN", "[]")
	for i := range 200 {
		expect(t, c, fmt.Sprintf("CREATE TABLE t%d (id serial PRIMARY KEY, name text UNIQUE DEFAULT 'x', n int REFERENCES t%d CHECK (n > 0))", i, max(i-1, 0)), "[]")
	}
	for _, next := range []string{"COMMIT", "SELECT WHERE false"} { // in the migration, and after it
		for _, line := range queries {
			if line == allObjects {
				continue
			}
			if rows := rowsRead(t, c, line); few[line] != "" && rows != few[line] {
				t.Errorf("%s\nreads %s rows among many tables, and %s among few", line, rows, few[line])
			}
		}
		expect(t, c, next, "[]")
	}
}

func TestJobStatements(t *testing.T) {
	c := connect(t, startKalam(t))
	setup, statements := statementsOf(t, "jobs.txt")
	for _, line := range setup {
		runLine(t, c, line)
	}
	for _, line := range statements {
		rowsRead(t, c, line)
	}
}

func TestKeptConditionsUseIndexes(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE TABLE plain (id int PRIMARY KEY, name varchar(9), v int); CREATE INDEX ON plain (name);
		CREATE TABLE computed (LIKE plain); CREATE INDEX ON computed (lower(name)); CREATE INDEX ON computed (name) WHERE id > 0`, "[]")
	expect(t, c, "INSERT INTO plain SELECT n, chr(96 + n) || 'x', 0 FROM generate_series(1, 20) n; INSERT INTO computed TABLE plain", "[]")
	for _, x := range []struct{ table, where, first, second string }{
		{"plain", "name LIKE $1", "a%", "b_"},
		{"plain", "name = ANY ($1)", "{ax}", "{bx,none}"},
		{"plain", "id BETWEEN $1 AND $2", "0 @ 1", "2 @ 2"},
		{"plain", "name = $1 OR id = $2", "ax @ 77", "none @ 2"},
		{"plain", "name LIKE $1 OR id = $2", "a% @ 77", "b% @ 77"},
		{"computed", "lower(name) = $1", "ax", "bx"},
		{"computed", "id > 0 AND name LIKE $1", "a%", "b%"},
	} {
		for _, params := range []string{x.first, x.second} {
			if rows := rowsRead(t, c, "UPDATE "+x.table+" SET v = v + 1 WHERE "+x.where+" @ "+params); rows != "1" {
				t.Errorf("%s with %s reads %s rows", x.where, params, rows)
			}
		}
	}
	expect(t, c, "SELECT id, v FROM (TABLE plain UNION ALL TABLE computed) u WHERE v > 0 ORDER BY v, id", "[[1 2] [2 2] [1 5] [2 5]]")
}

// The plan of a statement must not depend on the rows that its subquery has locked.
func TestClaimsArePlannedOnce(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE TABLE jobs (id int PRIMARY KEY, done bool); CREATE TABLE results (job int PRIMARY KEY, output text);
		INSERT INTO jobs SELECT n, false FROM generate_series(1, 20) n`, "[]")
	const misses = "SELECT misses FROM system.caches WHERE cache LIKE '%plan%'"
	for _, sql := range []string{
		"UPDATE jobs SET done = true WHERE id = (SELECT id FROM jobs WHERE id >= $1 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED)",
		"UPDATE jobs SET done = true FROM (SELECT id FROM jobs WHERE id <= $1 FOR UPDATE) c WHERE jobs.id = c.id",
		"INSERT INTO results SELECT id, 'ok' FROM jobs WHERE id = $1 FOR NO KEY UPDATE ON CONFLICT DO NOTHING",
		"DELETE FROM jobs WHERE id IN (SELECT id FROM jobs WHERE id = $1 FOR UPDATE)",
	} {
		runLine(t, c, sql+" @ 1")
		before := valueOf(t, c, misses)
		runLine(t, c, sql+" @ 2")
		if after := valueOf(t, c, misses); after != before {
			t.Errorf("%s\nthe plan cache had %s misses before the second execution, and has %s", sql, before, after)
		}
	}
}

func TestMigrationPlansCatalogQueriesOnce(t *testing.T) {
	c := connect(t, startKalam(t))
	const hits = "SELECT hits FROM system.caches WHERE cache LIKE '%plan%'"
	columnsOf := func(table string) string {
		return "SELECT attname FROM pg_attribute WHERE attrelid = '" + table + "'::regclass AND attnum > 0"
	}
	expect(t, c, "BEGIN; CREATE TABLE a (x int); "+columnsOf("a"), "[[x]]")
	expect(t, c, "CREATE TABLE b (y int)", "[]")
	before := valueOf(t, c, hits)
	expect(t, c, columnsOf("b"), "[[y]]")
	if after := valueOf(t, c, hits); after == before {
		t.Errorf("the plan cache still has %s hits", after)
	}
	expect(t, c, "SET LOCAL enable_indexscan = off; "+columnsOf("b"), "[[y]]")
	expect(t, c, "ROLLBACK; CREATE TABLE b (z int); SET enable_indexscan = off; "+columnsOf("b"), "[[z]]")
}

// Sessions share what they have read from the catalog only if they would see the same.
func TestCatalogIsCachedByViewpoint(t *testing.T) {
	url := startKalam(t)
	one, other := connect(t, url), connect(t, url)
	expect(t, one, `CREATE ROLE reader; CREATE SCHEMA app; CREATE SEQUENCE app.numbers;
		CREATE TABLE app.items (n bigint DEFAULT nextval('app.numbers'))`, "[]")
	const (
		tables     = "SELECT relname FROM pg_class WHERE relname IN ('items', 'staged') ORDER BY 1"
		definition = "SELECT column_default FROM information_schema.columns WHERE table_name = 'items'"
		position   = "SELECT last_value FROM pg_sequences WHERE sequencename = 'numbers'"
	)
	for _, step := range []struct {
		c         *pgconn.PgConn
		sql, want string
	}{
		{one, definition, "[[nextval('app.numbers'::regclass)]]"},
		{other, "SET search_path = app; " + definition, "[[nextval('numbers'::regclass)]]"},
		{one, "SELECT nextval('app.numbers'); " + position, "[[1]]"},
		{one, "SELECT nextval('app.numbers'); " + position, "[[2]]"},
		{other, "RESET search_path; BEGIN; CREATE TABLE staged (n int); " + tables, "[[items] [staged]]"},
		{one, tables, "[[items]]"},
		{other, "SAVEPOINT s; DROP TABLE staged; " + tables, "[[items]]"},
		{other, "ROLLBACK TO s; " + tables, "[[items] [staged]]"},
		{other, "ROLLBACK; " + tables, "[[items]]"},
		{other, "CREATE TEMP TABLE staged (n int); " + tables, "[[items] [staged]]"},
		{one, tables, "[[items]]"},
		{one, "SET ROLE reader; " + tables, "[]"},
		{other, "GRANT SELECT ON app.items TO reader", "[]"},
		{one, tables, "[[items]]"},
		{other, "REVOKE SELECT ON app.items FROM reader", "[]"},
		{one, tables, "[]"},
	} {
		expect(t, step.c, step.sql, step.want)
	}
}
