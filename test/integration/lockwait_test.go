package integration

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// sqlAs runs statements as a user whose password is x.
func sqlAs(s *served, user, session, sql string) string {
	return s.body(http.MethodPost, "/v1/sql", fmt.Sprintf(`{"session": %q, "sql": %q}`, session, sql), "Authorization", basic(user, "x"))
}

// A revocation returns while writes wait for a lock, and applies to them.
func TestRevocationDuringLockWait(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE USER bob; CREATE USER ann PASSWORD 'x'; CREATE ROLE staff; CREATE ROLE limited`)
	const update = `UPDATE t SET n = 1 WHERE id = %d RETURNING note`
	writes := []func() string{
		func() string { return sqlAs(s, "ann", "", fmt.Sprintf(update, 0)) },
		func() string { return sqlAs(s, "ann", "", fmt.Sprintf("BEGIN;"+update+";COMMIT", 1)) },
		func() string { return sqlAs(s, "ann", "new", fmt.Sprintf("BEGIN; SAVEPOINT a;"+update+";COMMIT", 2)) },
		func() string {
			return s.body(http.MethodPost, "/v1/tables/default/t/rows?mode=upsert", `{"id": 3, "n": 1}`, "Authorization", basic("ann", "x"))
		},
	}
	for statement, written := range map[string]int{
		`ALTER USER bob NOLOGIN`: len(writes),
		`CREATE POLICY other ON t AS RESTRICTIVE TO bob USING (id < 0)`: len(writes),
		`GRANT DELETE ON t TO staff`:                                    len(writes),
		`ALTER USER ann NOLOGIN; ALTER USER ann LOGIN`:                  0,
		`REVOKE UPDATE ON t FROM staff`:                                 0,
		`REVOKE staff FROM ann`:                                         0,
		`GRANT limited TO ann`:                                          0,
		`ALTER POLICY everything ON t USING (id < 0)`:                   0,
	} {
		s.sql(`DROP TABLE IF EXISTS t; CREATE TABLE t (id INT PRIMARY KEY, n INT, note TEXT); INSERT INTO t SELECT range, 0, 'secret' FROM range(4);
			GRANT SELECT, INSERT, UPDATE ON t TO staff; GRANT staff TO ann; REVOKE limited FROM ann;
			CREATE POLICY everything ON t USING (true); CREATE POLICY hidden ON t AS RESTRICTIVE TO limited USING (id < 0)`)
		holder, _ := inSession(s, "new", `BEGIN; SELECT * FROM t FOR UPDATE`)
		answers := make(chan string, len(writes))
		for _, write := range writes {
			go func() { answers <- write() }()
		}
		s.await(`SELECT count(*) FROM system.lock_waits`, "4")
		s.sql(statement)
		if _, body := inSession(s, holder, `COMMIT`); strings.Contains(body, "error") {
			t.Fatalf("%s has outlasted the transaction: %s", statement, body)
		}
		for range writes {
			if a := <-answers; written == 0 && strings.Contains(a, "secret") {
				t.Errorf("after %s, a write returns %s", statement, a)
			}
		}
		if got := s.cell(`SELECT sum(n) FROM t`); got != strconv.Itoa(written) {
			t.Errorf("after %s, %s rows are written, want %d", statement, got, written)
		}
	}
}

func TestDemotionStopsUnfinishedChanges(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE USER ann SUPERUSER PASSWORD 'x'; CREATE TABLE t (id INT PRIMARY KEY)`)
	holder, _ := inSession(s, "new", `BEGIN; INSERT INTO t VALUES (1)`)
	answer := make(chan string, 1)
	go func() { answer <- sqlAs(s, "ann", "", `DROP TABLE t`) }()
	s.await(`SELECT count(*) FROM system.lock_waits`, "1")
	s.sql(`ALTER USER ann NOSUPERUSER`)
	inSession(s, holder, `COMMIT`)
	s.want(<-answer, "forbidden")

	s.sql(`CREATE ROLE owners; ALTER TABLE t OWNER TO owners; CREATE USER bob IN ROLE owners; GRANT impersonator TO ann;
		CREATE TABLE other (id INT PRIMARY KEY); GRANT INSERT ON other TO bob`)
	holder, _ = inSession(s, "new", `BEGIN; INSERT INTO other VALUES (1)`)
	go func() {
		answer <- sqlAs(s, "ann", "", executeAs("bob", `BEGIN; DROP TABLE t; INSERT INTO other VALUES (1); COMMIT`))
	}()
	s.await(`SELECT count(*) FROM system.lock_waits`, "1")
	s.sql(`REVOKE impersonator FROM ann`)
	inSession(s, holder, `ROLLBACK`)
	s.want(<-answer, "forbidden")

	for promote, demote := range map[string]string{
		`ALTER USER ann SUPERUSER`:   `ALTER USER ann NOSUPERUSER`,
		`GRANT owners TO ann`:        `REVOKE owners FROM ann`,
		`ALTER TABLE t OWNER TO ann`: `ALTER TABLE t OWNER TO owners`,
	} {
		for change, commit := range map[string]string{`GRANT ALL ON t TO bob`: `COMMIT`, `DELETE FROM t`: `SELECT 1; COMMIT`, `ALTER TABLE t RENAME TO u`: `SELECT 1; COMMIT`} {
			s.sql(promote)
			header, _ := s.ask(http.MethodPost, "/v1/sql", `{"session": "new", "sql": "BEGIN; `+change+`"}`, "Authorization", basic("ann", "x"))
			s.sql(demote)
			s.want(sqlAs(s, "ann", header.Get(wire.SessionHeader), commit), "serialization_failure")
		}
	}
	s.wantAnswer(`SELECT id FROM t`, `[[1]]`)
}

func TestRevocationOnTheSourceStopsASteppedInsert(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE USER ann PASSWORD 'x'; CREATE USER bob; CREATE TABLE t (id INT PRIMARY KEY); GRANT INSERT ON t TO ann`)
	for _, c := range []struct{ from, statement, rows string }{
		{"source", `REVOKE SELECT ON source FROM ann`, "1000"},
		{"source", `REVOKE SELECT ON source FROM bob`, "2500"},
		{"source", `DROP TABLE source CASCADE`, "2500"},
		{"v", `REVOKE SELECT ON v FROM ann`, "1000"},
		{"v", `REVOKE SELECT ON source FROM bob`, "1000"},
		{"v", `REVOKE SELECT ON source FROM ann`, "2500"},
		{"v", `ALTER VIEW v OWNER TO root; REVOKE SELECT ON source FROM bob`, "2500"},
		{"v", `ALTER VIEW v OWNER TO ann; REVOKE SELECT ON source FROM ann`, "1000"},
		{"v", `DROP VIEW v`, "2500"},
	} {
		s.sql(`TRUNCATE t; DROP TABLE IF EXISTS source CASCADE; CREATE TABLE source (PRIMARY KEY (id)) AS SELECT range AS id FROM range(2500);
			GRANT SELECT ON source TO ann, bob; CREATE VIEW v AS SELECT id FROM source; ALTER VIEW v OWNER TO bob; GRANT SELECT ON v TO ann`)
		holder, _ := inSession(s, "new", `BEGIN; INSERT INTO t VALUES (1000)`) // the second step waits
		answer := make(chan string, 1)
		go func() {
			request := `{"atomic": false, "sql": "INSERT INTO t SELECT id FROM ` + c.from + ` ORDER BY id"}`
			answer <- s.body(http.MethodPost, "/v1/sql", request, "Authorization", basic("ann", "x"))
		}()
		s.await(`SELECT count(*) FROM system.lock_waits`, "1")
		s.sql(c.statement)
		inSession(s, holder, `ROLLBACK`)
		if a, rows := <-answer, s.cell(`SELECT count(*) FROM t`); rows != c.rows || strings.Contains(a, "forbidden") != (rows == "1000") {
			t.Errorf("%v: %s rows, %s", c, rows, a)
		}
	}
}
