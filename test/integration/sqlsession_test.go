package integration

import (
	"fmt"
	"net/http"
	"os/exec"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/typist"
	"kalamlog.dev/kalam/test/fixture"
)

func inSession(s *served, session, sql string) (id, body string) {
	header, body := s.ask(http.MethodPost, "/v1/sql", fmt.Sprintf(`{"session": %q, "sql": %q}`, session, sql))
	return header.Get(wire.SessionHeader), body
}

// showsIdleTimeout checks that a transaction with a setting loses its lock after the given time.
func showsIdleTimeout(s *served, value, after string) {
	s.sql(`CREATE TABLE idle (id INT PRIMARY KEY)`)
	id, _ := inSession(s, "new", `SET idle_in_transaction_session_timeout = `+value+`; BEGIN; INSERT INTO idle VALUES (1)`)
	s.sql(`INSERT INTO idle VALUES (1)`)
	_, body := inSession(s, id, `COMMIT`)
	s.want(body, "idle for "+after)
	s.want(body, `"sqlstate":"25P03"`)
}

func transactionSettings() []setting {
	return []setting{{"limits.transactions", `1`, func(s *served) {
		showsIdleTimeout(s, "20", "20ms")
		inSession(s, "new", `BEGIN`)
		_, body := inSession(s, "new", `BEGIN`)
		s.want(body, "already has 1 open transactions")
	}}, {"limits.transaction_spill_rows", `10`, func(s *served) {
		s.sql(`CREATE TABLE spilled (id INT PRIMARY KEY); INSERT INTO spilled SELECT * FROM range(10) RETURNING _offset`)
		s.want(s.statement(`INSERT INTO spilled SELECT * FROM range(10, 21) RETURNING _offset`), "not known before the transaction commits")
	}}}
}

func idleSettings() []setting {
	return []setting{{"limits.idle_transaction", `"50ms"`, func(s *served) { showsIdleTimeout(s, "'1h'", "50ms") }}}
}

func TestLockoutClosesSQLSessions(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY); CREATE USER ann PASSWORD 'first'; GRANT INSERT ON t TO ann`)
	asAnn := func(password, session, sql string) (http.Header, string) {
		return s.ask(http.MethodPost, "/v1/sql", fmt.Sprintf(`{"session": %q, "sql": %q}`, session, sql), "Authorization", basic("ann", password))
	}
	header, _ := asAnn("first", "new", `BEGIN; INSERT INTO t VALUES (1)`)
	id := header.Get(wire.SessionHeader)
	s.sql(`ALTER USER ann PASSWORD 'second'`)
	header, _ = asAnn("second", id, `INSERT INTO t VALUES (2)`)
	s.want(header.Get(wire.TransactionHeader), wire.InTransaction)

	s.sql(`ALTER USER ann NOLOGIN; ALTER USER ann LOGIN`)
	_, body := asAnn("second", id, `COMMIT`)
	s.want(body, "unknown_session")
	inSession(s, "new", `SET lock_timeout = '20s'; INSERT INTO t VALUES (1)`) // shorter than the idle timeout
	s.wantAnswer(`SELECT id FROM t`, `[[1]]`)
}

func TestShellTransactions(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY); BEGIN`, "-c", `INSERT INTO t VALUES (1)`, "-c", `COMMIT`)
	s.want(s.exits(1, "sql", "--url", s.url, "-c", `BEGIN; INSERT INTO t VALUES (2)`), "rolled back")
	s.want(s.exits(1, "sql", "--url", s.url, "-c", `BEGIN; INSERT INTO t VALUES (2)`, "-c", `\c system`), "a transaction is open")

	term := typist.Start(t, exec.CommandContext(t.Context(), fixture.Binary(t), "sql", "--url", s.url), t.TempDir())
	term.Sees("kalam=> ")
	term.Types("BEGIN; INSERT INTO t VALUES (2); SAVEPOINT a;\r")
	term.Sees("kalam=*> ")
	inSession(s, "new", `BEGIN; DELETE FROM t WHERE id = 1`)
	term.Types("DELETE FROM t WHERE id = 1;\r")
	s.await(`SELECT count(*) FROM system.lock_waits`, "1")
	term.Types("\x03")
	term.Sees("cancelled", "kalam=!> ")
	term.Types("ROLLBACK TO a; COMMIT;\r")
	term.Sees("kalam=> ")
	term.Types("BEGIN; INSERT INTO t VALUES (3);\r")
	term.Sees("kalam=*> ")
	term.Types("\x04")
	term.Sees("rolled back")
	s.wantAnswer(`SELECT id FROM t ORDER BY id`, `[[1],[2]]`)
}
