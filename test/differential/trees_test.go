package differential

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// clauseCases have the constructs that the other inputs lack.
var clauseCases = []string{
	"SELECT (k, a, b) < (1, 2, $1), (k, a) >= (b, 2), (k, a) <> (1, 2), (k, a) IS DISTINCT FROM (1, b) FROM t0 WHERE (k, a) = (1, 2) AND b > 0",
	"SELECT (k, a) IN (SELECT 1, 2), (k, random()) < (1, 2) FROM t0",
	"SELECT k NOT IN ((SELECT 1)::int), k < ALL (SELECT a FROM t1), (k, a) < ANY (SELECT 1, 2), ARRAY(SELECT 1), -(1::int), -(-1)::int FROM t0",
	"SELECT DISTINCT ON (a) a, t0 IS NULL, 'ok'::mood, '{ok}'::mood[] FROM t0 ORDER BY a DESC, b NULLS FIRST LIMIT $1::int OFFSET 2",
	"SELECT sum(a) FILTER (WHERE b > 0) OVER (w ROWS BETWEEN 1 PRECEDING AND UNBOUNDED FOLLOWING EXCLUDE TIES), rank() OVER w FROM t0 WINDOW w AS (PARTITION BY b ORDER BY k)",
	"SELECT count(*) OVER (ORDER BY k RANGE UNBOUNDED PRECEDING), min(a) OVER (ORDER BY k GROUPS BETWEEN CURRENT ROW AND 2 FOLLOWING) FROM t0",
	"WITH RECURSIVE r (n) AS (VALUES (1) UNION ALL SELECT n + 1 FROM r WHERE n < 5) TABLE r EXCEPT (SELECT 1 LIMIT 1) INTERSECT ALL SELECT 2 ORDER BY 1",
	"SELECT * FROM t0 FULL JOIN (t1 CROSS JOIN generate_series(1, 3) g) USING (k), unnest(ARRAY[1]) WITH ORDINALITY",
	"SELECT to_json(x) FROM t0 LEFT JOIN LATERAL (SELECT b) x ON true",
	"SELECT a, GROUPING(a) FROM t0 GROUP BY GROUPING SETS ((a, b), (), ROLLUP (k))",
	"SELECT pg_char_to_encoding('a'), pg_encoding_to_char(6), version(), pg_is_other_temp_schema(1), pg_function_is_visible(1)",
	"SELECT k FROM t0 LIMIT 1 + 1",
	"SELECT k FROM t0 FOR UPDATE OF t0 NOWAIT",
}

// writeCases has writes, and whether the engine gets them without a second parse.
var writeCases = map[string]bool{
	"INSERT INTO t0 DEFAULT VALUES RETURNING (a + 1) * 2":                                       true,
	"INSERT INTO t0 VALUES (1, DEFAULT), ($1, -2) ON CONFLICT DO NOTHING":                       true,
	"INSERT INTO t0 (b, k) OVERRIDING SYSTEM VALUE VALUES (1, 2) RETURNING *":                   true,
	"INSERT INTO t0 OVERRIDING USER VALUE VALUES (length('é')) ON CONFLICT (k) DO NOTHING":      true,
	"INSERT INTO t0 VALUES (1) ON CONFLICT (k, (a + 1)) WHERE b > 0 DO NOTHING":                 true,
	"INSERT INTO t0 VALUES (1) ON CONFLICT ON CONSTRAINT c DO UPDATE SET a = 1, b = DEFAULT":    true,
	"INSERT INTO t0 AS é VALUES (1) ON CONFLICT (k) DO UPDATE SET a = excluded.a WHERE é.b > 0": true,
	"UPDATE t0 excluded SET (a, b) = (excluded.b, DEFAULT) WHERE (k, a) > (1, $1)":              true,
	"UPDATE t0 é SET a = (a IS DISTINCT FROM b)::int, k = 2 RETURNING k, a AS x, 'ok'::mood":    true,
	"DELETE FROM t0": true,
	"DELETE FROM t0 x WHERE k IN (1, 2) AND a IS DISTINCT FROM 1 RETURNING x.*": true,

	"INSERT INTO t0 SELECT 1": true,
	"INSERT INTO t0 VALUES (1, 2), ((SELECT 1), DEFAULT) ON CONFLICT (k) DO UPDATE SET a = 1":    true,
	"WITH w (é) AS (SELECT 1) INSERT INTO t0 (k, a) SELECT é, 2 FROM w RETURNING k":              true,
	"WITH w AS (SELECT 1) INSERT INTO t0 (k) VALUES (1)":                                         true,
	"WITH w AS (SELECT 1) DELETE FROM t0":                                                        true,
	"UPDATE t0 SET k = 3, (a, b) = (SELECT 1, 2) WHERE k = 1":                                    true,
	"UPDATE t0 SET a = (SELECT max(a) FROM t1), b = b + 1 RETURNING b":                           true,
	"UPDATE t0 SET a = t1.a + t0.b, b = 1 FROM t1, t2 JOIN t3 USING (k) WHERE t1.k = t0.k":       true,
	"DELETE FROM t0 USING t1 WHERE t1.a IS DISTINCT FROM t0.a":                                   true,
	"DELETE FROM t0 WHERE k = 1 AND (a, b) = (1, 2) AND (EXISTS (SELECT 1) AND a > 0 AND b > 0)": true,
	"MERGE INTO t0 USING t1 JOIN t2 USING (k) ON t0.k = t1.k WHEN MATCHED THEN DELETE":           true,
	"MERGE INTO t0 USING t1 ON t0.k = t1.k WHEN MATCHED AND t1.a > 0 THEN UPDATE SET a = DEFAULT, b = t1.b WHEN MATCHED THEN DO NOTHING " +
		"WHEN NOT MATCHED AND t1.a = 1 THEN INSERT DEFAULT VALUES WHEN NOT MATCHED THEN INSERT VALUES (t1.k, DEFAULT, 2)": true,

	"INSERT INTO t0 VALUES (1) ON CONFLICT (k) DO UPDATE SET a = (SELECT 1)": true,
	"DELETE FROM t0 RETURNING (SELECT 1)":                                    false,
	"DELETE FROM t0 WHERE k = (SELECT k FROM t0 LIMIT 1 FOR UPDATE)":         true,
	"EXPLAIN DELETE FROM t0":                                                 false,
}

// TestTreesEqualTheirTexts checks that the engine gets the statement that DuckDB and authorization read.
func TestTreesEqualTheirTexts(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	kalam := s.connect()
	kalam.MustExec("CREATE TYPE mood AS ENUM ('ok')")
	for _, name := range []string{"t0", "t1", "t2", "t3"} {
		kalam.MustExec("CREATE TABLE " + name + " (k int PRIMARY KEY, a int, b bigint)")
	}
	g := &queryMaker{Rand: seed.Rand(t)}
	for range seed.Count(t, 200) {
		s.must(s.compareTree(g.query(2, nil, true)))
	}
	for _, sql := range clauseCases {
		s.must(s.compareTree(sql))
	}
	for sql, want := range writeCases {
		if built, err := s.compareWrite(sql); err != nil || built != want {
			t.Errorf("%s: built is %t, %v", sql, built, err)
		}
	}
	f, translated, writes, searches := functionCases{values: map[string][]string{}}, 0, 0, 0
	for _, line := range readLines(t, "functions.txt") {
		if m := valuesLine.FindStringSubmatch(line); m != nil {
			f.define(m[1], m[2], m[3])
			continue
		}
		for n := range 12 {
			sql, _, _ := f.combination(caseMode.ReplaceAllString(line, ""), n)
			if err := s.compareTree("SELECT " + strings.TrimPrefix(sql, "SELECT ")); problem.As(err) == nil { // some are invalid
				s.must(err)
				translated++
			}
			if built, _ := s.compareWrite("UPDATE t0 SET a = ((" + sql + ") IS NULL)::int, b = 1 RETURNING " + sql); built {
				writes++
			}
			if built, _ := s.compareWrite("UPDATE t0 SET a = ((" + sql + ") IS NULL)::int FROM t1 WHERE t1.k = t0.k AND (" + sql + ") IS NULL"); built {
				searches++
			}
		}
	}
	if translated < 2000 || writes < 2000 || searches < 2000 {
		t.Errorf("only %d function cases were translated, %d as writes and %d as searches", translated, writes, searches)
	}
}

func (s *server) translate(sql string) (*pgsql.Statement, error) {
	return pgsql.Translate(sql, pgsql.Options{
		Zone: time.UTC, Functions: func(string) []pgfunc.Signature { return nil }, Effects: func(string) []string { return nil },
		Catalog: &pgcatalog.View{
			Catalog: s.engine.Materializer.Catalog(), Caller: identity.Root, Path: []string{"public"},
			Computed: func(_, _ string) *duck.Computed { return nil },
		},
	})
}

// compareWrite reports whether a write is built from its tree.
func (s *server) compareWrite(sql string) (built bool, _ error) {
	st, err := s.translate(sql)
	if err != nil || sqltree.Write(st.Write) == nil {
		return false, err
	}
	pieces, err := parse.Split(st.SQL)
	if err != nil {
		return false, err
	}
	got, err := parse.Parse(pieces[0].WithTree(st.Write, sqltree.Write(st.Write)))
	want, parseErr := parse.Parse(pieces[0])
	clearPositions(reflect.ValueOf(want.Statement))
	if err != nil {
		return false, err
	}
	plain := reflect.New(reflect.TypeOf(got.Statement)).Elem()
	plain.Set(reflect.ValueOf(got.Statement))
	eachClause(plain, func(c *parse.Clause) {
		if text := c.Of(got.Text); !c.Empty() && (c.Tree == nil || got.Text == st.SQL && c.Tree.String() != strings.TrimSpace(text)) {
			s.t.Errorf("%s\nthe tree of %s is %v", st.SQL, text, c.Tree)
		}
		c.Tree = nil
	})
	got.Statement = plain.Interface().(parse.Statement)
	if parseErr != nil || !reflect.DeepEqual(got.Statement, want.Statement) {
		s.t.Errorf("%s\n got %+v\nwant %+v, %v", st.SQL, got.Statement, want.Statement, parseErr)
	}
	return true, err
}

// eachClause calls f with the clauses in an addressable value.
func eachClause(v reflect.Value, f func(*parse.Clause)) {
	switch {
	case v.Type() == reflect.TypeFor[parse.Clause]():
		f(v.Addr().Interface().(*parse.Clause))
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			eachClause(v.Index(i), f)
		}
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			eachClause(field, f)
		}
	}
}

// compareTree returns the error of the translation.
func (s *server) compareTree(sql string) error {
	st, err := s.translate(sql)
	if err != nil {
		return err
	}
	built := sqltree.Built(st.Query, st.SQL)
	compare := func(text string, convert func() (*parse.Relational, error)) {
		got, err := convert()
		want, parseErr := parse.ParseRelational(text)
		if parseErr == nil {
			want.Respelled = false // the parser cannot know that all aliases are quoted
			clearPositions(reflect.ValueOf(want))
		}
		if (err == nil) != (parseErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
			s.t.Errorf("%s\n got %+v, %v\nwant %+v, %v", text, got, err, want, parseErr)
		}
	}
	compare(st.SQL, func() (*parse.Relational, error) { return sqltree.Relational(st.Query) })
	compare(built.Template.Text, built.Query)
	return nil
}

// clearPositions removes the positions of the enums in a value.
func clearPositions(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		clearPositions(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			clearPositions(v.Index(i))
		}
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[datum.Enum]() {
			v.FieldByName("Position").SetZero()
		}
		for _, field := range v.Fields() {
			clearPositions(field)
		}
	}
}

// TestTranslationIsNotParsedAgain uses an alias that parse.ParseRelational refuses.
func TestTranslationIsNotParsedAgain(t *testing.T) {
	t.Parallel()
	kalam := startServer(t).connect()
	kalam.MustExec("CREATE TABLE t (k text PRIMARY KEY, a int)")
	const sql = "SELECT semi.a FROM t AS semi WHERE (k, a) = ('x', 1)"
	if _, err := parse.ParseRelational(sql); err == nil {
		t.Fatal("the parser accepts the query")
	}
	if plan := exactResult(kalam.Exec("EXPLAIN " + sql)); strings.Contains(plan, "DuckDB") || !strings.Contains(strings.ToLower(plan), `"key`) {
		t.Errorf("the plan is %s", plan)
	}
}

// TestSearchIsNotParsedAgain uses the same alias in the queries that writes and locking clauses compose.
func TestSearchIsNotParsedAgain(t *testing.T) {
	t.Parallel()
	kalam := startServer(t).connect()
	kalam.MustExec("CREATE TABLE t (k int PRIMARY KEY, a int); CREATE TABLE u (k int PRIMARY KEY, a int)")
	kalam.MustExec("INSERT INTO t VALUES (1, 0); INSERT INTO u VALUES (1, 10), (2, 20), (3, 30)")
	for _, c := range []struct{ sql, rows string }{
		{"UPDATE t SET a = semi.a FROM u AS semi WHERE semi.k = t.k AND t.k = 1", "1:10"},
		{"UPDATE t SET a = (SELECT semi.a FROM u AS semi WHERE semi.k = 2) WHERE k = 1", "1:20"},
		{"INSERT INTO t SELECT * FROM u AS semi WHERE k = 2", "1:20 2:20"},
		{"INSERT INTO t VALUES (4, (SELECT a FROM u AS semi WHERE k = 1))", "1:20 2:20 4:10"},
		{"WITH w AS (SELECT * FROM u AS semi WHERE k = 1) INSERT INTO t SELECT 5, a FROM w", "1:20 2:20 4:10 5:10"},
		{"DELETE FROM t USING u AS semi WHERE semi.k = t.k AND t.k = 1", "2:20 4:10 5:10"},
		{"MERGE INTO t USING (SELECT * FROM u AS semi WHERE k IN (2, 3)) s ON s.k = t.k " +
			"WHEN MATCHED AND s.a > 0 THEN UPDATE SET a = t.a + s.a WHEN NOT MATCHED THEN INSERT VALUES (s.k, s.a)", "2:40 3:30 4:10 5:10"},
		{"MERGE INTO t USING u JOIN u AS semi ON semi.k = u.k AND u.k = 3 ON t.k = u.k WHEN MATCHED THEN DELETE", "2:40 4:10 5:10"},
		{"UPDATE t SET (a, k) = (SELECT semi.a, t.k + semi.k FROM u AS semi WHERE semi.k = 3) WHERE k = 5", "2:40 4:10 8:30"},
		{"SELECT semi.a FROM t AS semi WHERE k = 2 ORDER BY a LIMIT 1 FOR UPDATE", "2:40 4:10 8:30"},
	} {
		kalam.MustExec("CLEAR STATISTICS")
		kalam.MustExec(c.sql)
		const byKey = "SELECT count(*) FROM system.statement_statistics WHERE query LIKE '%semi%' AND access_path = 'key'"
		if got := exactResult(kalam.Exec(byKey)); !strings.Contains(got, `[["1"]]`) {
			t.Errorf("%s does not read by key: %s", c.sql, exactResult(kalam.Exec("SELECT query, access_path, scan_reason FROM system.statement_statistics")))
		}
		if got := exactResult(kalam.Exec("SELECT string_agg(k || ':' || a, ' ' ORDER BY k) FROM t")); !strings.Contains(got, `"`+c.rows+`"`) {
			t.Errorf("after %s, the rows are %s", c.sql, got)
		}
	}
}
