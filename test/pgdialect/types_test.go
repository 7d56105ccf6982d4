package pgdialect

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/process"
)

// expect compares the last rows of a script, or the SQLSTATE of its error.
func expect(t *testing.T, c *pgconn.PgConn, sql, want string) {
	t.Helper()
	var got string
	results, err := c.Exec(t.Context(), sql).ReadAll()
	if err != nil {
		got = pgtest.SQLState(err)
	} else {
		got = fmt.Sprintf("%s", results[len(results)-1].Rows)
	}
	if got != want {
		t.Errorf("%s\n got %s %v\nwant %s", sql, got, err, want)
	}
}

func TestCharArrayRoundTrip(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE TABLE t (c char(4), a char(4)[]); INSERT INTO t VALUES ('x', '{x}')", "[]")
	for _, array := range []string{"a", "ARRAY[c]", "array_agg(c)"} {
		read := c.ExecParams(t.Context(), "SELECT "+array+" FROM t", nil, nil, nil, nil).Read()
		must(t, read.Err)
		expect(t, c, fmt.Sprintf("SELECT count(*) FROM t WHERE a = '%s'", read.Rows[0][0]), "[[1]]")
		expect(t, c, fmt.Sprintf("UPDATE t SET a = '%s' RETURNING a @> '{x}'", read.Rows[0][0]), "[[t]]")
	}
}

func TestDeclaredTypesThroughInterfaces(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s, ctx := startProcess(t), t.Context()
	c := connect(t, urlOf(s))
	expect(t, c, `CREATE DOMAIN port AS int NOT NULL DEFAULT 80 CHECK (VALUE > 0); CREATE TYPE pair AS (n int, s varchar(2));
		CREATE TABLE t (ip inet PRIMARY KEY, port port, p pair, v decimal(65,30)) WITH (partitions = 1)`, "[]")
	producer, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka), kgo.DefaultProduceTopic("default.t"))
	must(t, err)
	defer producer.Close()
	client := process.Client{URL: s.URL}
	post := func(row string) error {
		return client.Call(ctx, "POST", "/v1/tables/default/t/rows", "application/json", strings.NewReader(row), nil, new(json.RawMessage))
	}
	produce := func(row string) error { return producer.ProduceSync(ctx, kgo.StringRecord(row)).FirstErr() }
	must(t, post(`{"ip": "::0010", "p": "( 1,a)"}`))
	must(t, produce(`{"ip": "::9/128"}`))
	for _, row := range []string{
		`{"ip": "x"}`, `{"ip": "::1", "port": 0}`, `{"ip": "::1", "port": null}`, `{"ip": "::1", "p": "(1,abc)"}`, `{"ip": "::1", "v": "1e-25"}`,
	} {
		if post(row) == nil || produce(row) == nil {
			t.Errorf("%s was accepted", row)
		}
	}
	expect(t, c, "SELECT ip, port, p FROM t ORDER BY ip", "[[::9 80 ] [::10 80 (1,a)]]")

	dump, err := c.Exec(ctx, "SHOW CREATE ALL").ReadAll()
	must(t, err)
	expect(t, c, "DROP TABLE t; DROP DOMAIN port; DROP TYPE pair", "[]")
	for _, statement := range dump[0].Rows {
		body, _ := json.Marshal(map[string]string{"sql": string(statement[0])})
		must(t, client.Call(ctx, "POST", "/v1/sql", "application/json", bytes.NewReader(body), nil, new(json.RawMessage)))
	}
	expect(t, c, "SHOW CREATE ALL", fmt.Sprintf("%s", dump[0].Rows))
	expect(t, c, "INSERT INTO t VALUES ('::1', 0)", "23514")
}

// Kalam sends the same bytes as PostgreSQL, and reads them back.
func TestBinaryFormsOfDeclaredTypes(t *testing.T) {
	kalam, postgres, ctx := connect(t, startKalam(t)), connect(t, pgtest.Start(t).URL()), t.Context()
	var answers []string
	for _, c := range []*pgconn.PgConn{kalam, postgres} {
		expect(t, c, `CREATE TYPE event AS (n int8, b bytea, at timestamptz, l text[], ip inet);
			CREATE TABLE t (e event, ip cidr, mac macaddr, b bit(9), r int4range, v decimal(65,30));
			INSERT INTO t VALUES ((NULL, '\x00', '2026-01-01 00:00Z', '{"a b"}', '::1'), '10/8', '010203040506', '101000001', '[1,2]', 1.5)`, "[]")
		binary := []int16{1}
		sent := c.ExecParams(ctx, "SELECT * FROM t", nil, nil, nil, binary).Read()
		must(t, sent.Err)
		read := c.ExecParams(ctx, "INSERT INTO t VALUES ($1, $2, $3, $4, $5, $6) RETURNING *", sent.Rows[0], nil, binary, nil).Read()
		must(t, read.Err)
		answers = append(answers, fmt.Sprintf("%x %s", sent.Rows, read.Rows))
	}
	if answers[0] != answers[1] {
		t.Errorf("got  %s\nwant %s", answers[0], answers[1])
	}
}

func TestLongValuesBesideEarlierLargeOnes(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	url, ctx := startKalam(t), t.Context()
	c := connect(t, url)
	expect(t, c, "CREATE TABLE t (id int PRIMARY KEY, v numeric, was numeric, copied numeric, k numeric UNIQUE DEFERRABLE)", "[]")
	expect(t, c, "CREATE ROLE writer; GRANT INSERT ON t TO writer", "[]")
	expect(t, c, "INSERT INTO t VALUES (0, 1.5, 1e27)", "[]")
	expect(t, c, "UPDATE t SET v = 2.5, was = 1", "[]")

	var writers sync.WaitGroup
	for id := 1; id <= 4; id++ {
		own := connect(t, url)
		writers.Go(func() {
			expect(t, own, fmt.Sprintf("BEGIN; SET ROLE writer; INSERT INTO t VALUES (%d, 0.30000000000000004); COMMIT", id), "[]")
		})
	}
	writers.Wait()
	_, err := c.CopyFrom(ctx, strings.NewReader("5\t1\n6\t1.2345678901234567e-05\n"), "COPY t (id, copied) FROM STDIN")
	must(t, err)

	expect(t, c, "SELECT sum(v), sum(copied) FROM t", "[[3.70000000000000016 1.000012345678901234567]]")
	expect(t, c, "UPDATE t SET was = 1e-11, k = 1e-11, v = 1e-22 WHERE id = 0", "[]")
	expect(t, c, "SELECT v, was = 1e27, was = 1e-11 FROM CHANGES(t) WHERE id = 0 ORDER BY v",
		"[[0.0000000000000000000001 f t] [1.5 t f] [2.5 f f]]")
}

func TestRefusedCopyOfALongValue(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE TABLE t (id int PRIMARY KEY, a numeric, b numeric); CREATE ROLE writer; GRANT ALL ON t TO writer", "[]")
	expect(t, c, "ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (id > 0)", "[]")
	expect(t, c, "SET ROLE writer", "[]")
	const fine = "0.1234567890123456789"
	if _, err := c.CopyFrom(t.Context(), strings.NewReader("0\t"+fine+"\n"), "COPY t (id, a) FROM STDIN"); pgtest.SQLState(err) != "42501" {
		t.Fatalf("got %v, want a refusal by the policy", err)
	}
	if tag, err := c.CopyFrom(t.Context(), strings.NewReader("1\t"+fine+"\n"), "COPY t (id, b) FROM STDIN"); err != nil || tag.RowsAffected() != 1 {
		t.Fatalf("got %s, %v", tag, err)
	}
	expect(t, c, "UPDATE t SET a = 1e20 RETURNING b", "[["+fine+"]]")
}

func TestNumericIsNotRoundedSilently(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE TABLE t (v numeric); CREATE TABLE s (f float8); INSERT INTO s VALUES (1.5e-25)", "[]")
	expect(t, c, "CREATE FUNCTION same(x numeric) RETURNS numeric LANGUAGE plpgsql AS 'BEGIN RETURN x; END'", "[]")
	expect(t, c, "CREATE TABLE small (v numeric); INSERT INTO small VALUES (1)", "[]")
	for rows, want := range map[string]string{
		"SELECT 1 + f::numeric FROM s":                                   "1 + 1.5e-25",
		"VALUES (same(1e-25))":                                           "1e-25",
		"VALUES ('1e-25'::jsonb::numeric)":                               "1e-25",
		"SELECT sum(f::numeric) FROM s":                                  "1.5e-25",
		"SELECT DISTINCT f::numeric FROM s":                              "1.5e-25",
		"SELECT f::numeric FROM s GROUP BY 1":                            "1.5e-25",
		"SELECT 1 UNION ALL SELECT abs(f::numeric) FROM s":               "1 + 1.5e-25",
		"WITH q AS (SELECT same(1e-25) AS x) SELECT x FROM q":            "1e-25",
		"SELECT x FROM (VALUES (1), ((SELECT f::numeric FROM s))) q (x)": "1 + 1.5e-25",
		"SELECT v * 1e-15 * 1e-15 FROM small":                            "1e-30",
	} {
		expect(t, c, "DELETE FROM t", "[]")
		if _, err := c.Exec(t.Context(), "INSERT INTO t "+rows).ReadAll(); pgtest.SQLState(err) != "22003" { // DuckDB cannot hold it
			must(t, err)
			expect(t, c, "SELECT sum(v) = "+want+" FROM t -- "+rows, "[[t]]")
		}
	}
}

func TestCopyKeepsDigitsInArraysAndGeneratedColumns(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE TABLE t (a numeric, l numeric[], g numeric GENERATED ALWAYS AS (a * 2) STORED)", "[]")
	_, err := c.CopyFrom(t.Context(), strings.NewReader("1\t{1}\n0.30000000000000004\t{1e-20}\n"), "COPY t (a, l) FROM STDIN")
	must(t, err)
	expect(t, c, "SELECT sum(g), sum(l[1]) FROM t", "[[2.60000000000000008 1.00000000000000000001]]")
}

func TestDumpKeepsGrownNumerics(t *testing.T) {
	t.Parallel()
	s, ctx := startProcess(t), t.Context()
	c, client := connect(t, urlOf(s)), process.Client{URL: s.URL}
	expect(t, c, "CREATE TABLE t (a numeric, b numeric[] DEFAULT '{0.00012345678901234567}')", "[]")
	expect(t, c, "INSERT INTO t VALUES (0.30000000000000004)", "[]")
	dump, err := c.Exec(ctx, "SHOW CREATE ALL").ReadAll()
	must(t, err)
	expect(t, c, "DROP TABLE t", "[]")
	for _, statement := range dump[0].Rows {
		body, _ := json.Marshal(map[string]string{"sql": string(statement[0])})
		must(t, client.Call(ctx, "POST", "/v1/sql", "application/json", bytes.NewReader(body), nil, new(json.RawMessage)))
	}
	expect(t, c, "SHOW CREATE ALL", fmt.Sprintf("%s", dump[0].Rows))
	expect(t, c, "INSERT INTO t VALUES (0.00012345678901234567, '{1.5}'), (19.99, DEFAULT)", "[]")
	expect(t, c, "SELECT a, b FROM t ORDER BY a", "[[0.00012345678901234567 {1.5}] [19.99 {0.00012345678901234567}]]")
}
