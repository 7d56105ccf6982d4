package policy

import (
	"net/http"
	"strings"
	"testing"
)

const deniedSchema = "permission denied for schema"

func TestRevokedUsageClosesEveryInterface(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token("")}
	w.useNewSchema("s")
	w.admin("CREATE TABLE docs (id INT PRIMARY KEY); INSERT INTO docs VALUES (1); GRANT ALL ON docs TO editor")
	iceberg := func() string {
		status, _ := w.request(w.token, http.MethodGet, "/iceberg/v1/namespaces/s/tables/docs", "")
		return http.StatusText(status)
	}
	check := func(open bool) {
		t.Helper()
		for name, works := range map[string]bool{
			"SELECT":  w.sql(w.token, "SELECT id FROM docs").Error == nil,
			"UPDATE":  w.sql(w.token, "UPDATE docs SET id = 9 WHERE id = 8").Error == nil,
			"read":    strings.HasPrefix(w.route(http.MethodGet, "docs", "/1", ""), "200 "),
			"write":   strings.HasPrefix(w.route(http.MethodPost, "docs", "?mode=upsert", `{"id":2}`), "200 "),
			"poll":    !strings.Contains(w.poll("SELECT id FROM docs", 0), "forbidden"),
			"produce": w.produce("3", `{"id":3}`) == "<nil>",
			"fetch":   strings.HasPrefix(w.fetch("docs"), "0 "),
			"Iceberg": iceberg() == "OK",
		} {
			if works != open {
				t.Errorf("%s works: %t, want %t", name, works, open)
			}
		}
	}
	check(true)
	finish := w.follow("SELECT id FROM docs", nil)
	w.admin("REVOKE USAGE ON SCHEMA s FROM editor")
	w.admin("INSERT INTO docs VALUES (77)")
	if events := finish("forbidden"); strings.Contains(events, `"id":77`) {
		t.Errorf("the live query has sent a later row:\n%s", events)
	}
	check(false)
	w.admin("GRANT USAGE ON SCHEMA s TO editor")
	check(true)
}

func TestWhatRestoresUsage(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.admin("CREATE USER kim PASSWORD '" + rootPassword + `' IN ROLE editor; CREATE SCHEMA s;
		CREATE TABLE s.t (id INT PRIMARY KEY); GRANT SELECT (id) ON s.t TO PUBLIC`)
	kim, root := n.login("kim", rootPassword), n.login("root", rootPassword)
	for _, step := range []struct {
		sql  string // in Kalam's dialect
		open bool
	}{
		{"REVOKE ALL ON SCHEMA s FROM kim, editor, PUBLIC", true},
		{"REVOKE USAGE ON SCHEMA s FROM other", true},
		{"GRANT other TO kim", false},
		{"DROP ROLE other", true},
		{"REVOKE USAGE ON SCHEMA s FROM kim", false},
		{"REVOKE ALL ON SCHEMA s FROM kim; GRANT SELECT ON SCHEMA s TO kim", false},
		{"DROP OWNED BY kim", false},
		{"GRANT USAGE ON SCHEMA s TO editor", true},
		{"REVOKE editor FROM kim", false},
		{"GRANT USAGE ON SCHEMA s TO PUBLIC", true},
		{"REVOKE USAGE ON SCHEMA s FROM PUBLIC", false},
		{"GRANT ALL ON SCHEMA s TO kim", true},
		{"REVOKE ALL ON SCHEMA s FROM kim", false},
		{"GRANT SELECT ON SCHEMA s TO kim", true},
		{"REVOKE USAGE ON SCHEMA s FROM kim; CREATE TABLE s.u (id INT PRIMARY KEY); DROP TABLE s.u", false},
		{"DROP SCHEMA s CASCADE; UNDROP TABLE s.t", false},
		{"ALTER SCHEMA s OWNER TO kim", true},
		{"DROP SCHEMA s CASCADE; CREATE SCHEMA s; CREATE TABLE s.t (id INT PRIMARY KEY); GRANT SELECT ON s.t TO kim", true},
	} {
		for sql := range strings.SplitSeq(step.sql, ";") {
			n.admin(sql)
		}
		answer, privilege := deniedSchema, "[[f]]"
		if step.open {
			answer, privilege = "SELECT 0", "[[t]]"
		}
		t.Log(step.sql)
		wantAnswer(t, kim, "SELECT id FROM s.t", answer)
		wantAnswer(t, kim, "SELECT has_schema_privilege('s', 'USAGE')", privilege)
		wantAnswer(t, root, "SELECT has_schema_privilege('kim', 's', 'USAGE')", privilege)
	}
}

func TestRevokedUsageDoesNotRevealOrLendTables(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.admin("CREATE USER kim PASSWORD '" + rootPassword + `' IN ROLE editor; CREATE SCHEMA s;
		CREATE TABLE s.t (id INT PRIMARY KEY); INSERT INTO s.t VALUES (1); ALTER TABLE s.t OWNER TO kim`)
	kim := n.login("kim", rootPassword)
	wantAnswer(t, kim, `CREATE VIEW own.v AS SELECT 1 AS id; CREATE TABLE own.t (id int);
		CREATE FUNCTION own.f() RETURNS int SECURITY DEFINER LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT id FROM s.t); END';
		CREATE MATERIALIZED VIEW own.m WITH (refresh = 'manual') AS TABLE s.t`, "")
	n.admin("REVOKE USAGE ON SCHEMA s FROM kim")
	for sql := range strings.SplitSeq(`TABLE s.t; TABLE s.missing; CREATE VIEW own.w AS TABLE s.t; CREATE OR REPLACE VIEW own.v AS TABLE s.t;
		CREATE MATERIALIZED VIEW own.n AS TABLE s.t; CREATE MATERIALIZED VIEW own.n WITH (refresh = 'manual') AS TABLE s.t; SELECT own.f();
		CREATE POLICY p ON own.t USING (id IN (SELECT id FROM s.t)); GRANT SELECT ON s.t TO other; GRANT USAGE ON SCHEMA s TO kim;
		TRUNCATE s.t; DROP TABLE s.t; COPY s.t TO STDOUT`, ";") {
		wantAnswer(t, kim, sql, "42501")
	}
	wantAnswer(t, kim, "SELECT count(*) FROM information_schema.tables WHERE table_schema = 's'", "[[0]]")
	wantAnswer(t, kim, "REFRESH MATERIALIZED VIEW own.m", "REFRESH")
	wantAnswer(t, kim, "TABLE own.m", "[[1]]")
}

// restored returns a new node that has run the SHOW CREATE ALL of n.
func (n *node) restored() *node {
	copied := launch(n.t, map[string]any{"server.data": n.t.TempDir()}, nil)
	results, err := n.login("root", rootPassword).PgConn().Exec(n.t.Context(), "SHOW CREATE ALL").ReadAll()
	must(n.t, err)
	for _, row := range results[0].Rows {
		copied.admin(string(row[0]))
	}
	return copied
}

func TestDumpKeepsUsageAndEnumOwners(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.admin(`CREATE SCHEMA s; CREATE TABLE s.t (id INT PRIMARY KEY); GRANT ALL ON SCHEMA s TO editor, other;
		REVOKE USAGE ON SCHEMA s FROM editor; REVOKE USAGE ON SCHEMA default FROM PUBLIC; GRANT USAGE ON SCHEMA default TO editor;
		CREATE TYPE s.mood AS ENUM ('calm'); ALTER TYPE s.mood OWNER TO other`)
	for _, server := range []*node{n, n.restored()} {
		root := server.login("root", rootPassword)
		wantAnswer(t, root, `SELECT has_schema_privilege(r, 's', 'USAGE'), has_schema_privilege(r, 'public', 'USAGE')
			FROM (VALUES ('editor'), ('other')) v(r) ORDER BY r`, "[[f t] [t f]]")
		wantAnswer(t, root, "SELECT nspacl FROM pg_namespace WHERE nspname = 'public'",
			"[[{pg_database_owner=UC/pg_database_owner,editor=U/pg_database_owner}]]")
		wantAnswer(t, root, "SHOW GRANTS FOR editor", "[editor schema s NO USAGE root]")
		wantAnswer(t, root, "SELECT pg_get_userbyid(typowner) FROM pg_type WHERE typname = 'mood'", "[[other]]")
	}
}
