package pgdialect

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

func TestRowsByCitextKey(t *testing.T) {
	s := startTriggered(t)
	expect(t, s.conn, `CREATE EXTENSION citext; CREATE TABLE people (name citext PRIMARY KEY, n int);
		CREATE TABLE tags (shop int, name citext, n int, PRIMARY KEY (shop, name));
		CREATE TABLE own (name citext PRIMARY KEY, n int) WITH (type = 'user');
		CREATE TABLE later (name citext, n int); ALTER TABLE later ADD PRIMARY KEY (name)`, "[]")
	for table, prefix := range map[string]string{"people": "/", "tags": "/7/", "own": "/", "later": "/"} {
		for _, c := range []struct{ path, body, want string }{
			{"?mode=upsert", `{"name": "Ann", "n": 1}`, "[1]"},
			{prefix + "ANN", "", `["Ann",1]`},
			{"?mode=upsert", `{"name": "anN", "n": 2}`, "[1]"},
			{prefix + "ann", "", `["anN",2]`},
			{"?mode=patch", `{"name": "ANN", "n": 3}`, "[1]"},
			{prefix + "Ann", "", `["anN",3]`},
			{"", `{"name": "ANN"}`, "duplicate_key"},
			{"?mode=patch", `{"name": "Bob", "n": 4}`, "key_not_found"},
			{"?mode=delete", `{"name": "aNN"}`, "[1]"},
			{prefix + "ann", "", "key_not_found"},
		} {
			method, reply := "POST", json.RawMessage{}
			if c.body == "" {
				method = "GET"
			} else if table == "tags" {
				c.body = `{"shop": 7, ` + c.body[1:]
			}
			err := s.Call(t.Context(), method, "/v1/tables/default/"+table+"/rows"+c.path, "application/json", strings.NewReader(c.body), nil, &reply)
			got := gjson.GetBytes(reply, "[row.name,row.n,row_count]").Raw
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, c.want) {
				t.Errorf("%s%s %s: got %s, want %s", table, c.path, c.body, got, c.want)
			}
		}
	}
}

func TestPurgeWarnsOfCaseInCitext(t *testing.T) {
	config, err := pgconn.ParseConfig(startKalam(t))
	must(t, err)
	var warnings string
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { warnings += n.Message }
	c, err := pgconn.ConnectConfig(t.Context(), config)
	must(t, err)
	defer c.Close(t.Context())
	expect(t, c, "CREATE EXTENSION citext; CREATE TABLE people (name text PRIMARY KEY, email citext)", "[]")
	for condition, warns := range map[string]bool{"email = 'ANN'": true, "lower(email) = 'ann'": false, "name = 'ANN'": false} {
		warnings = ""
		must(t, c.Exec(t.Context(), "PURGE FROM people WHERE "+condition).Close())
		if strings.Contains(warnings, "compare lower(email)") != warns {
			t.Errorf("%s: got the warnings %q", condition, warnings)
		}
	}
}

func TestUniqueKeyRefusesNestedCitext(t *testing.T) {
	t.Parallel()
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE EXTENSION citext; CREATE TYPE tagged AS (tag citext); CREATE TABLE t (id int PRIMARY KEY, pair tagged)", "[]")
	for _, sql := range []string{
		"CREATE TABLE u (pair tagged UNIQUE)", "CREATE TABLE u (pair tagged PRIMARY KEY)", "CREATE UNIQUE INDEX ON t (pair)", "ALTER TABLE t ADD UNIQUE (pair)",
	} {
		expect(t, c, sql, "0A000")
	}
	expect(t, c, "CREATE UNIQUE INDEX ON t (lower((pair).tag)); INSERT INTO t VALUES (1, ROW('a'))", "[]")
	expect(t, c, "INSERT INTO t VALUES (2, ROW('A'))", "23505")
}

// TestDumpedCitextKeepsItsMeaning evaluates printed definitions on both servers, with the search_path of a dump.
func TestDumpedCitextKeepsItsMeaning(t *testing.T) {
	kalam, postgres := connect(t, startKalam(t)), connect(t, pgtest.Start(t).URL())
	for _, c := range []*pgconn.PgConn{kalam, postgres} {
		expect(t, c, `CREATE EXTENSION citext; CREATE TABLE t (id int PRIMARY KEY, e citext, f citext, s text);
			INSERT INTO t VALUES (1, 'A', 'a', 'A'); CREATE TABLE u (g citext); INSERT INTO u VALUES ('a'), ('B');
			CREATE TABLE w (id bigint, e citext); INSERT INTO w VALUES (1, 'a'), (2, 'b'); SET search_path = ''`, "[]")
	}
	holds := func(definition, printed, query string) {
		t.Helper()
		must(t, kalam.Exec(t.Context(), "BEGIN; SET LOCAL search_path = public; "+definition+"; SET LOCAL search_path = ''").Close())
		results, err := kalam.Exec(t.Context(), printed+"; ROLLBACK").ReadAll()
		must(t, err)
		query = strings.Replace(query, "$1", strings.TrimSuffix(string(results[0].Rows[0][0]), ";"), 1)
		expect(t, postgres, query, "[[t]]")
		expect(t, kalam, query, "[[t]]")
	}
	for _, condition := range []string{
		"e = f AND e LIKE 'a' AND e !~ 'B'", "e IN ('a', 'b')", "e BETWEEN 'a' AND f", "e = ANY ('{a}')",
		"nullif(e, 'a') IS NULL", "nullif(e, 'b')::text = 'A'", "nullif(nullif(e, 'b'), f) IS NULL", "nullif(s, 'a') = 'A'",
		"e IS NOT DISTINCT FROM f", "NOT 'a' IS DISTINCT FROM e", "s IS DISTINCT FROM f",
		"CASE e WHEN 'b' THEN false WHEN f THEN true END",
		"(e, id) = (f, 1)", "(s, e) <= ('A', 'a') AND (e, id) > (f, 0)", "(id, e) IN ((1, 'a'), (2, 'b'))", "(e, id) IS NOT DISTINCT FROM (f, 1)",
		"strpos(e, 'a') = 1 AND strpos(s, 'a') = 0", "replace(e, f, 'x') = 'x'", "regexp_replace(e, 'a', 'x') = 'x'",
		"e IN (SELECT g FROM u)", "(e, 1) IN (SELECT g, 1 FROM u)", "(e, 1) = (SELECT g, 1 FROM u WHERE g::text = 'a')",
		"EXISTS (SELECT 1 FROM u WHERE g IN ('A', 'x') AND nullif(g, 'A') IS NULL AND g = 'A')", "(SELECT max(g)::text FROM u) = 'B'",
	} {
		holds("CREATE VIEW v AS SELECT "+condition+" FROM t", "SELECT pg_get_viewdef('public.v')", "$1")
		if !strings.HasPrefix(condition, "(e, 1)") && !strings.Contains(condition, "max") { // a policy cannot have these
			holds("CREATE FUNCTION yes() RETURNS bool RETURN true; CREATE POLICY p ON t USING (yes() AND "+condition+")",
				"SELECT replace(qual, 'public.yes()', 'true') FROM pg_policies", "SELECT $1 FROM public.t")
		}
		if !strings.Contains(condition, "SELECT") {
			holds("ALTER TABLE t ADD CONSTRAINT k CHECK ("+condition+")", "SELECT pg_get_expr(conbin, conrelid) FROM pg_constraint WHERE conname = 'k'", "SELECT $1 FROM public.t")
		}
	}
	for _, query := range []string{
		"SELECT e::text = 'A' AND e = 'a' FROM t JOIN w USING (e)", "SELECT e::text = 'a' FROM t RIGHT JOIN w USING (e) WHERE s = 'A'",
		"SELECT string_agg(e::text, '' ORDER BY e) = 'Ab' FROM t FULL JOIN w USING (e)", "SELECT pg_typeof(id)::text = 'bigint' FROM t NATURAL JOIN w",
		"SELECT to_jsonb(q)->>'e' = 'A' AND a = 1 FROM (SELECT * FROM t NATURAL JOIN w) q(a)",
		"SELECT count(*) = 1 FROM t JOIN w USING (e, id) JOIN (SELECT g AS e FROM u) USING (e) JOIN (SELECT 1 AS id) n USING (id) GROUP BY e",
		"SELECT j.e = 'a' FROM (t NATURAL JOIN w) j JOIN u k(e) USING (e)", "SELECT j.x = 'a' FROM (t JOIN u k(e) USING (e)) j(x)",
		"SELECT both_sides.e::text = 'A' FROM t JOIN w USING (e) AS both_sides", "SELECT true AS e FROM t JOIN w USING (e) ORDER BY e",
		"SELECT EXISTS (SELECT FROM u t WHERE g = e) FROM t JOIN w USING (e) NATURAL JOIN (SELECT 1 AS one) n",
		"SELECT count(*) = 0 FROM t JOIN (SELECT 'a'::text AS e) n USING (e)",
	} {
		holds("CREATE VIEW v AS "+query, "SELECT pg_get_viewdef('public.v')", "$1")
	}
	holds("CREATE FUNCTION yes() RETURNS bool RETURN true; CREATE POLICY p ON u USING (yes() AND EXISTS (SELECT 1 FROM t JOIN w USING (e) WHERE e = g))",
		"SELECT replace(qual, 'public.yes()', 'true') FROM pg_policies", "SELECT bool_or($1) FROM public.u")
}

// TestDumpedBodiesCompareCitext creates printed routines on both servers, with the search_path of a dump.
func TestDumpedBodiesCompareCitext(t *testing.T) {
	kalam, postgres := connect(t, startKalam(t)), connect(t, pgtest.Start(t).URL())
	for _, c := range []*pgconn.PgConn{kalam, postgres} {
		expect(t, c, `CREATE EXTENSION citext; CREATE TABLE t (e citext, n int); INSERT INTO t VALUES ('A', 0);
			CREATE TABLE u (e citext); INSERT INTO u VALUES ('a'); SET search_path = ''`, "[]")
	}
	for _, body := range []string{
		"RETURN x = 'A' AND f.x IN ('A', 'B') AND strpos($1, 'A') = 1",
		"RETURN (SELECT count(*) = 1 FROM t JOIN u USING (e) WHERE e = x)",
		"BEGIN ATOMIC UPDATE t SET n = 7 WHERE e BETWEEN x AND x; SELECT n = 7 FROM t NATURAL JOIN u; END",
		"BEGIN ATOMIC INSERT INTO u SELECT e FROM t WHERE e LIKE x; DELETE FROM u WHERE e = x AND e::text = 'A' RETURNING true; END",
	} {
		must(t, kalam.Exec(t.Context(), "BEGIN; SET LOCAL search_path = public; CREATE FUNCTION f(x citext) RETURNS bool "+body+"; SET LOCAL search_path = ''").Close())
		results, err := kalam.Exec(t.Context(), "SELECT pg_get_functiondef(oid), pg_get_function_sqlbody(oid) FROM pg_proc WHERE proname = 'f'; ROLLBACK").ReadAll()
		must(t, err)
		printed := results[0].Rows[0]
		for _, c := range []*pgconn.PgConn{kalam, postgres} {
			for _, create := range []string{string(printed[0]), "CREATE FUNCTION public.f(x public.citext) RETURNS bool " + string(printed[1])} {
				expect(t, c, "BEGIN; "+create, "[]")
				expect(t, c, "SELECT public.f('a')", "[[t]]")
				expect(t, c, "ROLLBACK", "[]")
			}
		}
	}
}
