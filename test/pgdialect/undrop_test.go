package pgdialect

import (
	"fmt"
	"strings"
	"testing"
)

func TestUndropRestoresWhatCascadeHasDropped(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE ROLE ann; CREATE TABLE members (name text PRIMARY KEY, org int); CREATE TABLE docs (org int);
		INSERT INTO members VALUES ('ann', 1); INSERT INTO docs VALUES (1), (2); GRANT SELECT ON members, docs TO ann;
		CREATE POLICY anyone ON docs USING (true);
		CREATE POLICY tenant ON docs AS RESTRICTIVE TO ann USING (org IN (SELECT org FROM members WHERE name = current_user));
		CREATE VIEW names AS SELECT name FROM members; GRANT SELECT ON names TO ann`, "[]")
	expect(t, c, `CREATE FUNCTION everyone() RETURNS SETOF members LANGUAGE sql AS 'SELECT * FROM members';
		CREATE FUNCTION enroll() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO members VALUES (NEW.name, 2); RETURN NEW; END'`, "[]")
	expect(t, c, "CREATE TRIGGER enroll INSTEAD OF INSERT ON names FOR EACH ROW EXECUTE FUNCTION enroll()", "[]")
	for i, undone := range [][2]string{{"DROP TABLE members CASCADE", "UNDROP TABLE members"}, {"DROP SCHEMA public CASCADE", "UNDROP SCHEMA public"}} {
		expect(t, c, undone[0], "[]")
		expect(t, c, "SELECT everyone()", "42883")
		expect(t, c, undone[1], "[]")
		expect(t, c, fmt.Sprintf("INSERT INTO names VALUES ('new %d')", i), "[]")
		expect(t, c, "SELECT count(*) FROM everyone()", fmt.Sprintf("[[%d]]", i+2))
		expect(t, c, "SET ROLE ann; SELECT org, (SELECT min(name) FROM names) FROM docs", "[[1 ann]]")
		expect(t, c, "RESET ROLE", "[]")
	}
}

func TestUndropRestoresNothingOfADroppedOwner(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE ROLE ann; CREATE TABLE t (n int); CREATE VIEW v AS SELECT n FROM t; ALTER VIEW v OWNER TO ann;
		CREATE FUNCTION f() RETURNS SETOF t LANGUAGE sql SECURITY DEFINER AS 'SELECT * FROM t'; ALTER FUNCTION f OWNER TO ann`, "[]")
	expect(t, c, "DROP TABLE t CASCADE; DROP ROLE ann; CREATE ROLE ann SUPERUSER", "[]")
	expect(t, c, "UNDROP TABLE t", "[]")
	expect(t, c, "TABLE v", "42P01")
	expect(t, c, "SELECT f()", "42883")
}

func TestQueueWithAJoinFollowsItsColumns(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE TABLE bills (id int PRIMARY KEY, payer int, amount numeric); CREATE TABLE payers (id int PRIMARY KEY, name char(3));
		INSERT INTO payers VALUES (1, 'a'); INSERT INTO bills VALUES (1, 1, 1.5)`, "[]")
	expect(t, c, "CREATE QUEUE due AS SELECT b.id, amount, name FROM bills b JOIN payers p ON p.id = payer", "[]")
	expect(t, c, "CREATE MATERIALIZED VIEW halves AS SELECT payer, sum(id / 2) AS half FROM bills GROUP BY payer", "[]")
	expect(t, c, "INSERT INTO bills VALUES (3, 1, 0.30000000000000004)", "[]")
	expect(t, c, "ALTER TABLE bills ALTER id TYPE numeric(6,1)", "[]")
	expect(t, c, "ALTER TABLE payers ALTER name TYPE text", "[]")
	expect(t, c, "INSERT INTO bills VALUES (4.5, 1, 2)", "[]")
	expect(t, c, "SELECT id, amount::float8, name FROM due ORDER BY id", "[[1.0 1.5 a] [3.0 0.30000000000000004 a] [4.5 2 a]]")
	expect(t, c, "SELECT half::float8 FROM halves", "[[4.25]]")
}

func TestUndropProtectsTheViewsOfAProtectedSource(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE ROLE ann; CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE secrets (id int PRIMARY KEY, s text);
		INSERT INTO t VALUES (1); CREATE VIEW plain AS SELECT id, s FROM secrets`, "[]")
	for _, sql := range []string{
		"CREATE MATERIALIZED VIEW direct AS SELECT id, s FROM t JOIN secrets USING (id)",
		"CREATE MATERIALIZED VIEW above AS SELECT id, s FROM direct",
		"CREATE MATERIALIZED VIEW published AS SELECT id, s FROM t JOIN secrets USING (id)",
		"CREATE QUEUE jobs AS SELECT id, s FROM t JOIN plain USING (id)",
		"ALTER TABLE published DISABLE ROW LEVEL SECURITY; GRANT SELECT ON direct, above, published, jobs TO ann",
		"DROP TABLE t CASCADE; CREATE POLICY nobody ON secrets USING (false)",
		"UNDROP TABLE t",
		"INSERT INTO secrets VALUES (1, 'secret')",
	} {
		expect(t, c, sql, "[]")
	}
	for name, want := range map[string]string{"direct": "[]", "above": "[]", "jobs": "[]", "published": "[[secret]]"} {
		expect(t, c, "RESET ROLE; SELECT s FROM "+name, "[[secret]]")
		expect(t, c, "SET ROLE ann; SELECT s FROM "+name, want)
	}
}

func TestUndropRestoresNoOutdatedDefinition(t *testing.T) {
	c := connect(t, startKalam(t))
	for _, sql := range []string{
		`CREATE ROLE ann; CREATE SCHEMA other; CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE u (id int PRIMARY KEY);
			INSERT INTO t VALUES (1), (2); GRANT SELECT ON t TO ann; CREATE VIEW other.v AS SELECT id FROM t;
			CREATE VIEW low AS SELECT id FROM u; CREATE VIEW high AS SELECT id FROM low`,
		"CREATE FUNCTION shown(n bigint) RETURNS bool IMMUTABLE RETURN n > 0",
		"CREATE MATERIALIZED VIEW calling AS SELECT id FROM t WHERE shown(id)",
		"CREATE MATERIALIZED VIEW nested AS SELECT id FROM t JOIN high USING (id)",
		"CREATE POLICY p ON t USING (shown(id))",
		"DROP TABLE t CASCADE",
		"UNDROP TABLE t",
	} {
		expect(t, c, sql, "[]")
	}
	expect(t, c, "SELECT (SELECT count(*) FROM calling), (SELECT count(*) FROM nested), count(*) FROM other.v", "[[2 0 2]]")
	expect(t, c, "SET ROLE ann; SELECT count(*) FROM t", "[[2]]")
	for _, sql := range []string{
		"RESET ROLE; DROP TABLE t CASCADE",
		"CREATE OR REPLACE FUNCTION shown(n bigint) RETURNS bool IMMUTABLE RETURN n > 1",
		"CREATE OR REPLACE VIEW low AS SELECT id FROM u WHERE id > 1",
		"DROP SCHEMA other; CREATE SCHEMA other AUTHORIZATION ann",
		"UNDROP TABLE t",
	} {
		expect(t, c, sql, "[]")
	}
	for _, name := range []string{"calling", "nested", "other.v"} {
		expect(t, c, "TABLE "+name, "42P01")
	}
	expect(t, c, "SET ROLE ann; SELECT count(*) FROM t", "[[0]]")
}

func TestUndropLosesNoRestrictivePolicy(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE ROLE ann", "[]")
	for i, test := range []struct{ steps, want string }{
		{"ALTER TABLE docs DROP CONSTRAINT docs_pkey, ADD PRIMARY KEY (org, id); UNDROP TABLE members", "[[1]]"},
		{"DROP TABLE docs; UNDROP TABLE members; UNDROP TABLE docs", "[[1]]"},
		{"DROP TABLE docs; UNDROP TABLE docs; UNDROP TABLE members", "[[1]]"},
		{"DROP TABLE docs; UNDROP TABLE docs, members", "[[1]]"},
		{"DROP TABLE docs; CLEAR DROPPED TABLE members; UNDROP TABLE docs", "[[1] [2]]"},
		{"DROP TABLE docs; UNDROP TABLE members; DROP TABLE members; UNDROP TABLE docs", "[]"},
		{"ALTER TABLE docs RENAME TO papers; UNDROP TABLE members; ALTER TABLE papers RENAME TO docs", "[[1]]"},
		{"ALTER TABLE docs ALTER org TYPE bigint; UNDROP TABLE members", "[]"},
		{"UNDROP TABLE members AS former", "[[1]]"},
		{"CREATE TABLE members AS SELECT 2 AS org; UNDROP TABLE members AS former", "[[1]]"},
		{"UNDROP TABLE members; DROP TABLE members, banned CASCADE; UNDROP TABLE members", "[]"},
		{"UNDROP TABLE members; DROP TABLE members, banned CASCADE; UNDROP TABLE members; UNDROP TABLE banned", "[[1]]"},
	} {
		expect(t, c, fmt.Sprintf("RESET ROLE; CREATE SCHEMA s%d; GRANT USAGE ON SCHEMA s%[1]d TO ann; SET search_path = s%[1]d", i), "[]")
		expect(t, c, `CREATE TABLE members (org int PRIMARY KEY); CREATE TABLE banned (id int PRIMARY KEY); CREATE TABLE docs (id int PRIMARY KEY, org int);
			INSERT INTO members VALUES (1); INSERT INTO docs VALUES (1, 1), (2, 2); GRANT SELECT ON members, banned, docs TO ann;
			CREATE POLICY anyone ON docs USING (true);
			CREATE POLICY tenant ON docs AS RESTRICTIVE TO ann USING (org IN (SELECT org FROM members) AND id NOT IN (SELECT id FROM banned))`, "[]")
		for sql := range strings.SplitSeq("DROP TABLE members CASCADE; "+test.steps, ";") {
			expect(t, c, sql, "[]")
		}
		expect(t, c, "SET ROLE ann; SELECT id FROM docs -- "+test.steps, test.want)
	}
}
