package policy

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// postgres runs statements of PostgreSQL's dialect, and checks that the response contains want.
func (n *node) postgres(token, sql, want string) {
	n.t.Helper()
	_, body := n.request(token, http.MethodPost, "/v1/sql", n.body(sql, map[string]any{"dialect": "postgres"}))
	if !strings.Contains(string(body), want) || want == "" && strings.Contains(string(body), `"error"`) {
		n.t.Errorf("%s: %s, want %s", sql, body, want)
	}
}

func TestGrantOnAllTables(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token("")}
	w.postgres("", `CREATE TABLE a (id int); CREATE TABLE b (id int); CREATE VIEW v AS TABLE a;
		GRANT SELECT ON ALL TABLES IN SCHEMA public TO editor; CREATE TABLE later (id int); REVOKE SELECT ON b FROM editor`, "")
	for name, want := range map[string]string{"a": "[]", "v": "[]", "b": "forbidden", "later": "forbidden"} {
		w.check("TABLE "+name, want)
	}
	w.postgres(w.token, "GRANT SELECT ON ALL TABLES IN SCHEMA public TO other", "must be owner of schema")
	w.admin("GRANT SELECT ON ALL TABLES IN SCHEMA default TO editor; CREATE TABLE latest (id INT)")
	w.check("TABLE latest", "[]")
	w.postgres("", "REVOKE SELECT ON ALL TABLES IN SCHEMA public FROM editor", "")
	w.check("TABLE latest", "forbidden")
	w.check("TABLE a", "forbidden")

	const reads = "SELECT has_table_privilege('other', 'own.a', 'SELECT')"
	w.postgres(w.token, "CREATE TABLE own.a (id int); CREATE TABLE own.b (id int); GRANT ALL ON ALL TABLES IN SCHEMA own TO other", "")
	w.postgres("", reads, "[[true]]")
	w.postgres(w.token, "REVOKE ALL ON ALL TABLES IN SCHEMA own FROM other", "")
	w.postgres("", reads, "[[false]]")

	const onSequences = "GRANT USAGE ON ALL SEQUENCES IN SCHEMA own TO other"
	w.postgres(w.token, "CREATE TABLE own.c (id serial); "+onSequences, "")
	w.postgres("", "CREATE SEQUENCE own.foreign_owner", "")
	w.postgres(w.token, onSequences, "must be owner of schema")
}

func TestRevokeInPostgresDialectEndsStreaming(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token("")}
	w.postgres("", `CREATE USER zoe; CREATE TABLE a (id int); GRANT ALL ON a TO zoe;
		REVOKE SELECT, INSERT, UPDATE, DELETE ON a FROM zoe`, "")
	w.postgres("", "SHOW GRANTS FOR zoe", `"default.a","FLUSH"`)
}

func TestDefaultPrivileges(t *testing.T) {
	t.Parallel()
	const alter = "ALTER DEFAULT PRIVILEGES "
	w := &world{node: startNode(t), token: token("")}
	w.postgres("", "CREATE TABLE early (id int);"+
		alter+"IN SCHEMA public GRANT SELECT, DELETE ON TABLES TO editor;"+alter+"IN SCHEMA public REVOKE DELETE ON TABLES FROM editor;"+
		alter+"GRANT INSERT ON TABLES TO editor;"+alter+"GRANT ALL ON SEQUENCES TO editor;"+alter+"GRANT EXECUTE ON FUNCTIONS TO editor;"+
		"CREATE TABLE t (id serial PRIMARY KEY); CREATE VIEW v AS TABLE t; CREATE SEQUENCE q; CREATE TABLE own.t (id int)", "")
	w.admin("CREATE TABLE filled AS SELECT 1 AS id; CREATE MATERIALIZED VIEW m AS SELECT id FROM t")
	w.check("INSERT INTO t DEFAULT VALUES; INSERT INTO own.t VALUES (1); SELECT count(*) FROM t, v, m, filled", "[[1]]")
	w.check("SELECT nextval('q'), setval('t_id_seq', 5)", "[[1 5]]")
	for _, sql := range []string{"TABLE early", "TABLE own.t", "DELETE FROM t", alter + "FOR ROLE root GRANT ALL ON TABLES TO editor"} {
		w.check(sql, "forbidden")
	}
	w.postgres("", "SELECT defaclacl::text FROM pg_default_acl ORDER BY defaclnamespace, defaclobjtype::text",
		`[["{root=rwU/root,editor=rwU/root}"],["{=X/root,root=X/root,editor=X/root}"],["{root=arwdDxt/root,editor=a/root}"],["{editor=r/root}"]]`)
	w.postgres(w.token, "SHOW GRANTS", `"default","tables of root in default","SELECT"`)

	w.admin(alter + "IN SCHEMA default REVOKE ALL ON TABLES FROM editor")
	w.admin("BEGIN;" + alter + "GRANT SELECT ON TABLES TO editor; ROLLBACK; CREATE TABLE late (id INT)")
	w.check("TABLE late", "forbidden")
	w.check("TABLE t", "[[1]]")

	w.check(alter+"GRANT SELECT ON TABLES TO other, editor; CREATE TABLE own.hers (id INT)", "[]")
	w.postgres("", `CREATE TABLE own.roots (id int);
		SELECT has_table_privilege('other', 'own.hers', 'SELECT'), has_table_privilege('other', 'own.roots', 'SELECT')`, "[[true,false]]")
	w.admin(alter + "IN SCHEMA own GRANT SELECT ON TABLES TO public; DROP SCHEMA own CASCADE; DROP ROLE editor, other")
	if left := fmt.Sprintf("%s", w.admin("TABLE system.grants").Rows); left != "[]" {
		t.Errorf("grants remain: %s", left)
	}
}
