package postgres_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// copyFrom returns the tag, or the SQLSTATE and the context up to the quoted input.
func copyFrom(t *testing.T, c *pgx.Conn, sql, data string, more ...io.Reader) string {
	tag, err := c.PgConn().CopyFrom(t.Context(), io.MultiReader(strings.NewReader(data), io.MultiReader(more...)), sql)
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		where, _, _ := strings.Cut(e.Where, ":")
		return strings.TrimSpace(e.Code + " " + where)
	} else if err != nil {
		t.Fatal(sql, err)
	}
	return tag.String()
}

// copyTo returns the data or the SQLSTATE.
func copyTo(t *testing.T, c *pgx.Conn, sql string) string {
	var b strings.Builder
	if _, err := c.PgConn().CopyTo(t.Context(), &b, sql); err != nil {
		return sqlState(err)
	}
	return b.String()
}

func wantText(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

const (
	everyType = `CREATE TABLE every (id int PRIMARY KEY, b bool, r real, f float8, n numeric(9,2), s text, y bytea, d date, t time, z timestamptz,
		i interval, u uuid, j json, k jsonb, a text[], m int[][])`
	everyValue = `1|t|0.1|NaN|-1.50|a\n"b"|\\x00ff|0044-03-15 BC|24:00:00|infinity|-1 days +02:00:00|a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11|` +
		`{"a":  1}|null|{"a b",NULL}|{{1},{2}}` + "\n"
)

func TestCopyAgainstPostgreSQL(t *testing.T) {
	suite.Needs(t, "PostgreSQL")
	c := start(t).connect(t)
	pg, err := pgx.Connect(t.Context(), pgtest.Start(t).URL())
	if err != nil {
		t.Fatal(err)
	}
	defer pg.Close(t.Context())
	both := func(sql string) { mustExec(t, c, sql); mustExec(t, pg, sql) }
	from := func(sql, data string) {
		if got, want := copyFrom(t, c, sql, data), copyFrom(t, pg, sql, data); got != want {
			t.Errorf("%s %q: got %q, want %q", sql, data, got, want)
		}
	}
	to := func(sql string) string {
		got, want := copyTo(t, c, sql), copyTo(t, pg, sql)
		if got != want {
			t.Errorf("%s: got %q, want %q", sql, got, want)
		}
		return want
	}
	both("CREATE TABLE t (id int PRIMARY KEY CHECK (id > 0), s text UNIQUE, g int GENERATED ALWAYS AS (id + 1) STORED)")
	for options, inputs := range map[string][]string{
		"(FORMAT text)": {
			"", "1\ta", "1\t\\N\n2\t\n3\t\\\\N\n4\t\\\\.\n", "1\t\\b\\f\\n\\r\\t\\v\\101\\x41\\xg\\18\\q\\\t\\\n\n", "1\ta\r\n2\tb\r\n", "1\ta\r2\tb\r",
			"1\ta\n2\tb\r\n", "1\ta\n\\.\nx", "1\t\\.x\n", "1\n", "1\ta\tb\n", "1\ta\nx\tb\n", "1\ta\n1\tb\n", "1\ta\n2\ta\n3\tc\n", "1\ta\n0\tb\n", "\\N\ta\n",
		},
		"CSV":        {"1,\n2,\"\"\n3,\"a\"\"\n,\"b\n4, \\ \n", "1,\"a", "1,a\n2,\"\n\"\n1,b\n", "1,a\n\\.\n2,b\n"},
		"CSV HEADER": {"x\n1,a\n", ""}, "(HEADER match)": {"id\ts\n1\ta\n", "id\tx\n", "id\n"}, "DELIMITER ';' NULL 'x'": {"1;x\n2;\\;\n"},
		`CSV QUOTE '|' ESCAPE '\'`: {`1,|a\|\\\b|` + "\n"}, "(FORMAT csv, FORCE_NULL (s))": {"1,\"\"\n"}, "CSV FORCE NOT NULL s": {"1,\n"},
		"(ENCODING 'latin1')": {"1\t\xe4\n"}, "(FORMAT xml)": {""}, "(x)": {""}, "(QUOTE 'a')": {""}, "(DELIMITER 'a')": {""}, "(DELIMITER '')": {""},
		"(HEADER, HEADER)": {""}, "(FORMAT binary, NULL '')": {""}, "(HEADER 2)": {""},
	} {
		for _, input := range inputs {
			from("COPY t FROM STDIN "+options, input)
			for _, options := range []string{"", "BINARY", "CSV HEADER", "(HEADER, DELIMITER ';')", `CSV NULL 'a' ESCAPE '\'`, "CSV FORCE QUOTE *"} {
				to("COPY (SELECT s FROM t ORDER BY id) TO STDOUT " + options)
			}
			both("DELETE FROM t")
		}
	}
	for _, source := range []string{"(INSERT INTO t VALUES (1, ')') RETURNING *)", "(DELETE FROM t)", "t", "public.t (s, id)", "t (g)", "t (x)", "t (s, s)", "x", "(SELECT 1"} {
		to("COPY " + source + " TO STDOUT")
	}
	both(everyType)
	from("COPY every FROM STDIN DELIMITER '|'", everyValue)
	for _, format := range []string{"BINARY", "CSV", "", "BINARY"} {
		data := to("COPY every TO STDOUT " + format)
		both("DELETE FROM every")
		from("COPY every FROM STDIN "+format, data)
	}
}

func TestCopyIsLikeInsert(t *testing.T) {
	s := start(t)
	c := s.connect(t)
	mustExec(t, c, "CREATE USER ann PASSWORD 'a long password'")
	mustExec(t, c, "CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, parent int REFERENCES t, s varchar(3) DEFAULT 'new')")
	wantText(t, copyFrom(t, c, "COPY t (parent) FROM STDIN", "2\n1\n"), "COPY 2")
	wantText(t, copyFrom(t, c, "COPY t (id, parent) FROM STDIN", "7\t9\n")[:5], "23503")
	wantText(t, copyFrom(t, c, "COPY t (id, s) FROM STDIN", "7\tlong\n"), "22001 COPY t, line 1")
	wantText(t, copyFrom(t, c, "COPY t (id) FROM STDIN", "7\nx", iotest.ErrReader(io.ErrClosedPipe)), "57014 COPY t, line 2")
	wantText(t, copyTo(t, c, "COPY (TABLE t ORDER BY id) TO STDOUT"), "1\t2\tnew\n2\t1\tnew\n")
	wantText(t, copyTo(t, c, "COPY t TO '"+t.TempDir()+"/t'"), "0A000")
	wantText(t, copyTo(t, c, "COPY t TO PROGRAM 'true'"), "0A000")
	for _, sql := range []string{"GRANT SELECT (s), INSERT (s) ON t TO ann", "ALTER TABLE t ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON t USING (s = 'ann')"} {
		mustExec(t, c, sql)
	}
	ann := s.connectAs(t, "ann", "a long password")
	wantText(t, copyFrom(t, ann, "COPY t FROM STDIN", ""), "42501")
	wantText(t, copyFrom(t, ann, "COPY t (s) FROM STDIN", "ann\nbob\n"), "42501 COPY t")
	wantText(t, copyFrom(t, ann, "COPY t (s) FROM STDIN (ATOMIC false)", "bob\n"), "42501 COPY t")
	wantText(t, copyFrom(t, ann, "COPY t (s) FROM STDIN", "ann\n"), "COPY 1")
	wantText(t, copyTo(t, ann, "COPY t TO STDOUT"), "42501")
	wantText(t, copyTo(t, ann, "COPY t (s) TO STDOUT"), "ann\n")
	mustExec(t, c, "BEGIN READ ONLY")
	wantText(t, copyFrom(t, c, "COPY t FROM STDIN", ""), "25006")
}

func TestCopyInTransactionsAndSteps(t *testing.T) {
	suite.Long(t)
	c := start(t).connect(t)
	numbers := func(first, n int) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintln(&b, first+i)
		}
		return b.String()
	}
	count := func() string { return copyTo(t, c, "COPY (SELECT count(*) FROM t) TO STDOUT") }
	mustExec(t, c, "BEGIN; CREATE TABLE t (id int PRIMARY KEY); SAVEPOINT s")
	wantText(t, copyFrom(t, c, "COPY t FROM STDIN", "1\n"), "COPY 1")
	wantText(t, copyFrom(t, c, "COPY t FROM STDIN", "2\n1\n"), "23505 COPY t, line 2")
	mustExec(t, c, "ROLLBACK TO s")
	wantText(t, copyFrom(t, c, "COPY t FROM STDIN (ATOMIC false)", "1\n"), "25001")
	mustExec(t, c, "ROLLBACK TO s")
	wantText(t, copyFrom(t, c, "COPY t FROM STDIN (FREEZE on)", numbers(1, 100_011)), "COPY 100011")
	mustExec(t, c, "COMMIT")
	wantText(t, copyFrom(t, c, "COPY t FROM STDIN", numbers(1e6, 5000)+numbers(1, 250_000)), "23505 COPY t, line 5001")
	wantText(t, copyFrom(t, c, "COPY t FROM STDIN (ATOMIC false)", numbers(-20_005, 20_010)), "23505 COPY t, line 20007; the first 20000 rows were committed")
	wantText(t, copyFrom(t, c, "COPY t FROM STDIN (ATOMIC false)", numbers(0, 10_001)+"x\n"), "23505 COPY t, line 2")
	wantText(t, count(), "120011\n")
	mustExec(t, c, "SET kalam.copy_atomic = off")
	if _, err := c.CopyFrom(t.Context(), pgx.Identifier{"t"}, []string{"id"}, pgx.CopyFromSlice(250_001, func(i int) ([]any, error) { return []any{1e6 + i}, nil })); err != nil {
		t.Error(err)
	}
	wantText(t, count(), "370012\n")
}

func TestStalledCopyEnds(t *testing.T) {
	c := start(t, "limits.client_timeout", "1s").connect(t)
	mustExec(t, c, "CREATE TABLE t (id int PRIMARY KEY)")
	sendQuery(t, c, "COPY t FROM STDIN")
	_, err := c.PgConn().ReceiveMessage(t.Context())
	noError(t, err)
	noError(t, c.PgConn().CancelRequest(t.Context()))
	endsWith(t, c, "57014")
}

func TestDemotionStopsACopy(t *testing.T) {
	t.Parallel()
	s := start(t)
	root := s.connect(t)
	mustExec(t, root, "CREATE TABLE t (id INT PRIMARY KEY)")
	mustExec(t, root, "CREATE USER ann SUPERUSER PASSWORD 'x'")
	ann := s.connectAs(t, "ann", "x").PgConn()
	exchange := func(messages ...pgproto3.FrontendMessage) pgproto3.BackendMessage {
		for _, m := range messages {
			ann.Frontend().Send(m)
		}
		noError(t, ann.Frontend().Flush())
		reply, err := ann.ReceiveMessage(t.Context())
		noError(t, err)
		return reply
	}
	if _, ok := exchange(&pgproto3.Query{String: "COPY t FROM STDIN"}).(*pgproto3.CopyInResponse); !ok {
		t.Fatal("COPY has not started")
	}
	mustExec(t, root, "ALTER USER ann NOSUPERUSER")
	reply := exchange(&pgproto3.CopyData{Data: []byte("1\n")}, &pgproto3.CopyDone{})
	if e, ok := reply.(*pgproto3.ErrorResponse); !ok || e.Code != "42501" {
		t.Errorf("COPY ends with %+v", reply)
	}
	returns(t, root, "SELECT count(*) FROM t", "0")
}

func TestLargeCopy(t *testing.T) {
	t.Parallel()
	c := start(t, "limits.transaction_spill_rows", "2").connect(t)
	mustExec(t, c, "CREATE TABLE t (n serial, id int PRIMARY KEY, next int REFERENCES t)")
	const load, chain = "COPY t (id, next) FROM STDIN (FORMAT csv)", "1,2\n2,3\n3,4\n4,5\n5,6\n6,7\n"
	wantText(t, copyFrom(t, c, load, chain+"3,1\n7,1\n"), "23505 COPY t, line 7")
	wantText(t, copyFrom(t, c, load, chain), "23503 COPY t")
	wantText(t, copyFrom(t, c, load, chain+"7,1\n"), "COPY 7")
	mustExec(t, c, "BEGIN; TRUNCATE t RESTART IDENTITY")
	wantText(t, copyFrom(t, c, load, chain+"7,1\n8,1\n"), "COPY 8")
	mustExec(t, c, "COMMIT")
	wantText(t, copyTo(t, c, "COPY (SELECT count(*) FROM t WHERE n = id) TO STDOUT"), "8\n")
}
