package pgdialect

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestPurgeWarnsOfCaseInCitext(t *testing.T) {
	config, err := pgconn.ParseConfig(startKalam(t))
	must(t, err)
	var warnings string
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { warnings += n.Message }
	c, err := pgconn.ConnectConfig(t.Context(), config)
	must(t, err)
	defer c.Close(t.Context())
	expect(t, c, "CREATE EXTENSION citext; CREATE TABLE people (name text PRIMARY KEY, email citext)", "[]")
	for condition, warns := range map[string]bool{"email = 'ANN'": true, "lower(email) = 'ann'": false, "name = 'ANN'": false} {
		warnings = ""
		must(t, c.Exec(t.Context(), "PURGE FROM people WHERE "+condition).Close())
		if strings.Contains(warnings, "compare lower(email)") != warns {
			t.Errorf("%s: got the warnings %q", condition, warnings)
		}
	}
}

func TestUniqueKeyRefusesNestedCitext(t *testing.T) {
	t.Parallel()
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE EXTENSION citext; CREATE TYPE tagged AS (tag citext); CREATE TABLE t (id int PRIMARY KEY, pair tagged)", "[]")
	for _, sql := range []string{
		"CREATE TABLE u (pair tagged UNIQUE)", "CREATE TABLE u (pair tagged PRIMARY KEY)", "CREATE UNIQUE INDEX ON t (pair)", "ALTER TABLE t ADD UNIQUE (pair)",
	} {
		expect(t, c, sql, "0A000")
	}
	expect(t, c, "CREATE UNIQUE INDEX ON t (lower((pair).tag)); INSERT INTO t VALUES (1, ROW('a'))", "[]")
	expect(t, c, "INSERT INTO t VALUES (2, ROW('A'))", "23505")
}
