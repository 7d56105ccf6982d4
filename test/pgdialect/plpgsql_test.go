package pgdialect

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/process"
)

func wantRefusal(t *testing.T, err error, want string) {
	t.Helper()
	r, ok := errors.AsType[*process.RefusedError](err)
	if !ok {
		t.Errorf("got %v, want %s", err, want)
	} else if got := fmt.Sprintln(r.Status, r.Reply.Code, r.Reply.SQLState, r.Reply.Detail, r.Reply.Context); !strings.HasPrefix(got, want) || strings.Contains(got, "secret") {
		t.Errorf("got %s (%v), want %s", got, err, want)
	}
}

func TestBodiesOverHTTP(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	client, ctx := process.Client{URL: startProcess(t).URL}, t.Context()
	results, err := client.SQL(ctx, "CREATE TABLE t (id SERIAL PRIMARY KEY); DO $$ BEGIN FOR i IN 1..500 LOOP RAISE NOTICE '%', i / 2; END LOOP; END $$; SELECT 1")
	must(t, err)
	if w := results[1].Warnings; len(w) != 101 || w[2] != "1" || results[2].Warnings != nil {
		t.Errorf("the warnings are %q, and then %q", w, results[2].Warnings)
	}
	const ignoring = "; EXCEPTION WHEN OTHERS THEN NULL"
	for _, c := range []struct{ body, want string }{
		{"RAISE 'no' USING DETAIL = 'why'", "400 raised P0001 why PL/pgSQL function inline_code_block line 1 at RAISE"},
		{"RAISE SQLSTATE 'PT402'", "402 raised PT402"},
		{"RAISE SQLSTATE 'PT429'", "400 raised PT429"},
		{"RAISE insufficient_privilege", "403 raised 42501"},
		{"SELECT id INTO STRICT s FROM t", "404 raised P0002"},
		{"INSERT INTO t VALUES (1), (1)", "409 duplicate_key 23505 Key (id)=(1) already exists. SQL statement"},
		{"CREATE USER u; CREATE USER u PASSWORD 'a long secret'", "409 duplicate_role 42710"},
		{"SET plpgsql.extra_errors = 'all'", "400 unsupported"},
		{"CREATE FUNCTION f() RETURNS text[] LANGUAGE plpgsql AS 'BEGIN RETURN ARRAY[[1]]; END'; a := f()", "400 unsupported"},
		{"a[0] := 1" + ignoring, "400 unsupported"},
		{"LOOP c := NULL; OPEN c FOR SELECT 1; END LOOP" + ignoring, "400 too_expensive"},
		{"s := repeat('x', 100000); FOR i IN 1..2000 LOOP a[i] := s; END LOOP" + ignoring, "400 out_of_memory"},
	} {
		_, err := client.SQL(ctx, "DO $$ DECLARE s text; a text[]; c refcursor; BEGIN "+c.body+"; END $$")
		wantRefusal(t, err, c.want)
	}

	const partial = `{"sql": "DO $$ BEGIN FOR i IN 1..2 LOOP INSERT INTO t DEFAULT VALUES; COMMIT; END LOOP; RAISE 'late'; END $$"}`
	for _, want := range []string{"400 raised", "409 already_applied"} {
		wantRefusal(t, client.Call(ctx, "POST", "/v1/sql", "application/json", strings.NewReader(partial), http.Header{"Idempotency-Key": {"k"}}, nil), want)
	}
	_, err = client.SQL(ctx, "DO $$ BEGIN ASSERT count(*) = 2 FROM t; END $$")
	must(t, err)
}

func TestRetryContinuesAfterStatementsWithoutResults(t *testing.T) {
	s := startProcess(t)
	client, c := process.Client{URL: s.URL}, connect(t, urlOf(s))
	send := func() error {
		const script = `{"sql": "NOTIFY news; DO 'BEGIN INSERT INTO t VALUES (1); END'; INSERT INTO later VALUES (2)"}`
		return client.Call(t.Context(), "POST", "/v1/sql", "application/json", strings.NewReader(script), http.Header{"Idempotency-Key": {"k"}}, nil)
	}
	expect(t, c, "CREATE TABLE t (n int)", "[]")
	wantRefusal(t, send(), "404 unknown_table")
	expect(t, c, "CREATE TABLE later (n int)", "[]")
	must(t, send())
	must(t, send())
	expect(t, c, "SELECT * FROM t, later", "[[1 2]]")
}

func TestAsOfInBodies(t *testing.T) {
	s := startProcess(t)
	client := process.Client{URL: s.URL}
	results, err := client.SQL(t.Context(), `CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t VALUES (1, 1); UPDATE t SET v = 2;
		CREATE FUNCTION past(p text) RETURNS SETOF int LANGUAGE plpgsql AS $$
		DECLARE n int := (SELECT v FROM t AS OF POSITION (p));
		BEGIN
			RETURN NEXT n;
			SELECT x.v + t.v INTO n FROM public.t AS OF POSITION $1 x, t;
			RETURN NEXT n;
			FOR n IN SELECT v FROM t x AS OF POSITION (p) LOOP RETURN NEXT n; END LOOP;
			RETURN QUERY SELECT v FROM t AS OF POSITION (p);
		END $$`)
	must(t, err)
	expect(t, connect(t, urlOf(s)), fmt.Sprintf("SELECT past('%s')", results[1].Position), "[[1] [3] [1] [1]]")
}

func TestCallByNameWithRowsAndLocks(t *testing.T) {
	s := startProcess(t)
	client, c := process.Client{URL: s.URL}, connect(t, urlOf(s))
	expect(t, c, `CREATE TYPE line AS (sku text, n int); CREATE TABLE lines (sku text, n int);
		CREATE FUNCTION place(head line, rest line[]) RETURNS void LANGUAGE sql
		AS 'SELECT pg_advisory_xact_lock(1); INSERT INTO lines SELECT * FROM unnest(head || rest)'`, "[]")
	const body = `{"function": "place", "args": {"head": {"n": 1, "sku": "a"}, "rest": [{"sku": "b", "n": 2}]}}`
	must(t, client.Call(t.Context(), "POST", "/v1/sql", "application/json", strings.NewReader(body), nil, nil))
	expect(t, c, "SELECT *, pg_try_advisory_lock(1) FROM lines ORDER BY n", "[[a 1 t] [b 2 t]]")
}

func TestRecursionSharesItsMemory(t *testing.T) {
	expect(t, connect(t, startKalam(t)), `CREATE FUNCTION deep() RETURNS SETOF text LANGUAGE plpgsql
		AS $$ BEGIN RETURN NEXT repeat('x', 1000000); PERFORM deep(); END $$; SELECT deep()`, "53200")
}

func TestConcatenationCountsItsTemporaries(t *testing.T) {
	c := connect(t, startKalam(t))
	for _, variable := range []string{"int[] := array_agg(1)", "jsonb := jsonb_agg(1)"} {
		block := "DO $$ DECLARE a " + variable + " FROM generate_series(1, 100000); BEGIN PERFORM a%s; END $$"
		expect(t, c, fmt.Sprintf(block, " || a"), "[]")
		expect(t, c, fmt.Sprintf(block, strings.Repeat(" || a", 10)), "53200")
	}
}

func TestResultsOfFunctionsAreExactOrRefused(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE FUNCTION same(x numeric) RETURNS numeric LANGUAGE plpgsql AS 'BEGIN RETURN x; END';
		CREATE FUNCTION listed(x numeric) RETURNS numeric[] LANGUAGE plpgsql AS 'BEGIN RETURN ARRAY[x]; END';
		CREATE FUNCTION member(j jsonb) RETURNS numeric[] LANGUAGE sql AS 'SELECT ARRAY[j::numeric]'`, "[]")
	expect(t, c, "SELECT listed(1 / 3.0), member('1.5')", "[[{0.33333333333333333333} {1.5}]]")
	expect(t, c, "SELECT listed(1e-25)", "22003")
	expect(t, c, "SELECT member('1e-25')", "22003")
	expect(t, c, "CREATE TABLE t AS SELECT same(1e-25)", "22003")
	expect(t, c, "CREATE TABLE t AS SELECT same(1.5), round(same(1e-25), 1)", "[]")
	expect(t, c, "SELECT same = 1.5, round = 0 FROM t", "[[t t]]")
	expect(t, c, `CREATE FUNCTION members(j jsonb) RETURNS TABLE (i int, a numeric[]) STABLE LANGUAGE sql
		AS 'SELECT 1, ARRAY[j::numeric]'; SELECT * FROM members('1e-25')`, "22003")
	expect(t, c, "DO 'DECLARE a numeric[] := listed(1 / 3.0); BEGIN a[2] := 1e-25; ASSERT a[1] = 1 / 3.0 AND a[2] = 1e-25; END'", "[]")
}

func TestOutdatedBodyIsAWarningInKalamsDialect(t *testing.T) {
	client := process.Client{URL: startProcess(t).URL}
	results, err := client.SQL(t.Context(), "CREATE TABLE t (id INT); CREATE FUNCTION f(t) RETURNS text LANGUAGE sql AS 'SELECT $1.name'")
	must(t, err)
	if w := results[1].Warnings; len(w) != 1 {
		t.Errorf("the warnings are %q", w)
	}
}
