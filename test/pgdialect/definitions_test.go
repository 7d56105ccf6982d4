package pgdialect

import (
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestRaiseInDefinitions(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE FUNCTION valid(n int, strict bool) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
			RAISE DEBUG 'checking %', n;
			IF n < 0 THEN RAISE '% is 100%% negative: %', n, strict USING HINT = 'negate it'; END IF;
			IF n = 0 THEN RAISE division_by_zero; END IF;
			IF n = 1 THEN RAISE 'one' USING ERRCODE = 'check_violation'; END IF;
			RETURN n < 100;
		END $$;
		CREATE TABLE t (id int PRIMARY KEY, n int CHECK (valid(n, true))); CREATE TABLE u (n int); CREATE UNIQUE INDEX ON u (valid(n, NULL));
		INSERT INTO t VALUES (1, 5), (2, NULL); INSERT INTO u VALUES (5)`, "[]")
	for sql, want := range map[string]string{
		"INSERT INTO t VALUES (3, -1)":                 "P0001 -1 is 100% negative: t negate it",
		"UPDATE t SET n = n - 7 WHERE id = 1":          "P0001 -2 is 100% negative: t negate it",
		"INSERT INTO u VALUES (-1)":                    "-1 is 100% negative: <NULL>",
		"INSERT INTO t VALUES (3, 0)":                  "22012 division_by_zero",
		"INSERT INTO t VALUES (3, 1)":                  "23514 one",
		"INSERT INTO t VALUES (3, 100)":                "23514",
		"ALTER TABLE t ADD CHECK (valid(n - 9, true))": "-4 is 100% negative: t",
	} {
		e, _ := errors.AsType[*pgconn.PgError](c.Exec(t.Context(), sql).Close())
		if e == nil || !strings.Contains(e.Code+" "+e.Message+" "+e.Hint, want) {
			t.Errorf("%s: got %v, want %s", sql, e, want)
		}
	}
	expect(t, c, "ALTER TABLE t ADD CHECK (valid(n + 1, false)); SELECT count(*) FROM t", "[[2]]")
}

func TestDefaultsReadTheSession(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE SCHEMA s; CREATE TABLE t (
		id int, home text DEFAULT current_schema, client text DEFAULT current_setting('application_name'), pid int DEFAULT pg_backend_pid())`, "[]")
	expect(t, c, "INSERT INTO t (id) VALUES (1); SET search_path = s, public; SET application_name = 'later'; INSERT INTO t (id) VALUES (2)", "[]")
	expect(t, c, "ALTER TABLE t ADD added name DEFAULT current_schema(), ALTER home TYPE varchar(9), ALTER pid TYPE bigint; INSERT INTO t (id) VALUES (3)", "[]")
	expect(t, c, "SELECT home, client, pid = pg_backend_pid(), added FROM t ORDER BY id", "[[public  t s] [s later t s] [s later t s]]")
	expect(t, c, "CREATE TABLE u (n int DEFAULT pg_backend_pid() CHECK (n <> pg_backend_pid()))", "0A000")
}

func TestViewsQualifyTheOperatorsOfCitext(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE EXTENSION citext; CREATE TABLE t (e citext, s text); INSERT INTO t VALUES ('A', 'A'); SET search_path = ''", "[]")
	for condition, want := range map[string]string{
		"e IN ('a', 'b')":               "(e OPERATOR(public.=) 'a' OR e OPERATOR(public.=) 'b')",
		"(e NOT IN ('a', 'b')) IS TRUE": "(e OPERATOR(public.<>) 'a' AND e OPERATOR(public.<>) 'b') IS TRUE",
		"e IN ('a')":                    "(e OPERATOR(public.=) 'a')",
		"e = ANY ('{a}')":               "e OPERATOR(public.=) ANY('{a}')",
		"e IN (SELECT e FROM public.t)": "e OPERATOR(public.=) ANY (SELECT e FROM public.t)",
		"e NOT BETWEEN 'a' AND 'b'":     "(NOT (e OPERATOR(public.>=) 'a' AND e OPERATOR(public.<=) 'b'))",
		"s IN ('a', 'b')":               "s IN ('a', 'b')",
	} {
		expect(t, c, "CREATE OR REPLACE VIEW public.v AS SELECT "+condition+" AS x FROM public.t", "[]")
		expect(t, c, "SELECT split_part(pg_get_viewdef('public.v'), ' AS x', 1)", "[[ SELECT "+want+"]]")
		expect(t, c, "SELECT x = ("+want+") FROM public.v, public.t", "[[t]]")
	}
}

func TestMergeFindsVolatileCalls(t *testing.T) {
	s := startProcess(t)
	for _, call := range []string{"random()", `"random"()`, "RANDOM /* a comment */ ()"} {
		_, err := s.SQL(t.Context(), `CREATE TABLE t (id INT PRIMARY KEY);
			MERGE INTO t USING (SELECT 1 AS i) s ON id = i WHEN NOT MATCHED AND `+call+` < 2 THEN INSERT VALUES (i); DROP TABLE t`)
		must(t, err)
	}
}

func TestLiveQueryEndsWithTheTypesOfItsTranslation(t *testing.T) {
	url := startKalam(t)
	c, live := connect(t, url), connect(t, url)
	expect(t, c, "CREATE TABLE t (id int PRIMARY KEY, n int, other int); INSERT INTO t VALUES (1, 3); CREATE VIEW v AS SELECT id, n FROM t", "[]")
	for _, relation := range []string{"t", "v"} {
		expect(t, c, "ALTER TABLE t ALTER n TYPE int, ALTER other TYPE int", "[]")
		declare := "BEGIN; DECLARE c CURSOR FOR SUBSCRIBE TO SELECT id FROM " + relation + " WHERE n / 2 = 1"
		must(t, live.Exec(t.Context(), declare+"; FETCH 2 c WITH (timeout = '20s')").Close())
		expect(t, c, "ALTER TABLE t ALTER other TYPE bigint", "[]")
		must(t, live.Exec(t.Context(), "FETCH ALL c WITH (timeout = '0s')").Close())
		expect(t, c, "ALTER TABLE t ALTER n TYPE numeric(12, 2)", "[]")
		expect(t, live, "FETCH 100 c WITH (timeout = '5s')", "0A000")
		expect(t, live, "ROLLBACK", "[]")
	}
}

func TestViewsFixRelativeTimes(t *testing.T) {
	s := startProcess(t)
	c := connect(t, urlOf(s))
	expect(t, c, `SET TIME ZONE 'Asia/Tokyo'; CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1); BEGIN;
		CREATE TABLE created AS SELECT now() AS at, current_date AS day, localtime AS time;
		CREATE VIEW v AS SELECT id, 'now'::timestamptz AS at, DATE 'Today' AS day, 'now'::time AS time, TIMESTAMP '13:30 tomorrow' AS due,
			'now'::text::timestamptz AS moving, 'now' AS word FROM t;
		COMMIT`, "[]")
	// Release 0.4 has stored such views.
	_, err := s.SQL(t.Context(), `CREATE VIEW old AS SELECT /* PostgreSQL: "SELECT 'now'::timestamptz AS at, id FROM \"default\".t" */ now() AS "at", "t"."id" FROM "default"."t"`)
	must(t, err)
	expect(t, c, "ALTER TABLE t ALTER id TYPE bigint; SET TIME ZONE 'America/Lima'", "[]")
	expect(t, c, `SELECT v.at = c.at, v.day = c.day, v.time = c.time, due - c.day = '1 day 13:30', moving = now(), word, old.at = now()
		FROM v, created c, old`, "[[t t t t t now t]]")
	expect(t, c, "SELECT pg_get_viewdef('v') ILIKE '%today%', pg_get_viewdef('old') LIKE '%now()%'", "[[f t]]")
}
