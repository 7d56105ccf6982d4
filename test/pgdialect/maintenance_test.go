package pgdialect

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestMaintenanceDatabaseChangesOnlyRoles(t *testing.T) {
	t.Parallel()
	url := startKalam(t)
	s := searcher{T: t, url: url}.another()
	s.run(`CREATE TABLE t (id serial PRIMARY KEY); INSERT INTO t DEFAULT VALUES; CREATE FUNCTION wipe() RETURNS void LANGUAGE sql AS 'DELETE FROM t'`)
	m := searcher{T: t, url: strings.Replace(url, "/kalam?", "/postgres?", 1)}.another()
	for _, sql := range []string{
		`DO $$BEGIN CREATE ROLE app LOGIN; END$$`, `ALTER ROLE app PASSWORD 'a long password'`, `GRANT CONNECT ON DATABASE kalam TO app`,
		`BEGIN; CREATE ROLE other; GRANT other TO app; COMMIT`, `DISCARD ALL`, `SET default_transaction_read_only = off`,
	} {
		m.run(sql)
	}
	m.expect(`SELECT current_database(), datname FROM pg_database`, `^kalam kalam$`)
	for _, sql := range []string{
		`DROP SCHEMA public CASCADE`, `TRUNCATE t`, `CREATE TABLE u (n int)`, `DROP FUNCTION wipe`, `DROP OWNED BY app`, `SELECT wipe()`, `SELECT setval('t_id_seq', 9)`,
		`DO $$BEGIN DELETE FROM t; END$$`, `WITH d AS (DELETE FROM t RETURNING id) TABLE d`, `BEGIN READ WRITE; DELETE FROM t; COMMIT`,
	} {
		if err := m.conn.Exec(t.Context(), sql).Close(); !strings.Contains(fmt.Sprint(err), "25006") {
			t.Errorf("%s: %v", sql, err)
		}
	}
	s.expect(`SELECT id, rolname FROM t, pg_roles WHERE rolname = 'app'`, `^1 app$`)
}

func TestUnsupportedStatementIsNamed(t *testing.T) {
	t.Parallel()
	c := connect(t, startKalam(t))
	for command, rest := range map[string]string{
		"CREATE AGGREGATE": "a (int) (sfunc = f, stype = int)", "CREATE OPERATOR": "- (function = f, rightarg = int)",
		"CREATE TEXT SEARCH CONFIGURATION": "c (copy = french)", "DROP DATABASE": "postgres",
	} {
		err := c.Exec(t.Context(), command+" "+rest).Close()
		if e, ok := errors.AsType[*pgconn.PgError](err); !ok || !strings.Contains(e.Message, command) || e.Hint == "" {
			t.Errorf("%s: %v", command, err)
		}
	}
}
