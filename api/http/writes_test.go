package http

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// writes posts writes and returns the response statuses.
func (s *stack) writes(writes ...string) string {
	s.t.Helper()
	var reply wire.WritesReply
	s.do(http.MethodPost, "/v1/writes", strings.NewReader(`{"writes":[`+strings.Join(writes, ",")+`]}`)).decode(s.t, &reply)
	statuses := make([]string, len(reply.Answers))
	for i, a := range reply.Answers {
		statuses[i] = strconv.Itoa(a.Status)
	}
	return strings.Join(statuses, " ")
}

func TestWritesAreAppliedInOrderUpToAFailure(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql("CREATE TABLE t (id INT PRIMARY KEY, log TEXT); CREATE USER ann; GRANT SELECT ON t TO ann")
	const insert, remove = `{"type":"rows","table":"t","body":{"id":1}}`, `{"type":"rows","table":"t","mode":"delete","body":{"id":1}}`
	for range 2 { // the retry changes nothing, even for the write that matched no row
		got := s.writes(
			`{"type":"sql","idempotency_key":"a","body":{"sql":"UPDATE t SET log = log || 'a'"}}`,
			`{"type":"rows","idempotency_key":"b","table":"t","body":{"id":1,"log":"b"}}`,
			`{"type":"sql","idempotency_key":"c","body":{"sql":"UPDATE t SET log = log || 'c'"}}`,
			insert, remove)
		if log := first(s.sql("SELECT log FROM t")); got != "200 200 200 409" || log != `"bc"` {
			t.Errorf("the answers are %s, and the row has %s", got, log)
		}
	}
	if got := s.writes(`{"type":"sql","body":{"sql":"SELECT 1; SELECT * FROM nowhere"}}`, remove); strings.Contains(got, " ") {
		t.Errorf("after a statement that failed: %s", got)
	}
	if got := s.serveAs(t, identity.Caller{Name: "ann", Access: identity.Connect | identity.Select}).writes(remove); got != "403" {
		t.Errorf("without the right: %s", got)
	}
	for body, code := range map[string]problem.Code{
		remove + `,{"type":"subscribe"}`:               problem.BadRequest,
		strings.Repeat(remove+",", maxWrites) + remove: problem.BodyTooLarge,
	} {
		s.checkError(s.do(http.MethodPost, "/v1/writes", strings.NewReader(`{"writes":[`+body+`]}`)), "writes", code)
	}
	if got := first(s.sql("SELECT count(*) FROM t")); got != "1" {
		t.Errorf("refused requests have left %s rows", got)
	}
}

// keyedWrite returns a write of the type sql in PostgreSQL's dialect.
func keyedWrite(key, sql string) string {
	return fmt.Sprintf(`{"type":"sql","idempotency_key":%q,"body":{"dialect":"postgres","sql":%q}}`, key, sql)
}

// keyedRows returns a write of n rows to the table t. The last of them has the ID last.
func keyedRows(n, last int, atomic bool) string {
	var rows strings.Builder
	for id := 1; id < n; id++ {
		fmt.Fprintf(&rows, `{"id":%d,"v":0},`, id)
	}
	return fmt.Sprintf(`{"type":"rows","idempotency_key":"k","table":"t","atomic":%t,"body":[%s{"id":%d,"v":0}]}`, atomic, &rows, last)
}

func TestRepeatedWritesContinueOnlyAfterOneThatWasAppliedInFull(t *testing.T) {
	t.Parallel()
	const (
		schema = `CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t VALUES (0, 0);
			CREATE TABLE trace (id INT PRIMARY KEY, log TEXT); INSERT INTO trace VALUES (1, '');
			CREATE PROCEDURE idle() LANGUAGE plpgsql AS 'BEGIN END';
			CREATE PROCEDURE bump() LANGUAGE plpgsql AS 'BEGIN UPDATE t SET v = v + 1; END';
			CREATE PROCEDURE half() LANGUAGE plpgsql AS 'BEGIN CALL bump(); COMMIT; RAISE ''late''; END';
			CREATE FUNCTION f() RETURNS int LANGUAGE plpgsql AS 'BEGIN CALL bump(); RETURN 1; END'`
		rename    = "ALTER TABLE t RENAME COLUMN v TO w"
		update    = "UPDATE t SET v = v + 1 RETURNING v"
		duplicate = "INSERT INTO t VALUES (0, 0)"
	)
	native := func(sql string) string { return strings.Replace(keyedWrite("k", sql), `"dialect":"postgres",`, "", 1) }
	for name, c := range map[string]struct {
		write, between string
		partial        bool
	}{
		"idle procedure":    {write: native("CALL idle()")},
		"procedure":         {write: keyedWrite("k", "CALL bump()")},
		"function":          {write: keyedWrite("k", "SELECT f()")},
		"dropped function":  {write: `{"type":"sql","idempotency_key":"k","body":{"function":"f"}}`, between: "DROP FUNCTION f"},
		"script":            {write: keyedWrite("k", "CALL bump(); DO 'BEGIN END'")},
		"transaction":       {write: keyedWrite("k", "SELECT 1; BEGIN; CALL bump(); COMMIT")},
		"returning":         {write: native(update), between: rename},
		"execute as":        {write: native("EXECUTE AS USER 'root' (SELECT 1; " + update + ")"), between: rename},
		"row":               {write: keyedRows(1, 1, false), between: rename},
		"chunks":            {write: keyedRows(1001, 1001, false), between: rename},
		"atomic rows":       {write: keyedRows(1001, 1001, true), between: rename},
		"part of procedure": {write: keyedWrite("k", "CALL half()"), partial: true},
		"part of script":    {write: keyedWrite("k", "CALL bump(); "+duplicate), partial: true},
		"part of execute":   {write: native("EXECUTE AS USER 'root' (" + update + "; " + duplicate + ")"), between: rename, partial: true},
		"part of rows":      {write: keyedRows(1001, 0, false), between: rename, partial: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStack(t, RequestLimits{})
			if got := s.writes(keyedWrite("schema", schema)); got != "200" {
				t.Fatalf("creating the schema: %s", got)
			}
			a, b := keyedWrite("a", "UPDATE trace SET log = log || 'a'"), keyedWrite("b", "UPDATE trace SET log = log || 'b'")
			if got := s.writes(c.write, a); (got == "200 200") == c.partial { // the request ends before b
				t.Fatalf("the first answers are %s", got)
			}
			if c.between != "" {
				s.sql(c.between)
			}
			const rows = "SELECT string_agg(t::TEXT, ' ' ORDER BY id) FROM t"
			before, answers, log := first(s.sql(rows)), 3, `"ab"`
			if c.partial {
				answers, log = 1, `""`
			}
			for range 2 {
				var reply wire.WritesReply
				s.do(http.MethodPost, "/v1/writes", strings.NewReader(`{"writes":[`+c.write+","+a+","+b+`]}`)).decode(t, &reply)
				if len(reply.Answers) != answers || !strings.Contains(string(reply.Answers[0].Body), `"already_applied"`) {
					t.Fatalf("got %d answers, want %d; the first is %s", len(reply.Answers), answers, reply.Answers[0].Body)
				}
				if got := first(s.sql("SELECT log FROM trace")); got != log {
					t.Errorf("the later writes have left %s, want %s", got, log)
				}
			}
			if after := first(s.sql(rows)); after != before {
				t.Errorf("the retries have changed the rows from %s to %s", before, after)
			}
		})
	}
}

func TestRepeatedWritesOfASessionContinueAfterACommittedOne(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql("CREATE TABLE t (id INT PRIMARY KEY, log TEXT); INSERT INTO t VALUES (1, '')")
	var opened wire.WritesReply
	s.do(http.MethodPost, "/v1/writes", strings.NewReader(`{"writes":[{"type":"sql","body":{"session":"new","sql":"SELECT 1"}}]}`)).decode(t, &opened)
	add := func(key string) string {
		const format = `{"type":"sql","idempotency_key":%q,"body":{"session":%q,"sql":"UPDATE t SET log = log || '%[1]s'"}}`
		return fmt.Sprintf(format, key, opened.Answers[0].Session)
	}
	s.writes(add("a"), add("b"))
	got := s.writes(add("a"), add("b"), add("c")) // a session keeps only its latest results
	if log := first(s.sql("SELECT log FROM t")); got != "409 200 200" || log != `"abc"` {
		t.Errorf("the answers are %s, and the row has %s", got, log)
	}
}
