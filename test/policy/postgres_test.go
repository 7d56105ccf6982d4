package policy

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/seed"
)

// statements returns the grammar for statements that both Kalam and PostgreSQL accept. A blind
// statement reads no column, so PostgreSQL does not apply SELECT policies to it. Kalam applies them
// and is therefore stricter.
func statements() grammar {
	g := conditions()
	maps.Copy(g, grammar{
		"where":     {"id = {1-14}", "id IN ({1-14}, {1-14})", "n > {0-8}", "room = {1-4}", "id IN (SELECT id FROM docs WHERE n < {2-9})"},
		"set":       {"n = {1-9}", "n = {1-9}", "tenant = {tenant}", "owner = {owner}", "room = {room}"},
		"returning": {"", " RETURNING id, n"},
		"statement": {
			"SELECT id FROM docs", "SELECT id FROM docs WHERE {where}", "SELECT count(*), max(n) FROM docs", "SELECT id FROM rooms",
			"SELECT d.id FROM docs d JOIN rooms r ON r.id = d.room",
			"INSERT INTO docs VALUES ({10-16}, {values}){returning}",
			"INSERT INTO docs SELECT id + 20, {values} FROM docs WHERE {where}{returning}",
			"INSERT INTO docs VALUES ({1-16}, {values}) ON CONFLICT DO NOTHING{returning}",
			"INSERT INTO docs VALUES ({1-16}, {values}) ON CONFLICT (id) DO NOTHING{returning}",
			"INSERT INTO docs VALUES ({1-16}, {values}) ON CONFLICT (id) DO UPDATE SET {set}{returning}",
			"INSERT INTO docs VALUES ({1-16}, {values}) ON CONFLICT (id) DO UPDATE SET n = excluded.n WHERE docs.n > {1-9}",
			"UPDATE docs SET {set} WHERE {where}{returning}", "UPDATE docs SET {set} WHERE {where}{returning}",
			"UPDATE docs SET id = id + 20 WHERE {where}{returning}",
			"DELETE FROM docs WHERE {where}{returning}",
			"MERGE INTO docs USING (SELECT {1-16} AS k) s ON id = k WHEN MATCHED THEN {action} WHEN NOT MATCHED THEN INSERT VALUES (k, {values})",
		},
		"profile": {"'ann'", "'ann'", "'eve'"},
		"action":  {"UPDATE SET {set}", "DELETE"},
		"blind":   {"DELETE FROM docs", "UPDATE docs SET body = 'blind'"},
	})
	return g
}

// outcome holds the result and the effect of a statement.
type outcome struct {
	failure string // SQLSTATE
	count   int64
	rows    []string
	table   []string // contents of docs after the statement
}

const dump = "SELECT id, tenant, owner, room, n, body FROM docs"

// TestPoliciesAgreeWithPostgreSQL gives random rows, policies and statements to Kalam and
// PostgreSQL. Both must return and change the same rows, and refuse the same statements.
func TestPoliciesAgreeWithPostgreSQL(t *testing.T) {
	onBothExecutors(t, func(t *testing.T, start func() *node) { comparePolicies(t, start(), statements(), "") })
}

// TestLargeSubqueriesAgreeWithPostgreSQL gives ann so many rooms that statements look them up, and
// that scans join them.
func TestLargeSubqueriesAgreeWithPostgreSQL(t *testing.T) {
	t.Parallel()
	g := statements()
	g["statement"] = slices.DeleteFunc(g["statement"], func(sql string) bool { return sql == "SELECT id FROM rooms" })
	g["guard"] = slices.DeleteFunc(g["guard"], func(sql string) bool { return !strings.Contains(sql, "room") })
	g["guard"] = append(g["guard"],
		"EXISTS (SELECT 1 FROM members m WHERE m.room = docs.room AND m.member = docs.owner)",
		"body::BIGINT + 1 IN (SELECT id FROM rooms)", "id IN (SELECT id FROM rooms)")
	g["set"] = append(g["set"], "room = {98-101}")
	comparePolicies(t, startNodeWith(t, "0"), g, `CREATE INDEX ON members (room);
		INSERT INTO rooms SELECT i, 'a' FROM generate_series(100, 10200) g(i);
		INSERT INTO members SELECT i, i, 'ann' FROM generate_series(100, 10200) g(i);`)
}

// comparePolicies runs random statements of a grammar. extra runs after the tables are created.
func comparePolicies(t *testing.T, kalam *node, g grammar, extra string) {
	d := drawer{seed.Rand(t), g}
	pg := pgtest.Start(t).Connect(t)
	pg.MustExec(postgresRoles)
	for round := range seed.Count(t, 8) {
		docs := d.rows("docs", 1, 12, "{values}")
		setup := tables + extra + docs + d.neighbors()
		for i := range 1 + d.IntN(5) {
			setup += d.policy(fmt.Sprint("p", i), func(bool, bool) string { return "{condition}" })
		}
		setup += d.pick("", "", "", "", "DROP POLICY p0 ON docs;", "ALTER POLICY p0 ON docs TO other;")
		kalam.useNewSchema(fmt.Sprint("s", round))
		kalam.admin(setup + "GRANT SELECT, INSERT, UPDATE, DELETE ON docs, rooms TO editor" + d.pick("", "; FLUSH TABLE docs"))
		setUpPostgreSQL(pg, setup)
		before := rowsOfKalam(kalam.admin(dump))
		for range 25 {
			blind, claims := d.IntN(12) == 0, d.pick(claims...)
			sql := d.expand("{statement}")
			if blind {
				sql = d.expand("{blind}")
			}
			got, want := kalam.outcome(claims, sql), outcomeOf(pg, claims, sql)
			if !agree(got, want) && !refusesEarlier(sql, got, want) && (!blind || !isStricter(got, want, before)) {
				t.Fatalf("%s\nwith the claims %s: %s\nKalam:      %+v\nPostgreSQL: %+v", setup, claims, sql, got, want)
			}
			if !slices.Equal(got.table, before) {
				kalam.admin("BEGIN; DELETE FROM docs;" + docs + "COMMIT")
			}
		}
	}
}

// TestViewsAgreeWithPostgreSQL reads docs through views whose unprivileged owner is subject to
// different policies than ann. She must get the rows that PostgreSQL shows her in both the view and
// the table.
func TestViewsAgreeWithPostgreSQL(t *testing.T) { onBothExecutors(t, compareViews) }

func compareViews(t *testing.T, start func() *node) {
	d := drawer{seed.Rand(t), statements()}
	kalam, pg := start(), pgtest.Start(t).Connect(t)
	pg.MustExec(postgresRoles)
	const views = `CREATE VIEW v AS SELECT * FROM docs; CREATE VIEW above AS SELECT * FROM v;
		GRANT SELECT ON docs TO other; ALTER VIEW v OWNER TO other; GRANT SELECT ON v, above TO editor;`
	for round := range seed.Count(t, 8) {
		setup := tables + d.rows("docs", 1, 12, "{values}") + d.neighbors() + views + d.expand(`
			CREATE POLICY of_owner ON docs TO other USING ({condition});
			CREATE POLICY of_reader ON docs TO editor USING (`+d.pick("true", "{condition}")+`);
			CREATE POLICY nested ON rooms TO `+d.pick("editor", "other")+` USING (id > {0-2});`)
		for i := range d.IntN(3) {
			setup += d.policy(fmt.Sprint("p", i), func(bool, bool) string { return "{condition}" })
		}
		kalam.useNewSchema(fmt.Sprint("s", round))
		kalam.admin(setup + d.pick("", "GRANT SELECT ON docs TO editor;") + d.pick("", "FLUSH TABLE docs"))
		setUpPostgreSQL(pg, setup)
		for _, query := range []string{
			"SELECT id FROM %s x", "SELECT id FROM %s x WHERE id = {1-12} OR n > {0-8}", "SELECT (SELECT count(*) FROM %s x) AS n",
		} {
			query = d.expand(query)
			for _, view := range []string{"v", "above"} {
				claims := d.pick(claims...)
				got := kalam.outcome(claims, fmt.Sprintf(query, view))
				want := outcomeOf(pg, claims, fmt.Sprintf(query, "(SELECT * FROM "+view+" WHERE id IN (SELECT id FROM docs))"))
				if got.failure != "" || want.failure != "" || !slices.Equal(got.rows, want.rows) {
					t.Fatalf("%s\nwith the claims %s, on %s: %s\nKalam:      %+v\nPostgreSQL: %+v", setup, claims, view, query, got, want)
				}
			}
		}
	}
}

const postgresRoles = `CREATE ROLE editor; CREATE ROLE other; CREATE ROLE ann IN ROLE editor;
	CREATE FUNCTION current_user_id() RETURNS text STABLE RETURN current_user::text;
	CREATE FUNCTION jwt(text) RETURNS text STABLE RETURN current_setting('app.claims')::json ->> $1`

// setUpPostgreSQL runs setup in a new schema, plus the statements that only PostgreSQL needs.
func setUpPostgreSQL(pg *pgtest.Conn, setup string) {
	pg.MustExec("DROP SCHEMA IF EXISTS s CASCADE; CREATE SCHEMA s; SET search_path = s, public;" + setup + `
		GRANT USAGE ON SCHEMA s TO editor, other; GRANT ALL ON ALL TABLES IN SCHEMA s TO editor, other;
		ALTER TABLE docs ENABLE ROW LEVEL SECURITY`)
	for _, table := range []string{"rooms", "members", "profiles"} {
		if regexp.MustCompile(`POLICY \w+ ON ` + table).MatchString(setup) {
			pg.MustExec("ALTER TABLE " + table + " ENABLE ROW LEVEL SECURITY")
		}
	}
}

// neighbors generates the rows and policies of the tables that the policies of docs read.
func (d drawer) neighbors() string {
	return d.rows("rooms", 1, 4, "{tenant}") + d.rows("members", 1, 5, "{room}, {owner}") +
		d.expand("INSERT INTO profiles VALUES ({profile}, {tenant}), ('bob', 'b');\n"+
			d.pick("", "CREATE POLICY p ON rooms USING ({rooms_guard});\n", "CREATE POLICY p ON rooms FOR UPDATE USING (true);\n")+
			d.pick("", "CREATE POLICY p ON members USING (room > {0-2});\n")+
			d.pick("", "CREATE POLICY p ON profiles USING (org = jwt('tenant'));\n"))
}

// agree reports whether two outcomes are equivalent. If a row both violates a policy and has a
// duplicate key, either error is correct.
func agree(got, want outcome) bool {
	refused := func(o outcome) bool { return o.failure == "42501" || o.failure == "23505" }
	return slices.Equal(got.table, want.table) && (refused(got) && refused(want) ||
		got.failure == "" && want.failure == "" && got.count == want.count && slices.Equal(got.rows, want.rows))
}

// refusesEarlier reports whether Kalam rejected an ON CONFLICT DO UPDATE whose WHERE clause is
// false in PostgreSQL. PostgreSQL evaluates the clause before the policies, even on a hidden row.
func refusesEarlier(sql string, got, want outcome) bool {
	return strings.Contains(sql, "WHERE docs.n") && got.failure == "42501" && want.failure == "" && want.count == 0 &&
		slices.Equal(got.table, want.table)
}

// isStricter reports whether Kalam changed only rows that PostgreSQL also changed. PostgreSQL may
// reject the statement because of a row that Kalam does not modify.
func isStricter(got, want outcome, before []string) bool {
	return want.failure == "42501" || !slices.ContainsFunc(before, func(row string) bool {
		return slices.Contains(want.table, row) && !slices.Contains(got.table, row)
	})
}

func (n *node) outcome(claims, sql string) (o outcome) {
	if reply := n.sql(token(claims), sql); reply.Error != nil {
		o.failure = reply.Error.SQLState
	} else {
		o.count, o.rows = reply.Results[0].RowCount, rowsOfKalam(reply.Results[0])
	}
	o.table = rowsOfKalam(n.admin(dump + " WHERE id BETWEEN 0 AND 99"))
	return o
}

func outcomeOf(pg *pgtest.Conn, claims, sql string) (o outcome) {
	pg.MustExec(`BEGIN; SET LOCAL app.claims = '{"sub":"ann"` + claims + `}'; SAVEPOINT s; SET LOCAL ROLE ann`)
	if r, err := pg.Exec(sql); err != nil {
		o.failure = pgtest.SQLState(err)
		pg.MustExec("ROLLBACK TO s")
	} else {
		o.count, o.rows = r.Affected, rowsOfPostgreSQL(r)
	}
	o.table = rowsOfPostgreSQL(pg.MustExec("RESET ROLE; " + dump))
	pg.MustExec("ROLLBACK")
	return o
}

func rowsOfKalam(r wire.Result) (rows []string) {
	for _, row := range r.Rows {
		text := ""
		for _, cell := range row {
			text += strings.Trim(string(cell), `"`) + "|"
		}
		rows = append(rows, text)
	}
	slices.Sort(rows)
	return rows
}

func rowsOfPostgreSQL(r pgtest.Result) (rows []string) {
	for _, row := range r.Rows {
		text := ""
		for _, cell := range row {
			if cell == nil {
				cell = new("null")
			}
			text += *cell + "|"
		}
		rows = append(rows, text)
	}
	slices.Sort(rows)
	return rows
}
