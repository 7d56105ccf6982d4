package postgres_test

import (
	"bufio"
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
)

// wantEvents fetches rows from the cursor c, and returns the position of the last one.
func wantEvents(t *testing.T, c *pgx.Conn, want ...string) (position string) {
	t.Helper()
	for _, want := range want {
		r := c.PgConn().ExecParams(t.Context(), "FETCH c WITH (timeout = '20s')", nil, nil, nil, nil).Read()
		if r.Err != nil || len(r.Rows) != 1 {
			t.Fatalf("got %q, %v; want %s", r.Rows, r.Err, want)
		}
		position = string(r.Rows[0][0])
		wantText(t, string(bytes.TrimSpace(bytes.Join(r.Rows[0][1:], []byte(" ")))), want)
	}
	return position
}

func TestSubscribeThroughCursor(t *testing.T) {
	s := start(t)
	c, writer := s.connect(t), s.connect(t)
	mustExec(t, writer, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 7), (2, 0)")
	declare := func(sql string, args ...any) {
		mustExec(t, c, "ROLLBACK; BEGIN")
		if _, err := c.Exec(t.Context(), "DECLARE c CURSOR FOR SUBSCRIBE "+sql, args...); err != nil {
			t.Fatal(sql, err)
		}
	}
	const query = "TO SELECT id, n / 2 AS id FROM t WHERE n > $1"
	declare(query, 0)
	wantEvents(t, c, "snapshot 1 3", "ready")
	if tag, err := c.Exec(t.Context(), "FETCH ALL c WITH (timeout = '0s')"); tag.String() != "FETCH 0" {
		t.Fatal(tag, err)
	}
	mustExec(t, writer, "UPDATE t SET n = 9 WHERE id = 1")
	position := wantEvents(t, c, "update_old 1 3", "update_new 1 4")
	mustExec(t, writer, "UPDATE t SET n = 2 WHERE id = 2")
	mustExec(t, writer, "DELETE FROM t WHERE id = 1")
	declare(query+" WITH (from = '"+position+"')", 0)
	wantEvents(t, c, "ready", "insert 2 1", "delete 1 4")
	declare("t WITH (from = '" + position + "')")
	wantEvents(t, c, "reset", "snapshot 2 2", "ready")
	declare("(SELECT count(*), sum(n) FROM t)")
	wantEvents(t, c, "snapshot 1 2", "ready")
	mustExec(t, writer, "INSERT INTO t VALUES (3, 3)")
	wantEvents(t, c, "update_old 1 2", "update_new 2 5", "progress")
	declare("SELECT id FROM t ORDER BY n DESC LIMIT 1")
	wantEvents(t, c, "snapshot 3", "ready")
	declare("public.t WITH (snapshot = false)")
	wantEvents(t, c, "ready")
	mustExec(t, writer, "ALTER TABLE t ALTER n TYPE text")
	_, err := c.Exec(t.Context(), "FETCH c")
	wantText(t, sqlState(err), "0A000")
}

func TestSubscribeMarksTheCommitsOfAView(t *testing.T) {
	s := start(t)
	c, writer := s.connect(t), s.connect(t)
	mustExec(t, writer, "CREATE TABLE t (id int PRIMARY KEY)")
	mustExec(t, writer, "CREATE MATERIALIZED VIEW v WITH (partitions = 1) AS SELECT id, id / 100 AS n FROM t")
	mustExec(t, c, "BEGIN; DECLARE c CURSOR FOR SUBSCRIBE TO SELECT n FROM v WHERE id IN (3, 5)")
	wantEvents(t, c, "ready")
	mustExec(t, writer, "INSERT INTO t SELECT generate_series(1, 50)")
	wantText(t, wantEvents(t, c, "insert 0")+wantEvents(t, c, "insert 0"), "")
	position := wantEvents(t, c, "progress")
	mustExec(t, writer, "DELETE FROM t WHERE id = 3")
	mustExec(t, c, "CLOSE c; DECLARE c CURSOR FOR SUBSCRIBE TO SELECT n FROM v WHERE id IN (3, 5) WITH (from = '"+position+"')")
	if wantEvents(t, c, "ready", "delete 0") == "" {
		t.Error("the last change of a commit has no position")
	}
}

func TestViewIsKeyedByAGroupedPrimaryKey(t *testing.T) {
	s := start(t)
	c, writer := s.connect(t), s.connect(t)
	mustExec(t, writer, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 50)")
	for _, definition := range []string{
		"AS SELECT id, sum(n)", "(PRIMARY KEY (id)) AS SELECT id, n", "(a, b, PRIMARY KEY (a)) WITH (budget = 1) AS SELECT id, n",
		"(PRIMARY KEY (a), a) AS SELECT id, n",
	} {
		mustExec(t, writer, "CREATE MATERIALIZED VIEW v "+definition+" FROM t GROUP BY id")
		mustExec(t, c, "BEGIN; DECLARE c CURSOR FOR SUBSCRIBE v")
		wantEvents(t, c, "snapshot 1 50", "ready")
		mustExec(t, writer, "UPDATE t SET n = 60")
		wantEvents(t, c, "update_old 1 50", "update_new 1 60")
		mustExec(t, writer, "UPDATE t SET n = 50")
		wantEvents(t, c, "update_old 1 60", "update_new 1 50")
		mustExec(t, c, "ROLLBACK")
		mustExec(t, writer, "DROP MATERIALIZED VIEW v")
	}
	failsWith(t, writer, "CREATE MATERIALIZED VIEW v (PRIMARY KEY (id) AS TABLE t", "42601")
}

func TestSubscribeThroughCopy(t *testing.T) {
	s := start(t)
	c, writer := s.connect(t), s.connect(t)
	mustExec(t, writer, everyType)
	r, w := io.Pipe()
	defer r.Close()
	go func() {
		_, err := c.PgConn().CopyTo(t.Context(), w, "COPY (SUBSCRIBE every) TO STDOUT (DELIMITER '|')")
		w.CloseWithError(err)
	}()
	lines := bufio.NewReader(r)
	if line, err := lines.ReadString('\n'); !strings.Contains(line, "|ready|") {
		t.Fatal(line, err)
	}
	wantText(t, copyFrom(t, writer, "COPY every FROM STDIN DELIMITER '|'", everyValue), "COPY 1")
	if line, err := lines.ReadString('\n'); !strings.HasSuffix(line, "|insert|"+everyValue) {
		t.Fatal(line, err)
	}
	c.PgConn().CancelRequest(t.Context())
	_, err := io.ReadAll(lines)
	wantText(t, sqlState(err), "57014")
	for sql, want := range map[string]string{
		"": "42601", "x": "42P01", "every WITH (x)": "42601", "SELECT random()": "0A000", "every FOR UPDATE": "0A000",
		"SELECT a.id, now() FROM every a, every b": "0A000", "WITH w AS (SELECT 1) DELETE FROM every RETURNING id": "0A000",
	} {
		wantText(t, sql+copyTo(t, c, "COPY (SUBSCRIBE "+sql+") TO STDOUT"), sql+want)
	}
}

func TestSubscribeHasRightsAndLimits(t *testing.T) {
	s := start(t)
	c := s.connect(t)
	for _, sql := range []string{
		"CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)", "CREATE USER ann PASSWORD 'a long password'", "ALTER USER ann SET (live_queries = 1)",
		"GRANT SELECT, SUBSCRIBE ON t TO ann", "ALTER TABLE t ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON t USING (id = 2)",
	} {
		mustExec(t, c, sql)
	}
	ann := s.connectAs(t, "ann", "a long password")
	const unfiltered = "BEGIN; SET LOCAL row_security = off; DECLARE c CURSOR FOR SUBSCRIBE t; ROLLBACK"
	mustExec(t, c, unfiltered)
	failsWith(t, s.connectAs(t, "ann", "a long password"), unfiltered, "42501")
	mustExec(t, ann, "BEGIN; DECLARE c CURSOR FOR SUBSCRIBE t; CLOSE c; DECLARE c CURSOR FOR SUBSCRIBE t")
	wantEvents(t, ann, "snapshot 2", "ready")
	wantText(t, copyTo(t, s.connectAs(t, "ann", "a long password"), "COPY (SUBSCRIBE t) TO STDOUT"), "53300")
	mustExec(t, c, "REVOKE SUBSCRIBE ON t FROM ann")
	_, err := ann.Exec(t.Context(), "FETCH c")
	wantText(t, sqlState(err), "42501")
}
