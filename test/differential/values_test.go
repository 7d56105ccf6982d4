package differential

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/subscribe/event"
)

// TestValues runs the statements of testdata/values.txt on both servers.
func TestValues(t *testing.T) {
	suite.Needs(t, "PostgreSQL")
	t.Parallel()
	onBothExecutors(t, compareValues)
}

func compareValues(t *testing.T, s *server) {
	kalam, postgres := s.connect(), pgtest.Start(t).Connect(t)
	for _, line := range readLines(t, "values.txt") {
		if name, ok := strings.CutPrefix(line, "FLUSH TABLE "); ok {
			s.flush(name)
			continue
		}
		if strings.Contains(line, " MATERIALIZED VIEW ") { // PostgreSQL would not maintain it
			kalam.MustExec(line)
			postgres.MustExec(strings.Replace(line, "MATERIALIZED", "", 1))
			continue
		}
		line, fails := strings.CutPrefix(line, "! ")
		parts := strings.Split(line, " <- ")
		r, err := kalam.Exec(parts[0], parts[1:]...)
		if got, want := describeResult(r, err), describeResult(postgres.Exec(parts[0], parts[1:]...)); got != want || fails != (err != nil) {
			t.Errorf("%s\n got %s %v\nwant %s", line, got, err, want)
		}
	}
}

// expectRows checks the result of statements in Kalam's dialect.
func (s *server) expectRows(sql, want string) {
	s.t.Helper()
	if out, err := s.run(sql); err != nil || fmt.Sprint(out.rows) != want {
		s.t.Errorf("%s\n got %v %v\nwant %s", sql, out.rows, err, want)
	}
}

func TestJSONBScalesInKalamsDialect(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, j JSONB, s TEXT, d DECIMAL(5,2) DEFAULT 1.5, n NUMERIC DEFAULT 1.5, f DOUBLE DEFAULT 2)`)
	sub, _, err := s.subscribe(`SELECT id, j FROM t WHERE j = '[2.000]'`)
	s.must(err)
	defer sub.Close()
	s.exec(`INSERT INTO t (id, j, s) VALUES (1, '[2.0]', '[2.00]'), (2, '[2]', '[2]')`)
	_, err = s.rowsBefore(sub, event.Inserted)
	s.must(err)
	for _, where := range []string{"id = 1", "id + id = 2"} {
		s.expectRows("SELECT j->>0, s::JSONB, jsonb_build_array(d, n, f), d::JSONB, f::JSONB, j = s::JSONB FROM t WHERE "+where,
			"[[2.0 [2.00] [1.50, 1.5, 2] 1.50 2 true]]")
	}
	s.expectRows("SELECT count(DISTINCT j), count(DISTINCT [j]), count(DISTINCT {'j': j}) FROM t", "[[1 1 1]]")
	s.expectRows("UPDATE t SET j = s WHERE id = 1 RETURNING j", "[[[2.00]]]")
}

func TestDefaultsOfKalamsDialectInAnotherZone(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, z TIMESTAMPTZ DEFAULT now(), a TIMESTAMP DEFAULT now(),
		b TIMESTAMP DEFAULT now() + INTERVAL '1 hour', c TIMESTAMP DEFAULT localtimestamp + INTERVAL '1 hour',
		utc TIMESTAMP DEFAULT (now() AT TIME ZONE 'UTC')); INSERT INTO t (id) VALUES (1)`)
	c := s.connect()
	c.MustExec("SET timezone = 'Asia/Tokyo'")
	c.MustExec("INSERT INTO t (id) VALUES (2)")
	s.expectRows("SELECT [date_diff('hour', z::TIMESTAMP, x) FOR x IN [a, b, c, utc]] FROM t ORDER BY id", "[[[0, 1, 1, 0]] [[9, 10, 10, 0]]]")
}

// Until all nodes are upgraded, nothing is stored that the previous release would treat differently.
// What was stored then keeps its meaning.
func TestValuesDuringUpgrade(t *testing.T) {
	t.Parallel()
	s := startServerAt(t, feature.Transactions)
	c := s.connect()
	run := func(statements string) {
		t.Helper()
		for sql := range strings.SplitSeq(statements, ";") {
			c.MustExec(sql)
		}
	}
	run(`CREATE TABLE c (code char(5) PRIMARY KEY, u char(2) UNIQUE); INSERT INTO c VALUES ('ab   ', 'a '), ('cd', 'c');
		BEGIN; CREATE TABLE private (id int PRIMARY KEY, j jsonb); INSERT INTO private VALUES (1, '1.0'); COMMIT`)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, s TEXT, j JSONB, w JSON, g JSONB GENERATED ALWAYS AS (s::JSONB) STORED);
		CREATE UNIQUE INDEX ON t ((s::JSONB)); CREATE MATERIALIZED VIEW v AS SELECT id, s::JSONB AS j FROM t;
		INSERT INTO t (id, s, j, w) VALUES (1, '1.0', '1.0', '1.0'); UPDATE t SET j = j || s::JSONB || to_jsonb(1.0)`)
	s.flush("t")
	s.exec("ALTER TABLE t ALTER w TYPE JSONB, ADD d JSONB DEFAULT '1.0'")
	s.must(s.features.Activate(feature.Safeguards))

	s.exec("INSERT INTO t (id, s, j, w) VALUES (2, '2.0', '2.0', '2.0') ON CONFLICT ((s::JSONB)) DO NOTHING")
	s.expectRows("SELECT t.j, w, g, d, v.j FROM t JOIN v USING (id) ORDER BY id", "[[[1, 1, 1] 1 1 1 1] [2.0 2.0 2 1 2]]")
	s.expectRows("SELECT w FROM t WHERE id = 1", "[[1]]")
	s.expectRows("SELECT j FROM private", "[[1]]")
	s.expectRows("SELECT length(code) FROM c WHERE code = 'ab   '", "[[5]]")
	run(`CREATE TABLE child (code char(5) REFERENCES c); INSERT INTO child VALUES ('ab   '), ('ab'), ('cd   '); DROP TABLE child;
		INSERT INTO c VALUES ('ab', NULL), ('cd   ', NULL), ('x', 'a'), ('y', 'c ') ON CONFLICT DO NOTHING;
		UPDATE c SET code = rtrim(code) WHERE code = 'ab'; ALTER TABLE c ALTER code TYPE char(5);
		INSERT INTO c VALUES ('ab '), ('cd ') ON CONFLICT DO NOTHING`)
	s.expectRows("SELECT code FROM c ORDER BY 1", "[[ab] [cd]]")
}

func TestOlderDefinitionsCastScaledNumbers(t *testing.T) {
	t.Parallel()
	s := startServerAt(t, feature.Transactions)
	c := s.connect()
	const columns = `(id int PRIMARY KEY, d jsonb CHECK ((d->>'q')::int > 0), q int GENERATED ALWAYS AS ((d->>'q')::int) STORED)`
	c.MustExec("CREATE TABLE older " + columns)
	c.MustExec("CREATE UNIQUE INDEX ON older (((d->>'q')::int))")
	c.MustExec("CREATE MATERIALIZED VIEW v AS SELECT id, d, (d->>'q')::int AS q FROM older")
	s.must(s.features.Activate(feature.Safeguards))

	c.MustExec(`INSERT INTO older VALUES (1, '{"q": 2.0}'), (2, '{"q": 2}') ON CONFLICT (((d->>'q')::int)) DO NOTHING`)
	s.expectRows("SELECT older.q, v.q, v.d FROM older LEFT JOIN v USING (id)", `[[2 2 {"q": 2.0}]]`)
	c.MustExec(`CREATE VIEW plain AS SELECT (d->>'q')::int AS a, (d#>>'{q}')::bigint AS b FROM older`)
	c.MustExec(`CREATE MATERIALIZED VIEW periodic WITH (refresh = '1 hour') AS SELECT (d->>'q')::int AS q FROM older`)
	s.expectRows("SELECT * FROM plain, periodic", "[[2 2 2]]")
	c.MustExec("CREATE USER reader")
	c.MustExec("GRANT SELECT ON older TO reader")
	c.MustExec(`ALTER TABLE older ENABLE ROW LEVEL SECURITY`)
	c.MustExec(`CREATE POLICY p ON older USING ((d->>'q')::int = 2)`)
	s.expectRows("EXECUTE AS USER 'reader' (SELECT id FROM older)", "[[1]]")
	c.MustExec("CREATE TABLE newer " + columns)
	if _, err := c.Exec(`INSERT INTO newer VALUES (1, '{"q": 2.0}')`); err == nil {
		t.Error("a new definition accepts 2.0 as an integer, unlike PostgreSQL")
	}
}

func TestCopyOfAViewWithAWidenedSource(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	c := s.connect()
	for sql := range strings.SplitSeq(`CREATE TABLE t (code char(2)); CREATE VIEW v AS TABLE t; ALTER TABLE t ALTER code TYPE char(4);
		INSERT INTO t VALUES ('abcd'); CREATE TABLE copied AS TABLE v`, ";") {
		c.MustExec(sql)
	}
	s.expectRows("SELECT code FROM copied", "[[abcd]]")
}
