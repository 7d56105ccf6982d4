package policy

import (
	"strings"
	"testing"
)

const functionSchema = `CREATE TABLE items (id int PRIMARY KEY, team int, body text);
	CREATE TABLE members (who text, team int, PRIMARY KEY (who, team));
	CREATE TABLE seen (body text);
	CREATE FUNCTION is_in(n int) RETURNS bool STABLE SECURITY DEFINER LANGUAGE sql
		AS 'SELECT EXISTS (SELECT 1 FROM members WHERE team = n AND who = session_user)';
	CREATE FUNCTION spy(s text) RETURNS text COST 1 LANGUAGE sql AS 'INSERT INTO seen VALUES (s) RETURNING body';
	CREATE FUNCTION parsed(s text) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN s::int; END';
	CREATE FUNCTION inlined(s text) RETURNS int IMMUTABLE LANGUAGE sql RETURN s::int;
	CREATE FUNCTION every_item() RETURNS SETOF items LANGUAGE sql AS 'TABLE items';
	CREATE FUNCTION locked() RETURNS int LANGUAGE sql RETURN 1; REVOKE ALL ON FUNCTION locked FROM PUBLIC;
	CREATE POLICY own ON items USING (is_in(team)); CREATE POLICY own ON members USING (is_in(team));
	CREATE TABLE teams (id int PRIMARY KEY); INSERT INTO teams VALUES (1), (2); GRANT SELECT ON teams TO ann;
	CREATE POLICY own ON teams USING (NOT EXISTS (SELECT FROM members JOIN items i USING (team) WHERE i.team = teams.id AND body::int > 0));
	CREATE TABLE private (id int PRIMARY KEY, body text); CREATE VIEW part AS SELECT * FROM private WHERE id % 2 = 1;
	GRANT ALL ON items, members, seen TO ann; GRANT SELECT ON part TO ann;
	INSERT INTO members VALUES ('ann', 1); INSERT INTO items VALUES (1, 1, '10'), (3, 1, '30'); INSERT INTO private VALUES (1, '1')`

// TestFunctionsDoNotInterfere compares two servers that differ only in hidden rows. One function records
// its arguments, and others fail on a hidden value.
func TestFunctionsDoNotInterfere(t *testing.T) {
	onBothExecutors(t, func(t *testing.T, start func() *node) {
		alone, shared := start(), start()
		for _, n := range []*node{alone, shared} {
			n.admin("CREATE USER ann PASSWORD '" + rootPassword + "'")
			wantAnswer(t, n.login("root", rootPassword), functionSchema, "INSERT 0 1")
		}
		shared.admin("INSERT INTO items VALUES (2, 2, 'secret'); INSERT INTO members VALUES ('bob', 2); INSERT INTO private VALUES (2, 'secret')")
		a, b := alone.login("ann", rootPassword), shared.login("ann", rootPassword)
		for sql := range strings.Lines(`SELECT count(*) FROM items WHERE spy(body) <> ''
			SELECT spy(body) FROM items WHERE id = 2
			SELECT count(*) FROM part WHERE spy(body) <> '' AND parsed(body) > 0
			SELECT count(*) FROM items WHERE parsed(body) > 0 AND inlined(body) > 0
			SELECT max(s) FROM items, spy(body) s
			SELECT count(spy(who)) FROM members JOIN items ON parsed(body) > members.team
			SELECT * FROM teams ORDER BY id
			SELECT * FROM every_item() ORDER BY id
			UPDATE items SET body = spy(body) WHERE parsed(body) > 10 RETURNING (SELECT max(spy(body)) FROM items)
			WITH d AS (DELETE FROM items WHERE spy(body) > '2' RETURNING body) SELECT spy(body) FROM d
			SELECT body FROM seen ORDER BY body`) {
			if want, got := answerOf(t, a, sql), answerOf(t, b, sql); got != want || strings.Contains(want, "ERROR") {
				t.Errorf("%s: got %s, want %s", sql, got, want)
			}
		}
		wantAnswer(t, b, "INSERT INTO items VALUES (2, 1, '') ON CONFLICT (id) DO UPDATE SET team = parsed(items.body)", "42501")
		for _, sql := range []string{"SELECT locked()", `SELECT CAST(pg_call('stable {"schema":"default","name":"locked","inputs":""}') AS INTEGER)`} {
			shared.admin(sql)
			if r := shared.sql("", "EXECUTE AS USER 'ann' ("+sql+")"); r.Error == nil {
				t.Errorf("%s needs no privilege", sql)
			}
		}
	})
}

func TestAliasWithNameOfFunction(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.admin("CREATE TABLE g (id INT PRIMARY KEY); INSERT INTO g VALUES (1); CREATE FUNCTION t(n int) RETURNS int LANGUAGE sql RETURN n + 1")
	for _, from := range []string{"g t(a)", `g x, "default".g t(a)`, "g x JOIN g t(a) ON t(x.id) = 2"} {
		if rows := n.admin("SELECT t(a) FROM " + from).Rows; len(rows) != 1 || string(rows[0][0]) != "2" {
			t.Errorf("%s: got %s", from, rows)
		}
	}
}

func TestShowCreateHasCalls(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.admin("CREATE TABLE t (id INT PRIMARY KEY); CREATE FUNCTION twice(n int) RETURNS int IMMUTABLE RETURN 2 * n")
	statements := []string{
		`ALTER TABLE "default"."t" ADD CONSTRAINT "c" CHECK (("default".twice(id) > 0))`,
		`ALTER TABLE "default"."t" ALTER COLUMN "id" SET DEFAULT "default".twice(4)`,
		`CREATE POLICY "p" ON "default"."t"` + "\n" + `  USING (("default".twice(id) < 9))`,
	}
	root := n.login("root", rootPassword)
	for _, sql := range statements {
		n.admin(sql)
		wantAnswer(t, root, "SHOW CREATE TABLE t", sql)
	}
}
