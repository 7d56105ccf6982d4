package postgres_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

func TestSessions(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	runDialogs(t, start(t).url(), "settings", "locks", "snapshots", "temporary", "differences")
}

func TestRolesAndNotifications(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t)
	runDialogs(t, s.url(), "notifications", "roles", "roledifferences")
	mustExec(t, s.connect(t), "REVOKE CONNECT ON DATABASE kalam FROM pool")
	s.refuses(t, "user=pool password='a long password'", "42501")
}

// TestSessionsOfPostgreSQL checks the expected answers.
func TestSessionsOfPostgreSQL(t *testing.T) {
	suite.Needs(t, "PostgreSQL")
	t.Parallel()
	runDialogs(t, pgtest.Start(t).URL(), "settings", "locks", "snapshots", "temporary", "notifications", "roles")
}

// runDialogs runs files whose lines are "connection: SQL", optionally followed by " => " and the rows
// of the last statement or the SQLSTATE, and the notifications that have arrived. The connections "ann",
// "pool" and "pool2" log in as the user ann or pool.
func runDialogs(t *testing.T, url string, files ...string) {
	for _, file := range files {
		text, err := os.ReadFile("testdata/session/" + file + ".txt")
		noError(t, err)
		connections := map[string]*pgconn.PgConn{}
		heard := ""
		onNotification := func(_ *pgconn.PgConn, n *pgconn.Notification) { heard += " <" + n.Channel + " " + n.Payload + ">" }
		for line := range strings.Lines(string(text)) {
			name, rest, ok := strings.Cut(strings.TrimSpace(line), ": ")
			if !ok {
				continue
			}
			if connections[name] == nil {
				connections[name] = openDialog(t, url, name, onNotification)
			}
			sql, want, checked := strings.Cut(rest, " => ")
			got, err := lastRows(t, connections[name], sql)
			got, heard = strings.TrimSpace(got+heard), ""
			if checked && got != want || !checked && err != nil {
				t.Errorf("%s: %sgot %s (%v)", file, line, got, err)
			}
		}
	}
}

func openDialog(t *testing.T, url, name string, onNotification pgconn.NotificationHandler) *pgconn.PgConn {
	config, err := pgconn.ParseConfig(url)
	noError(t, err)
	config.OnNotification = onNotification
	if user := strings.TrimSuffix(name, "2"); user == "ann" || user == "pool" {
		config.User, config.Password = user, "a long password"
	}
	config.RuntimeParams = map[string]string{"TimeZone": "Asia/Tokyo", "app.start": "first"}
	c, err := pgconn.ConnectConfig(t.Context(), config)
	noError(t, err)
	t.Cleanup(func() { c.Conn().Close() })
	return c
}

func lastRows(t *testing.T, c *pgconn.PgConn, sql string) (string, error) {
	results, err := c.Exec(fixture.Within(t, fixture.Patience), sql).ReadAll()
	if err != nil {
		return sqlState(err), err
	}
	var rows []string
	for _, row := range results[len(results)-1].Rows {
		rows = append(rows, fmt.Sprintf("%s", row))
	}
	return strings.Join(rows, " "), nil
}

// awaitValue repeats a query until it returns a value.
func awaitValue(t *testing.T, c *pgx.Conn, sql, want string) {
	t.Helper()
	for ctx := fixture.Within(t, fixture.Patience); firstValue(t, c, sql) != want; {
		noError(t, ctx.Err())
	}
}

func TestSessionSignals(t *testing.T) {
	t.Parallel()
	s := start(t)
	a, b := s.connect(t), s.connect(t)
	mustExec(t, a, "CREATE USER ann PASSWORD 'a long password'")
	mustExec(t, b, "CREATE TEMP TABLE t (id serial); CREATE TEMP VIEW v AS TABLE t; SELECT pg_advisory_lock(1)")
	if dump, err := lastRows(t, a.PgConn(), "SHOW CREATE ALL"); err != nil || strings.Contains(dump, "pg_temp") {
		t.Errorf("the dump is %s: %v", dump, err)
	}
	const schemas = " FROM system.namespaces WHERE name LIKE 'pg_temp%'"
	schema := firstValue(t, a, "SELECT name"+schemas)
	for _, sql := range []string{"TABLE %s.t", "TABLE %s.v", "DELETE FROM %s.t", "SELECT nextval('%s.t_id_seq')", "CREATE TABLE %s.u (id int)", "DROP SCHEMA %s CASCADE"} {
		if _, err := a.Exec(t.Context(), fmt.Sprintf(sql, schema)); !slices.Contains([]string{"42501", "42P01", "3F000"}, sqlState(err)) {
			t.Errorf("%s in another session: %v", sql, err)
		}
	}

	pid, ann := firstValue(t, b, "SELECT pg_backend_pid()"), s.connectAs(t, "ann", "a long password")
	failsWith(t, ann, "SELECT pg_terminate_backend("+pid+")", "42501")
	returns(t, ann, "SELECT count(*) FROM pg_stat_activity", "1")
	failsWith(t, b, "altr user ann password 'another password'", "42601")
	returns(t, a, "SELECT query FROM pg_stat_activity WHERE pid = "+pid, "ALTR")
	sleeping := b.PgConn().Exec(t.Context(), "SELECT pg_sleep(1000)")
	awaitValue(t, a, "SELECT state || query FROM pg_stat_activity WHERE pid = "+pid, "activeSELECT pg_sleep(1000)")
	returns(t, a, "SELECT pg_cancel_backend("+pid+")", "t")
	hasState(t, sleeping.Close(), "57014")
	returns(t, a, "SELECT pg_terminate_backend("+pid+")", "t")
	endsWith(t, b, "57P01")
	mustExec(t, a, "SELECT pg_advisory_lock(1)")
	awaitValue(t, a, "SELECT count(*)"+schemas, "0")
}

func TestSessionDeadlockOfRowAndAdvisoryLock(t *testing.T) {
	t.Parallel()
	s := start(t)
	a, b := s.connect(t), s.connect(t)
	mustExec(t, a, "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1); SELECT pg_advisory_lock(1)")
	mustExec(t, b, "BEGIN; DELETE FROM t WHERE id = 1")
	deleting := a.PgConn().Exec(t.Context(), "DELETE FROM t WHERE id = 1")
	failsWith(t, b, "SELECT pg_advisory_lock(1)", "40P01")
	noError(t, deleting.Close())
}

func TestImplicitCommitWarnsOfAFailedBuild(t *testing.T) {
	t.Parallel()
	config, err := pgconn.ParseConfig(start(t).url())
	noError(t, err)
	var warning string
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { warning = n.Message }
	c, err := pgconn.ConnectConfig(t.Context(), config)
	noError(t, err)
	defer c.Close(t.Context())
	noError(t, c.Exec(t.Context(), `CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (0);
		CREATE MATERIALIZED VIEW v WITH (refresh = '1 hour') AS SELECT 1 / id AS n FROM t`).Close())
	if !strings.Contains(warning, "cannot be built") {
		t.Errorf("the warning is %q", warning)
	}
}
