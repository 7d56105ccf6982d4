package policy

import (
	"strings"
	"testing"
)

func TestWhoMayExecuteAndSchedule(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.admin(`CREATE USER clerk PASSWORD 'correct horse'; CREATE SCHEMA vault; CREATE SCHEMA desk;
		CREATE TABLE vault.codes (n INT); INSERT INTO vault.codes VALUES (42);
		CREATE FUNCTION vault.code() RETURNS int SECURITY DEFINER RETURN (SELECT n FROM vault.codes);
		CREATE FUNCTION vault.plain() RETURNS int RETURN 1;
		SELECT cron.schedule('roots', '@yearly', 'SELECT 1')`)
	clerk := n.login("clerk", "correct horse")
	const known = `SELECT (SELECT count(*) FROM pg_proc WHERE proname IN ('code', 'plain')),
		(SELECT count(*) FROM system.objects), (SELECT count(*) FROM cron.job)`
	wantAnswer(t, clerk, known, "[[0 0 0]]")
	wantAnswer(t, clerk, "SELECT vault.plain()", "[[1]]")
	wantAnswer(t, clerk, "SELECT vault.code()", "42883")
	wantAnswer(t, clerk, "SELECT cron.schedule('@daily', 'SELECT 1')", "42501")

	n.admin("GRANT EXECUTE ON FUNCTION vault.code TO clerk; GRANT CREATE ON SCHEMA desk TO clerk; REVOKE ALL ON FUNCTION vault.plain FROM PUBLIC")
	wantAnswer(t, clerk, "SELECT vault.code()", "[[42]]")
	wantAnswer(t, clerk, known, "[[2 2 0]]")
	wantAnswer(t, clerk, "SELECT cron.unschedule(1)", "42704")
	for _, sql := range []string{
		"SELECT vault.plain()", "DROP FUNCTION vault.code", "ALTER FUNCTION vault.code SET search_path = desk", "GRANT ALL ON FUNCTION vault.plain TO clerk",
		"CREATE FUNCTION desk.f() RETURNS int SECURITY DEFINER RETURN 1; ALTER FUNCTION desk.f OWNER TO root",
		"SELECT cron.schedule_in_database('j', '@daily', 'SELECT 1', 'kalam', 'root')",
	} {
		wantAnswer(t, clerk, sql, "42501")
	}

	wantAnswer(t, clerk, "SELECT cron.schedule('1 second', 'SELECT vault.plain()')", "[[2]]")
	const finished = "FROM cron.job_run_details WHERE end_time IS NOT NULL"
	wantAnswer(t, clerk, "DO $$ BEGIN WHILE NOT EXISTS (SELECT 1 "+finished+") LOOP PERFORM pg_sleep(0.05); END LOOP; END $$", "DO")
	wantAnswer(t, clerk, "SELECT status, return_message "+finished, "failed ERROR: permission denied for function plain")
}

func TestScheduleReportsConflictAfterCommit(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.admin(`CREATE TABLE parts (n INT); CREATE TABLE hot (id INT PRIMARY KEY, n INT); INSERT INTO hot VALUES (1, 0);
		CREATE PROCEDURE halves() LANGUAGE plpgsql AS $$ BEGIN
			INSERT INTO parts VALUES (1); COMMIT; SET TRANSACTION ISOLATION LEVEL REPEATABLE READ;
			PERFORM FROM hot; PERFORM pg_sleep(0.2); UPDATE hot SET n = 0; RAISE 'no conflict';
		END $$;
		SELECT cron.schedule('1 second', 'CALL halves()')`)
	root := n.login("root", rootPassword)
	const conflicts = "FROM cron.job_run_details WHERE end_time IS NOT NULL AND return_message <> 'ERROR: no conflict'"
	wantAnswer(t, root, "DO $$ BEGIN WHILE NOT EXISTS (SELECT 1 "+conflicts+`) LOOP
		UPDATE hot SET n = n + 1; COMMIT; PERFORM pg_sleep(0.02); END LOOP; END $$`, "DO")
	wantAnswer(t, root, "SELECT DISTINCT status "+conflicts, "[[failed]]")
}

// Members of a SUPERUSER group define its code only if they can choose it with SET ROLE.
func TestCodeOfPrivilegedRoles(t *testing.T) {
	t.Parallel()
	n := launch(t, map[string]any{
		"server.data": t.TempDir(), "sessions.signup_role": "members",
		"auth.test.user_prefix": "test:", "auth.x.user_prefix": "x:", "auth.y.user_prefix": "y:",
	}, nil)
	for _, name := range []string{"kim", "eve", "shop"} {
		n.admin("CREATE USER " + name + " PASSWORD '" + rootPassword + "'")
	}
	n.admin(`CREATE ROLE editor SUPERUSER; CREATE ROLE members; GRANT editor TO kim, eve; GRANT members TO eve; GRANT impersonator TO shop;
		CREATE SCHEMA s; GRANT CREATE ON SCHEMA s TO editor`)
	results, err := n.login("shop", rootPassword).PgConn().Exec(t.Context(), "CREATE TOKEN 'test' FOR kim").ReadAll()
	must(t, err)
	made := string(results[0].Rows[0][0])
	kim, eve, foreign, delegated := n.login("kim", rootPassword), n.login("eve", rootPassword), n.login("token", token("")), n.login("token", made)
	const (
		refused = "cannot define code"
		body    = " RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS 'BEGIN RETURN OLD; END'"
		trigger = "CREATE OR REPLACE TRIGGER g BEFORE DELETE ON s.t FOR EACH ROW EXECUTE FUNCTION s.f()"
	)
	wantAnswer(t, foreign, "CREATE FUNCTION s.f()"+body, refused)
	wantAnswer(t, kim, "CREATE TABLE s.t (id int PRIMARY KEY); CREATE FUNCTION s.f()"+body+"; "+trigger, "[] CREATE")
	for _, sql := range []string{"ALTER FUNCTION s.f OWNER TO editor", "ALTER TABLE s.t OWNER TO editor", "SELECT cron.schedule('@yearly', 'SELECT 1')"} {
		wantAnswer(t, delegated, sql, refused)
		must(t, kim.PgConn().Exec(t.Context(), sql).Close())
	}
	for _, sql := range []string{
		"CREATE OR REPLACE FUNCTION s.f()" + body, "ALTER FUNCTION s.f SET search_path = s", trigger,
		"CREATE FUNCTION s.one() RETURNS int LANGUAGE plpgsql AS 'BEGIN NULL; RETURN 1; END'",
		"ALTER TABLE s.t ALTER id SET DEFAULT s.one()", "ALTER TABLE s.t ADD a int, ADD b int UNIQUE, ALTER a SET DEFAULT s.one()",
		"GRANT ALL ON s.t TO shop", "ALTER TABLE s.t RENAME TO u", "DROP TABLE s.u",
	} {
		wantAnswer(t, eve, sql, refused)
		wantAnswer(t, foreign, sql, refused)
		must(t, kim.PgConn().Exec(t.Context(), sql).Close())
	}
}

func TestCreateRole(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.admin("CREATE USER hr CREATEROLE CREATEDB PASSWORD '" + rootPassword + "'; CREATE ROLE audit BYPASSRLS; CREATE USER al IN ROLE audit")
	hr := n.login("hr", rootPassword)
	wantAnswer(t, hr, `CREATE ROLE staff NOSUPERUSER; CREATE USER bo IN ROLE staff; ALTER USER bo CREATEDB PASSWORD 'correct horse';
		ALTER USER bo SET search_path = s; GRANT staff TO hr; SELECT rolcreaterole, rolcreatedb FROM pg_roles WHERE rolname = 'bo'`, "[[f t]]")
	for sql := range strings.SplitSeq(`CREATE ROLE x SUPERUSER; CREATE ROLE x IN ROLE monitor; CREATE ROLE anonymous; ALTER USER hr BYPASSRLS;
		ALTER USER root PASSWORD 'x'; ALTER USER al PASSWORD 'x'; ALTER USER al SET search_path = s; ALTER ROLE ALL SET search_path = s;
		GRANT audit TO bo; GRANT al TO bo; GRANT impersonator TO hr; GRANT staff TO authenticated; DROP USER al`, ";") {
		wantAnswer(t, hr, sql, "42501")
	}
	wantAnswer(t, n.login("bo", "correct horse"), "ALTER USER bo CREATEROLE PASSWORD 'battery staple'", "42501")
	wantAnswer(t, hr, "DROP ROLE bo, staff", "DROP ROLE")
	n.admin("ALTER USER hr NOCREATEROLE")
	wantAnswer(t, hr, "CREATE ROLE x", "42501")
}

func TestGateway(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.admin("CREATE USER pool NOINHERIT PASSWORD '" + rootPassword + `'; GRANT authenticated TO pool;
		CREATE SCHEMA api; CREATE FUNCTION api.f() RETURNS int SECURITY DEFINER RETURN 7; GRANT USAGE ON SCHEMA api TO authenticated;
		CREATE VIEW v AS SELECT 1 AS a; GRANT ALL ON v TO authenticated`)
	pool := n.login("pool", rootPassword)
	wantAnswer(t, pool, "SET ROLE authenticated; SELECT current_user, api.f()", "[[authenticated 7]]")
	wantAnswer(t, pool, "UPDATE v SET a = 2", "is a view")
	for _, want := range []string{`GRANT authenticated TO "pool"`, `GRANT USAGE ON SCHEMA "api" TO "authenticated"`} {
		wantAnswer(t, n.login("root", rootPassword), "SHOW CREATE ALL", want)
	}
	n.admin("REVOKE ALL ON SCHEMA api FROM authenticated")
	wantAnswer(t, pool, "SELECT api.f()", "42883")
	n.admin("REVOKE authenticated FROM pool")
	wantAnswer(t, pool, "SELECT 1", "42501")
}
