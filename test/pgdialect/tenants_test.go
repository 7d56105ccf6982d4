package pgdialect

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestPolicyKeepsItsUniqueKey(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE TABLE m (id int PRIMARY KEY, org int CONSTRAINT one UNIQUE, rank text); CREATE TABLE d (org int);
		CREATE POLICY p ON d USING ((SELECT rank FROM m WHERE m.org = d.org) = 'admin')`, "[]")
	expect(t, c, "ALTER TABLE m DROP CONSTRAINT one", "2BP01")
	expect(t, c, "CREATE UNIQUE INDEX other ON m (org)", "[]")
	expect(t, c, "ALTER TABLE m DROP CONSTRAINT one", "[]")
	expect(t, c, "DROP INDEX other", "2BP01")
	expect(t, c, "DROP POLICY p ON d; DROP INDEX other", "[]")
}

func TestPolicyComparesCountWithZero(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE TABLE bans (org int); CREATE TABLE d (org int); INSERT INTO bans VALUES (1); INSERT INTO d VALUES (1), (2);
		CREATE ROLE app; GRANT SELECT ON d TO app; ALTER TABLE d ENABLE ROW LEVEL SECURITY`, "[]")
	expect(t, c, "CREATE POLICY p ON d USING ((SELECT count(*) FROM bans WHERE bans.org = d.org) = 0)", "[]")
	expect(t, c, "SET ROLE app; TABLE d", "[[2]]")
}

func TestDropOwnedRevokesOnTablesOfCaller(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE ROLE leaver; CREATE ROLE boss IN ROLE leaver; CREATE TABLE mine (n int); CREATE TABLE theirs (n int);
		ALTER TABLE mine OWNER TO boss; GRANT SELECT ON mine, theirs TO leaver`, "[]")
	expect(t, c, "SET ROLE boss; DROP OWNED BY leaver", "[]")
	expect(t, c, "RESET ROLE; SELECT has_table_privilege('leaver', 'mine', 'SELECT'), has_table_privilege('leaver', 'theirs', 'SELECT')", "[[f t]]")
}

func TestRevokeOnSchemaWarnsOfUsableTables(t *testing.T) {
	config, err := pgconn.ParseConfig(startKalam(t))
	must(t, err)
	var warning string
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { warning = n.Message }
	c, err := pgconn.ConnectConfig(t.Context(), config)
	must(t, err)
	defer c.Close(t.Context())
	expect(t, c, "CREATE ROLE app; CREATE SCHEMA s; CREATE TABLE s.t (n int); GRANT SELECT ON s.t TO PUBLIC", "[]")
	expect(t, c, "GRANT USAGE ON SCHEMA s TO PUBLIC", "[]")
	for _, privilege := range []string{"USAGE", "ALL"} {
		warning = ""
		expect(t, c, "REVOKE "+privilege+" ON SCHEMA s FROM app", "[]")
		if !strings.HasPrefix(warning, "app still has privileges on table s.t") {
			t.Errorf("REVOKE %s warns %q", privilege, warning)
		}
	}
	expect(t, c, "CREATE ROLE old; GRANT SELECT ON s.t TO old; REVOKE ALL ON SCHEMA s FROM PUBLIC", "[]")
	if want := "these roles now need USAGE on the schema to use their privileges in it: old"; warning != want {
		t.Errorf("REVOKE from PUBLIC warns %q", warning)
	}
}
