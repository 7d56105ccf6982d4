package pgdialect

import (
	"fmt"
	"strings"
	"testing"
)

// The predefined roles give no access to what only Kalam has: the rows of other users, private
// history and the system schema.
func TestPredefinedRolesKeepKalamsLimits(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE TABLE drafts (id int PRIMARY KEY) WITH (type = 'user');
		CREATE TABLE notes (id int PRIMARY KEY) WITH (private_history = true);
		CREATE USER reader IN ROLE pg_read_all_data; CREATE USER writer IN ROLE pg_write_all_data;
		CREATE USER watcher IN ROLE pg_monitor`, "[]")
	expect(t, c, "INSERT INTO drafts VALUES (1); INSERT INTO notes VALUES (1)", "[]")

	expect(t, c, "SET ROLE reader; TABLE notes", "[[1]]")
	expect(t, c, "TABLE drafts", "[]")
	expect(t, c, "SELECT * FROM CHANGES(notes)", "42501")
	expect(t, c, "SELECT count(*) FROM system.users", "[[1]]")

	expect(t, c, "SET ROLE writer; DELETE FROM drafts", "[]")
	expect(t, c, "SET ROLE watcher; SELECT count(*) > 3 FROM system.users", "[[t]]")
	expect(t, c, "TABLE notes", "42P01") // it may not even see the table
	expect(t, c, "RESET ROLE; TABLE drafts", "[[1]]")
}

func TestPredefinedRolesDoNotReachTemporaryTables(t *testing.T) {
	url := startKalam(t)
	owner, other := connect(t, url), connect(t, url)
	expect(t, owner, "CREATE ROLE app IN ROLE pg_read_all_data, pg_write_all_data; CREATE TEMP TABLE scratch (n int)", "[]")
	schema := owner.ExecParams(t.Context(), "SELECT schemaname FROM pg_tables WHERE tablename = 'scratch'", nil, nil, nil, nil).Read()
	must(t, schema.Err)
	table := string(schema.Rows[0][0]) + ".scratch"
	expect(t, owner, "TABLE "+table, "[]")
	expect(t, other, "SET ROLE app", "[]")
	expect(t, other, "TABLE "+table, "42P01")
	expect(t, other, "INSERT INTO "+table+" VALUES (1)", "42P01")
}

func TestOnlyAdministratorsManagePredefinedRoles(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE ROLE manager CREATEROLE; CREATE USER reader IN ROLE pg_read_all_data", "[]")
	expect(t, c, "CREATE ROLE pg_read_all_data", "42710")
	expect(t, c, "SET ROLE manager", "[]")
	for _, sql := range []string{
		"CREATE ROLE pg_monitor",
		"GRANT pg_read_all_data TO manager",
		"CREATE ROLE writer IN ROLE pg_write_all_data",
		"GRANT reader TO manager",
		"ALTER ROLE reader PASSWORD 'another horse'",
	} {
		expect(t, c, sql, "42501")
	}
}

// Scripts for earlier releases create the roles that they miss. Such a role has no special privileges.
func TestCreatedRoleHidesPredefinedOne(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE TABLE t (n int); CREATE ROLE pg_read_all_data; CREATE ROLE app IN ROLE pg_read_all_data", "[]")
	const reads = "SELECT has_table_privilege('app', 't', 'SELECT')"
	expect(t, c, reads, "[[f]]")
	expect(t, c, "DROP ROLE pg_read_all_data", "[]")
	expect(t, c, reads, "[[f]]")
	expect(t, c, "GRANT pg_read_all_data TO app", "[]")
	expect(t, c, reads, "[[t]]")
}

func TestSignalBackendRole(t *testing.T) {
	url := startKalam(t)
	root := connect(t, url)
	expect(t, root, "CREATE USER ann PASSWORD 'correct horse'; CREATE USER bob PASSWORD 'correct horse'", "[]")
	ann := connect(t, strings.Replace(url, "root", "ann:correct%20horse", 1))
	bob := connect(t, strings.Replace(url, "root", "bob:correct%20horse", 1))
	const cancel = "SELECT pg_cancel_backend(%d)"
	expect(t, ann, fmt.Sprintf(cancel, bob.PID()), "42501")
	expect(t, root, "GRANT pg_signal_backend TO ann", "[]")
	expect(t, ann, fmt.Sprintf(cancel, bob.PID()), "[[t]]")
	expect(t, ann, fmt.Sprintf(cancel, root.PID()), "42501")
}

// Nodes of release 0.4 have neither these roles nor these types and functions.
func TestAdditionsNeedFeatureVersion(t *testing.T) {
	c := connect(t, startKalam(t, "KALAM_CLUSTER_MAX_FEATURE_VERSION=11"))
	expect(t, c, "CREATE TABLE t (j jsonb); CREATE ROLE app", "[]")
	for _, sql := range []string{
		"GRANT pg_read_all_data TO app",
		"GRANT SELECT ON t TO pg_monitor",
		"CREATE POLICY p ON t TO pg_monitor USING (true)",
		"CREATE EXTENSION citext; ALTER TABLE t ADD name citext",
		"ALTER TABLE t ADD path jsonpath",
		"ALTER TABLE t ADD span interval(3)",
		"ALTER TABLE t ADD CHECK (j @? '$.a ? (@ > 1)')",
		"CREATE INDEX ON t ((j @@ '$.a > 1'))",
	} {
		if _, err := c.Exec(t.Context(), sql).ReadAll(); err == nil || !strings.Contains(err.Error(), "feature version") {
			t.Errorf("%s: %v", sql, err)
		}
	}
	expect(t, c, `INSERT INTO t VALUES ('{"a": 2}'); SELECT j @? '$.a ? (@ > 1)' FROM t`, "[[t]]")
}
