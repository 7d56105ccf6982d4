package query

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
)

// wantRowsRead compares the result of a query with that of DuckDB, and counts the rows that it reads.
func (s *stack) wantRowsRead(sql string, want int, params ...datum.Value) {
	s.Helper()
	if state, duckdb, _ := s.bothWays(sql, strings.Contains(sql, "ORDER BY"), params...); state != duckdb {
		s.Errorf("%.200s\n  state:  %.300s\n  duckdb: %.300s", sql, state, duckdb)
	}
	s.wantPlan(Request{SQL: sql, Params: params}, fmt.Sprintf(", of %d looked at", want))
}

// wantTranslatedRowsRead is wantRowsRead in PostgreSQL's dialect.
func (s *stack) wantTranslatedRowsRead(sql string, want int, params ...datum.Value) {
	s.Helper()
	session, request := s.OpenSession(), Request{SQL: sql, Params: params, Postgres: true}
	defer session.Close(as("root"))
	var c collect
	for _, r := range []Request{request, {SQL: "SET enable_indexscan = off", Postgres: true}, request} {
		s.must(session.Run(as("root"), r, &c))
	}
	if state, duckdb := c.results[0].lines(), c.results[2].lines(); state != duckdb {
		s.Errorf("%.200s\n  state:  %.300s\n  duckdb: %.300s", sql, state, duckdb)
	}
	s.wantPlan(request, fmt.Sprintf(", of %d looked at", want))
}

const indexedPeople = `
	CREATE TABLE people (id INT PRIMARY KEY, tenant INT, name TEXT, email TEXT NOT NULL, data JSONB, price DECIMAL(10, 2));
	INSERT INTO people SELECT i, i % 3, 'N' || i, 'E' || i, ('{"j": 1, "k": ' || i || '}')::JSONB, i FROM range(100, 1000) r(i)`

func TestExpressionIndexes(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(indexedPeople + `; CREATE INDEX by_name ON people (tenant, lower(name)); CREATE UNIQUE INDEX ON people (lower(email));
		CREATE INDEX ON people ((id % 10), upper(name), tenant); CREATE INDEX ON people ((price * 2)); CREATE INDEX ON people (coalesce(name, ''));
		CREATE VIEW folded AS SELECT id, email, lower(email) AS address FROM people`)
	for sql, want := range map[string]int{
		"people WHERE tenant = 1 AND lower(name) = 'n103'":                                           1,
		"people WHERE tenant = 1":                                                                    300,
		"people WHERE tenant IN (0, 1) AND lower(name) LIKE 'n10%'":                                  7,
		"people WHERE tenant = 1 AND lower(name) IS NULL":                                            0,
		"people WHERE tenant = 1 ORDER BY lower(name) DESC LIMIT 3":                                  3,
		"people WHERE tenant = 1 AND lower(name) > 'n5' ORDER BY lower(name), id LIMIT 3":            3,
		"people WHERE lower(email) BETWEEN 'e200' AND 'e204'":                                        5,
		"people WHERE lower(email) = 'e200' OR id = 300":                                             2,
		"people ORDER BY lower(email) LIMIT 2":                                                       2,
		"people WHERE id % 10 = 3 AND upper(name) < 'N130'":                                          3,
		"people WHERE id % 10 = 3 AND upper(name) = 'N103' AND tenant = 2":                           0,
		"people WHERE price * 2 = 400.0":                                                             1,
		"people WHERE price * 2 > 1990.5":                                                            4,
		"folded WHERE lower(email) = 'e200'":                                                         1,
		"folded WHERE address > 'e2' ORDER BY address LIMIT 2":                                       2,
		"people a JOIN people b ON lower(a.email) = lower(b.email) WHERE b.id = 200":                 2,
		"people a LEFT JOIN people b ON a.id = b.id WHERE lower(b.email) = 'e200'":                   2,
		"people a LEFT JOIN people b ON b.id = -a.id WHERE a.id = 200 AND coalesce(b.name, '') = ''": 1,
	} {
		s.wantRowsRead("SELECT * FROM "+sql, want)
	}
	s.expectRows("SELECT columns FROM system.indexes WHERE name = 'by_name'", "tenant, lower(\"name\")\n")
	s.exec("CREATE INDEX ON people (tenant, price); DROP INDEX by_name; CREATE INDEX later ON people (tenant, lower(name))")
	s.wantPlan(Request{SQL: "DELETE FROM people WHERE tenant = 1 AND lower(name) = 'n103'"}, "index later")
	s.verifyAll()
}

func TestTranslatedExpressionIndexes(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(indexedPeople)
	for _, on := range []string{"(data -> 'k')", "((data ->> 'k')::numeric)", "(price * tenant)", "upper(name::text) text_pattern_ops"} {
		s.must(s.Run(as("root"), Request{SQL: "CREATE INDEX ON people (" + on + ")", Postgres: true}, new(collect)))
	}
	const query = "SELECT sum(id) FROM people WHERE "
	for _, c := range []struct {
		where, value string
		want         int
	}{
		{"(data -> 'k') = $1", "200.0", 1},
		{"(data -> 'k') IN ($1::jsonb, '201'::jsonb)", "200", 2},
		{"(data -> $1::text) = '200'", "k", 1},
		{"(data ->> 'k')::numeric = $1", "200", 1},
		{"(data ->> 'k')::numeric > $1", "997.5", 2},
		{"(data ->> $1::text)::numeric = 200", "k", 1},
		{"price * tenant = $1", "103", 1},
		{"upper(name::text) LIKE upper($1)", "n20%", 10},
	} {
		s.wantTranslatedRowsRead(query+c.where, c.want, datum.TextOf(c.value))
		s.wantTranslatedRowsRead(query+strings.ReplaceAll(c.where, "$1", "'"+c.value+"'"), c.want)
	}
	s.wantPlan(Request{SQL: query + "(data -> $1::text) = '200'", Params: []datum.Value{datum.TextOf("j")}, Postgres: true}, "no key or index")
}

func TestPartialIndexes(t *testing.T) {
	t.Parallel()
	for _, stateType := range []string{"TEXT", "phase"} {
		s := openStack(t)
		s.exec(`CREATE TYPE phase AS ENUM ('pending', 'failed', 'done');
			CREATE TABLE jobs (id INT PRIMARY KEY, state ` + stateType + `, run_at INT, worker INT, tries INT);
			INSERT INTO jobs SELECT i, CASE WHEN i < 995 THEN 'done' ELSE 'pending' END, i, CASE WHEN i < 4 THEN i END, i - 990 FROM range(1000) r(i);
			CREATE INDEX due ON jobs (run_at) WHERE state = 'pending'; CREATE INDEX ON jobs (worker) WHERE worker IS NOT NULL;
			CREATE INDEX ON jobs (run_at) WHERE tries > 0 AND worker IS NULL; ALTER TYPE phase ADD VALUE 'lost'`)
		for where, want := range map[string]int{
			"state = 'pending' ORDER BY run_at LIMIT 1": 1, "state = 'pending' AND run_at < 997": 2, "'pending' = state ORDER BY id": 5,
			"state = 'pending' AND id > 997": 2, "worker = 2": 1, "worker IS NULL AND tries > 0": 9, "worker IS NULL AND tries >= 3": 9,
		} {
			s.wantRowsRead("SELECT id FROM jobs WHERE "+where, want)
		}
		for _, where := range []string{"run_at = 3", "state IN ('pending', 'done')", "worker IS NULL AND tries >= 0", "tries > 0"} {
			s.wantPlan(Request{SQL: "SELECT id FROM jobs WHERE " + where}, "no key or index")
		}
		const next = "SELECT id FROM jobs WHERE state = $1 ORDER BY run_at LIMIT 1"
		s.wantRowsRead(next, 1, datum.TextOf("pending"))
		if got := s.exec(next, datum.TextOf("done")).lines(); got != "0\n" {
			t.Errorf("the first finished job is %s", got)
		}
		s.exec("CREATE INDEX ON jobs (state); CREATE INDEX ON jobs (run_at)")
		s.wantTranslatedRowsRead(next, 1, datum.TextOf("pending"))
		s.wantPlan(Request{SQL: next + " FOR UPDATE SKIP LOCKED", Params: []datum.Value{datum.TextOf("pending")}, Postgres: true}, "index due")
		s.exec("ALTER TABLE jobs ALTER tries TYPE BIGINT USING tries - 5; ALTER TABLE jobs RENAME tries TO n; CREATE INDEX last ON jobs (id, n)")
		s.wantRowsRead("SELECT id FROM jobs WHERE worker IS NULL AND n > 0", 4)
		s.verifyAll()
	}
}

// TestComputedIndexesInTransactions compares a table with one that has no indexes. Some of the indexed
// values are NULL or truncated, or cannot be computed.
func TestComputedIndexesInTransactions(t *testing.T) {
	t.Parallel()
	s, rng := openShort(t), seed.Rand(t)
	s.exec(`CREATE TABLE plain (id INT PRIMARY KEY, a INT, b TEXT); CREATE TABLE t (id INT PRIMARY KEY, a INT, b TEXT);
		CREATE INDEX ON t (a, lower(b)); CREATE INDEX ON t (b) WHERE a = 1; CREATE INDEX ON t ((b::INT), a); CREATE UNIQUE INDEX ON t ((id + 1)) WHERE a > 0`)
	run := s.dialog("root")
	both := func(sql string) string {
		got, want := run(fmt.Sprintf(sql, "t")), run(fmt.Sprintf(sql, "plain"))
		if got != want {
			t.Fatalf("%s returns\n%swant\n%s", sql, got, want)
		}
		return got
	}
	texts := []string{"NULL", "'1'", "'2'", "'10'", "'Ab'", "'aa'", "repeat('x', 1100) || 'b'", "repeat('X', 1100) || 'a'"}
	for i := range 60 {
		run([]string{"BEGIN", "SELECT 1", "SELECT 1", "SELECT 1", "COMMIT"}[i%5])
		id := rng.IntN(15)
		both(fmt.Sprintf("DELETE FROM %%s WHERE id = %d", id))
		if got := both(fmt.Sprintf("INSERT INTO %%s VALUES (%d, nullif(%d, 3), %s) RETURNING 1", id, rng.IntN(4), texts[rng.IntN(len(texts))])); got != "1\n" {
			t.Fatal(got)
		}
		for _, rest := range []string{
			"a = 2 ORDER BY lower(b), id LIMIT 2", "a = 0 ORDER BY lower(b) DESC, id DESC LIMIT 3", "a = 2 ORDER BY id LIMIT 2",
			"a IN (0, 2) AND lower(b) >= 'a' ORDER BY id", "a = 1 ORDER BY b, id LIMIT 2", "a > 0 AND id + 1 > 5 ORDER BY id + 1 DESC LIMIT 3",
			"b < '9' AND b::INT > 1 ORDER BY id", "b < '9' ORDER BY b::INT, a, id LIMIT 3",
		} {
			both("SELECT id FROM %s WHERE " + rest)
		}
	}
	s.verifyAll()
	got := run("BEGIN; INSERT INTO t SELECT i, 7, i::TEXT FROM range(100, 200) r(i); EXPLAIN ANALYZE SELECT id FROM t WHERE a = 7 AND lower(b) = '150'")
	if !strings.Contains(got, ", of 1 looked at") {
		t.Error(got)
	}
}

func TestIndexesOfEarlierReleases(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(indexedPeople + "; CREATE INDEX by_name ON people (lower(name)); CREATE INDEX by_email ON people (email) WHERE tenant = 1")
	for _, name := range []string{"by_email", "by_name"} {
		_, ix := s.state.Catalog().Index(catalog.DefaultNamespace, name)
		s.exec("DROP INDEX " + name)
		table, err := s.state.Catalog().Table(catalog.DefaultNamespace, "people")
		s.must(err)
		s.cutOff(ddl.Edit(s.state.Catalog()).DeclareIndex(table, name, ix.Declared, false, 1).Result())
		s.awaitRows("SELECT state FROM system.indexes WHERE name = '"+name+"'", "ready\n")
	}
	s.wantRowsRead("SELECT id FROM people WHERE lower(name) = 'n200'", 1)
	s.wantRowsRead("SELECT id FROM people WHERE email = 'E200'", 1)
	s.verifyAll()
}

func TestLongListsAreLookedUp(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, parent BIGINT, n INT); CREATE INDEX ON t (parent); INSERT INTO t SELECT i, i, i FROM range(21000) r(i)")
	lengths := []int{1500}
	if !testing.Short() {
		lengths = append(lengths, 10_000)
	}
	for _, n := range lengths {
		var values []datum.Value
		var literals, params []string
		for i := range n {
			values = append(values, datum.IntOf(datum.BigInt, int64(2*i)))
			literals, params = append(literals, strconv.Itoa(2*i)), append(params, "$"+strconv.Itoa(i+1))
		}
		for _, query := range []string{"SELECT sum(n) FROM t WHERE id", "SELECT sum(n) FROM t WHERE parent"} {
			for _, check := range []func(string, int, ...datum.Value){s.wantRowsRead, s.wantTranslatedRowsRead} {
				check(query+" = ANY($1)", n, datum.ListOf(values))
				check(query+" IN ("+strings.Join(literals, ", ")+")", n)
				check(query+" IN ("+strings.Join(params, ", ")+")", n, values...)
			}
		}
	}
}

func TestNotInProbes(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, boss INT, n INT); CREATE INDEX ON t (boss); INSERT INTO t SELECT i, nullif(i * 2, 0), i FROM range(500) r(i)")
	for where, want := range map[string]int{
		"id IN (1, 400) AND boss NOT IN (SELECT id FROM t)":           3,
		"id IN (1, 9) AND boss <> ALL (SELECT id FROM t WHERE n > 5)": 4,
		"id = 0 AND boss NOT IN (SELECT id FROM t)":                   2,
		"id = 0 AND boss NOT IN (SELECT id FROM t WHERE n < 0)":       501,
		"id = 3 AND id NOT IN (SELECT boss FROM t)":                   2,
		"id IN (3, 4) AND id NOT IN (SELECT boss FROM t WHERE n > 0)": 4,
	} {
		s.wantRowsRead("SELECT id FROM t WHERE "+where, want)
		s.wantTranslatedRowsRead("SELECT id FROM t WHERE "+where, want)
	}
}

func TestPoliciesUsePartialIndexes(t *testing.T) {
	t.Parallel()
	s := openTickets(t, 3000)
	s.exec(`DROP INDEX by_code; ALTER TABLE tickets ADD closed INT; UPDATE tickets SET closed = 1 WHERE id = 2;
		CREATE INDEX ON tickets (code) WHERE closed IS NULL;
		CREATE POLICY p ON replies USING (EXISTS (SELECT 1 FROM tickets t WHERE t.code = replies.ticket AND t.closed IS NULL))`)
	const query = "SELECT count(*) FROM replies WHERE id IN (1, 2)"
	ann := s.dialog("ann")
	ann(query) // finds out that the subquery is large
	s.exec("UPDATE tickets SET code = -1 WHERE id = 3000")
	before := s.Policies().RowsRead()
	if got, read := ann(query), s.Policies().RowsRead()-before; got != "1\n" || read != 1 {
		t.Errorf("got %q after reading %d tickets", got, read)
	}
	s.exec("DROP POLICY p ON replies; CREATE POLICY p ON replies USING (EXISTS (SELECT 1 FROM tickets t WHERE t.code = replies.ticket))")
	if got := ann(query); got != "2\n" {
		t.Errorf("without the condition of the index: got %q", got)
	}
}

// EXPLAIN does not show this, because it keeps the literals that a cached plan has as parameters.
func TestKeysServeValuesOfOtherTypes(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE t (x DECIMAL(8, 2) PRIMARY KEY, n INT UNIQUE, w DECIMAL(38, 18), r REAL, d DATE);
		CREATE INDEX ON t (w); CREATE INDEX ON t (r); CREATE INDEX ON t (d);
		INSERT INTO t SELECT i, i, i, i, DATE '2020-01-01' + i::INT FROM range(-5, 40) r(i)`)
	conditions := []string{"d = timestamp '2020-01-21'", "d < timestamptz '2020-01-03 01:00'", "x = ANY (ARRAY[1.001, 2, 99999999999])", "x = (SELECT n FROM t WHERE n = 3)"}
	for _, column := range []string{"x", "n", "w", "r"} {
		for _, test := range []string{"= 20", "= 20.000", "= 20.001", "IN (0, 2.001, 3.0)", "< 2.001", "> 36.999", "BETWEEN -1.5 AND 1.999", "< 99999999999.001", "> -99999999999.001", "= 99999999999"} {
			conditions = append(conditions, column+" "+test)
		}
	}
	for _, condition := range conditions {
		var c collect
		s.statements.Reset()
		s.must(s.Run(as("root"), Request{SQL: "SELECT n, d FROM t WHERE " + condition + " ORDER BY n + 0", Postgres: true}, &c))
		if s.statements.DeleteLabelValues("scan") || s.statements.DeleteLabelValues("duckdb") {
			t.Errorf("%s scans the table", condition)
		}
		s.must(s.Run(as("root"), Request{SQL: "SELECT n, d FROM t WHERE (" + condition + ")::int = 1 ORDER BY n", Postgres: true}, &c))
		if got, want := c.results[0].lines(), c.results[1].lines(); got != want {
			t.Errorf("%s:\n%swant\n%s", condition, got, want)
		}
	}
}
