package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/link"
)

func postgresOverHTTP(s *served, sql string, header ...string) string {
	body, _ := json.Marshal(map[string]string{"dialect": "postgres", "sql": sql})
	return s.body(http.MethodPost, "/v1/sql", string(body), header...)
}

func TestKillQuery(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE USER ann PASSWORD 'x'; CREATE USER bob PASSWORD 'x'; CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1); GRANT ALL ON t TO ann`)
	inSession(s, "new", `BEGIN; SELECT * FROM t FOR UPDATE`)
	const scan, write = `SELECT count(*) FROM range(1000000) a, range(1000000) b WHERE a.range * b.range % 7 = 3`, `DELETE FROM t WHERE id = 1`
	running := func(column, via, sql string) string {
		from := fmt.Sprintf(` FROM system.running_statements WHERE "user" = 'ann' AND interface = '%s' AND query = '%s'`, via, sql)
		if sql == write {
			s.await(`SELECT count(*) FROM system.lock_waits`, "1")
		}
		s.await(`SELECT count(*)`+from, "1")
		return s.cell(`SELECT ` + column + from)
	}
	client, err := link.New(s.as("ann:x")) // it must not retry
	if err != nil {
		t.Fatal(err)
	}
	socket, _, err := websocket.Dial(t.Context(), s.url+"/v1/ws", &websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {basic("ann", "x")}}})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.CloseNow()
	send := func(id, sql string) {
		socket.Write(t.Context(), websocket.MessageText, fmt.Appendf(nil, `{"type": "sql", "id": %q, "body": {"sql": %q}}`, id, sql))
	}
	for i, sql := range []string{scan, write} {
		done := make(chan error, 1)
		go func() { _, err := client.Exec(t.Context(), sql); done <- err }()
		kill := "KILL QUERY " + running("id", "http", sql)
		s.want(sqlAs(s, "bob", "", kill), "not_found")
		s.want(sqlAs(s, "bob", "", `SELECT DISTINCT "user" FROM system.running_statements`), `[["bob"]]`)
		s.sql(kill)
		if refusal, ok := errors.AsType[*link.Error](<-done); !ok || refusal.Code != "killed" {
			t.Errorf("%s: %v", sql, refusal)
		}
		s.await(`SELECT count(*) FROM system.lock_waits`, "0")

		send(fmt.Sprint("run", i), sql)
		send(fmt.Sprint("kill", i), "KILL QUERY "+running("id", "websocket", sql))
		for answer := []byte(nil); !strings.Contains(string(answer), `"killed"`); {
			if _, answer, err = socket.Read(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, session := range []string{"", "new"} {
		done := make(chan string, 1)
		go func() { done <- sqlAs(s, "ann", session, "BEGIN;"+scan+";COMMIT") }()
		pid := running("pid", "http", scan)
		s.want(postgresOverHTTP(s, "SELECT pg_cancel_backend("+pid+")", "Authorization", basic("bob", "x")), `[[false]]`)
		s.want(postgresOverHTTP(s, `SELECT usename, pg_cancel_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid()`), `[["ann",true]]`)
		s.want(<-done, `"killed"`)
	}
	s.await(`SELECT sum(errors) FROM system.statement_statistics WHERE "user" = 'ann'`, "6")
	s.await(`SELECT count(*) FROM t`, "1")
}

func TestStatementStatistics(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Log.Level, c.Log.SlowStatement = "info", time.Nanosecond
	s := start(t, c)
	s.sql(`CREATE USER ann PASSWORD 'x'; CREATE USER bob PASSWORD 'hush'; CREATE TABLE t (id INT PRIMARY KEY, "order" INT, note TEXT);
		INSERT INTO t SELECT range, range % 50, 'hush' FROM range(100); GRANT ALL ON t TO ann`)
	const update, from = `UPDATE t SET note = 'hush' WHERE "order" = 7`, ` FROM system.statement_statistics WHERE query LIKE 'UPDATE%'`
	const totals = `SELECT concat_ws(' ', calls, "rows", rows_read, access_path)` + from
	sqlAs(s, "ann", "", update)
	sqlAs(s, "ann", "", "BEGIN;"+update+";COMMIT")
	sqlAs(s, "ann", "", "BEGIN; SAVEPOINT a;"+update+";COMMIT")
	s.want(s.statement(totals), `[["3 6 300 scan"]]`)
	s.want(sqlAs(s, "ann", "", totals), `[["3 6"]]`)
	const view = `SELECT calls, rows, rows_read, shared_blks_hit, max_exec_time > 0 FROM pg_stat_statements JOIN pg_roles r ON r.oid = userid WHERE query LIKE 'UPDATE%'`
	s.want(postgresOverHTTP(s, "CREATE EXTENSION IF NOT EXISTS pg_stat_statements; COMMENT ON EXTENSION pg_stat_statements IS 'x';"+view), `[[3,6,300,0,true]]`)
	s.want(postgresOverHTTP(s, view, "Authorization", basic("ann", "x")), `[[3,6,null,0,true]]`)

	var advice struct{ Results []struct{ Rows [][]string } }
	if err := json.Unmarshal([]byte(s.statement(`SELECT missing_index`+from)), &advice); err != nil {
		t.Fatal(err)
	}
	s.sql(advice.Results[0].Rows[0][0])
	sqlAs(s, "ann", "", update)
	s.want(s.statement(totals+" AND missing_index IS NULL"), `[["4 8 302 index"]]`)

	for _, sql := range []string{
		`SELECT * FROM t WHERE note = "hush"`, `ALTER USER bob PASSWORD hush`, `SELECT /* hush */ CAST('hush' AS INT)`,
		`SELECT soundex('hush'), note SIMILAR TO 'hush' FROM t`, `SELECT median(id) FROM t WHERE note = 'hush'`, `SET application_name = hush; SELECT 1`,
	} {
		s.statement(sql)
		postgresOverHTTP(s, sql)
	}
	s.want(s.output.String(), "UPDATE t SET note = $1")
	if kept := s.statement(`SELECT * FROM system.statement_statistics`) + s.output.String(); strings.Contains(kept, "hush") {
		t.Errorf("a value is kept: %s", kept)
	}

	s.want(postgresOverHTTP(s, `SELECT pg_stat_statements_reset()`, "Authorization", basic("ann", "x")), "forbidden")
	postgresOverHTTP(s, `SELECT pg_stat_statements_reset(userid, dbid, queryid) FROM pg_stat_statements WHERE query LIKE 'UPDATE%'`)
	s.want(s.statement(`SELECT count(*)`+from), "[[0]]")
	s.want(s.statement(`SELECT calls FROM system.statement_statistics WHERE query = 'COMMIT'`), "[[2]]")
	s.want(s.statement(`CLEAR STATISTICS; SELECT query FROM system.statement_statistics`), `[["CLEAR STATISTICS"]]`)
}
