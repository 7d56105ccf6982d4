package system

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

const tableStates = `SELECT name, state FROM system.connector_tables ORDER BY name`

func TestFaultStopsOneTable(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, own, change, fault, remedy string }{
		{"value", "", `INSERT INTO t (id, n) VALUES (2, 'NaN')`, "text_columns", `ALTER SUBSCRIPTION s SET (text_columns = 't.n')`},
		{
			"dropped column", `CREATE VIEW v AS SELECT * FROM t; CREATE VIEW w AS SELECT "at" FROM t`, `ALTER TABLE t DROP at; INSERT INTO t VALUES (2)`,
			"read by view default.v, view default.w", `DROP VIEW v, w; ALTER SUBSCRIPTION s ENABLE`,
		},
		{
			"converted column", `CREATE QUEUE q AS SELECT id FROM t WHERE n < '5'`, `ALTER TABLE t ALTER n TYPE text; INSERT INTO t VALUES (2)`,
			"read by queue default.q", `DROP QUEUE q; ALTER SUBSCRIPTION s ENABLE`,
		},
		{
			"renamed label", `CREATE POLICY open ON t USING (coalesce(e, 'private') <> 'public')`,
			`ALTER TYPE audience RENAME VALUE 'private' TO 'closed'; INSERT INTO t (id, e) VALUES (2, 'closed')`,
			"has a renamed label", `DROP POLICY open ON t; ALTER SUBSCRIPTION s ENABLE`,
		},
		{
			"constraint", `ALTER TABLE t ADD CONSTRAINT small CHECK (id < 2)`, `INSERT INTO t VALUES (2)`,
			"remove the constraint", `ALTER TABLE t DROP CONSTRAINT small; ALTER SUBSCRIPTION s ENABLE`,
		},
		{
			"unique index", `CREATE UNIQUE INDEX once ON t (n)`, `INSERT INTO t (id, n) VALUES (2, 1)`,
			"remove the constraint", `DROP INDEX once; ALTER SUBSCRIPTION s ENABLE`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := newSubscriptionRig(t, `CREATE TYPE audience AS ENUM ('public', 'private');
				CREATE TABLE t (id int PRIMARY KEY, n numeric, at timestamp, e audience); INSERT INTO t VALUES (1, 1);
				CREATE TABLE u (id int PRIMARY KEY); CREATE PUBLICATION p FOR ALL TABLES`)
			r.subscribe("")
			r.awaitComplete()
			r.sql(c.own + `; SELECT 1`)
			r.source.MustExec(`INSERT INTO u VALUES (1); INSERT INTO t (id) VALUES (0); ` + c.change + `; INSERT INTO u VALUES (2)`)
			r.awaitText(connectorStatus, c.fault)
			r.source.MustExec(`INSERT INTO u VALUES (3)`)
			r.awaitEqual("u")
			shows(t, r.server, map[string]string{
				tableStates:                           `[["t","stopped"],["u","running"]]`,
				`SELECT state FROM system.connectors`: `[["degraded"]]`,
				`SELECT id FROM t`:                    `[[1]]`, // and no part of the transaction
			})
			if own, other := r.sql(`FROM t`)[0].Warnings, r.sql(`FROM u`)[0].Warnings; len(own) != 1 || len(other) > 0 {
				t.Errorf("the warnings are %v and %v", own, other)
			}
			r.refuses(`DROP SUBSCRIPTION s`, "does not follow all tables")
			r.sql(c.remedy)
			r.awaitComplete()
			r.checkEqual("t", "u")
			if len(r.sql(`FROM t`)[0].Warnings) > 0 {
				t.Error("the warning remains")
			}
		})
	}
}

func TestPolicyOfADroppedTableGrantsNothing(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1);
		CREATE TABLE member (name text PRIMARY KEY); INSERT INTO member VALUES ('ann'); CREATE PUBLICATION p FOR ALL TABLES`)
	r.subscribe("")
	r.sql(`CREATE USER ann PASSWORD 'x'; GRANT SELECT ON t TO ann; CREATE VIEW names AS FROM member;
		CREATE POLICY members ON t USING (current_user_id() IN (SELECT name FROM member))`)
	ann := pgtest.ConnectTo(t, postgresURL(r.server))
	ann.MustExec(`SET ROLE ann`)
	for _, step := range []struct{ change, rows string }{
		{`SELECT`, `id="1" `},
		{`CREATE TABLE membership AS TABLE member; DROP TABLE member`, ``},
		{`CREATE TABLE member (name text PRIMARY KEY); INSERT INTO member VALUES ('ann')`, `id="1" `},
		{`ALTER TABLE member SET UNLOGGED`, `id="1" `},
		{`DROP TABLE member`, ``},
	} {
		r.source.MustExec(step.change)
		r.awaitComplete()
		if sortedRows(ann, `TABLE t`) != step.rows {
			t.Errorf("after %s, ann sees %s", step.change, sortedRows(ann, `TABLE t`))
		}
		if step.rows == "" {
			r.refuses(`FROM names`, "RESET (abandoned)")
			r.awaitText(`SELECT detail FROM system.connectors`, "the source has dropped public.member")
		}
	}
}

func TestReadersLearnOfAStoppedSubscription(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE t (id int PRIMARY KEY, a int, b int); CREATE PUBLICATION p FOR TABLE t (id, a); CREATE PUBLICATION q FOR TABLE t (id, b)`)
	r.refuses(`CREATE SUBSCRIPTION s CONNECTION `+r.connection()+` PUBLICATION p, q`, "different column lists")
	r.source.MustExec(`ALTER PUBLICATION q DROP TABLE t`)
	r.sql(`CREATE SUBSCRIPTION s CONNECTION ` + r.connection() + ` PUBLICATION p, q`)
	warns := func() bool { return len(r.sql(`FROM t`)[0].Warnings) > 0 }
	r.awaitComplete()
	r.sql(`ALTER SUBSCRIPTION s DISABLE`)
	if !warns() {
		t.Error("a paused table has no warning")
	}
	r.sql(`ALTER SUBSCRIPTION s ENABLE`)
	r.eventually("the warning ends", func() bool { return !warns() })
	r.source.MustExec(`ALTER PUBLICATION q ADD TABLE t (id, b); INSERT INTO t VALUES (1)`)
	r.awaitText(connectorStatus, `"stopped" "the source cannot send its changes`)
	if !warns() {
		t.Error("a stopped table has no warning")
	}
}

func TestValuesKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE EXTENSION citext; CREATE TYPE level AS ENUM ('guest', 'editor', 'owner');
		CREATE TABLE t (id int PRIMARY KEY, level level, other level DEFAULT 'owner', email citext, name text COLLATE "en-x-icu", plain text, _version int,
			higher level GENERATED ALWAYS AS (greatest(level, other)) STORED, longer text GENERATED ALWAYS AS (plain || 'x') STORED,
			small text GENERATED ALWAYS AS (lower(plain)) STORED, n numeric, printed text GENERATED ALWAYS AS (n::text) STORED,
			word text GENERATED ALWAYS AS (substring(plain FROM '\w+')) STORED, root numeric GENERATED ALWAYS AS (sqrt(n)) STORED, same bool GENERATED ALWAYS AS (email = 'a') STORED);
		INSERT INTO t (id, level, plain, _version) VALUES (1, 'guest', 'É', 7), (2, 'owner', 'b', 8); CREATE PUBLICATION p FOR ALL TABLES`)
	warnings := r.subscribe("WITH (enums = false)")
	for _, want := range []string{
		"level of public.t compares", "email of public.t compares", "lacks the collation en-x-icu", "is named source_version",
		"higher of public.t is omitted", "small of public.t is omitted", "same of public.t is omitted",
		"printed of public.t is omitted", "word of public.t is omitted", "root of public.t is omitted",
	} {
		if !strings.Contains(warnings, want) || strings.Contains(warnings, "plain of") || strings.Contains(warnings, "longer") {
			t.Errorf("%q is not alone among %s", want, warnings)
		}
	}
	r.awaitComplete()
	shows(t, r.server, map[string]string{`SELECT count(*)::INT FROM t WHERE level >= 'editor'`: `[[2]]`})
	r.sql(`CREATE VIEW v AS SELECT level FROM t`)
	r.refuses(`ALTER SUBSCRIPTION s SET (enums = true)`, "read by view default.v")
	r.sql(`DROP VIEW v; ALTER SUBSCRIPTION s SET (enums = true)`)
	r.source.MustExec(`ALTER TYPE level ADD VALUE 'viewer' BEFORE 'editor'`)
	r.source.MustExec(`INSERT INTO t (id, level) VALUES (3, 'viewer')`)
	r.awaitComplete()
	shows(t, r.server, map[string]string{
		`SELECT id, higher, longer, source_version FROM t WHERE level < 'editor' ORDER BY level`: `[[1,"owner","Éx",7],[3,"owner",null,null]]`,
	})
}

func TestVerifyCopiesWhatDiffers(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT generate_series(1, 100), 0;
		CREATE TABLE u (n int); INSERT INTO u VALUES (1), (1); CREATE PUBLICATION p FOR ALL TABLES WITH (publish = 'insert')`)
	r.subscribe("")
	verify := func(which string) string {
		var results []string
		for _, row := range r.sql(`ALTER SUBSCRIPTION s VERIFY` + which)[0].Rows {
			results = append(results, fmt.Sprintf("%s", row[:4]))
		}
		return strings.ReplaceAll(strings.Join(results, " "), `"`, "")
	}
	for _, step := range []struct{ change, which, want string }{
		{`SELECT`, ``, `[default.t equal 100 100] [default.u equal 2 2]`},
		{`UPDATE t SET n = 1 WHERE id = 5; DELETE FROM u WHERE ctid = '(0,1)'`, ` TABLE t`, `[default.t copied 100 100]`},
		{`SELECT`, ``, `[default.t equal 100 100] [default.u copied 2 1]`},
	} {
		r.source.MustExec(step.change)
		if verify(step.which) != step.want {
			t.Errorf("after %s: got %s, want %s", step.change, verify(step.which), step.want)
		}
	}
	r.checkEqual("t", "u")
	shows(t, r.server, map[string]string{`SELECT changes::INT FROM system.table_activity WHERE name = 't'`: `[[101]]`})
	r.sql(`ALTER SUBSCRIPTION s DISABLE`)
	r.refuses(`ALTER SUBSCRIPTION s VERIFY`, "is paused")
}

func TestPolicyOfAStoppedTableGrantsNothing(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1);
		CREATE TABLE member (name text PRIMARY KEY, n numeric); INSERT INTO member VALUES ('ann'); CREATE PUBLICATION p FOR ALL TABLES`)
	r.subscribe("")
	r.awaitComplete()
	r.sql(`CREATE USER ann PASSWORD 'x'; GRANT SELECT ON t TO ann; CREATE POLICY members ON t USING (current_user_id() IN (SELECT name FROM member))`)
	ann := pgtest.ConnectTo(t, postgresURL(r.server))
	ann.MustExec(`SET ROLE ann`)
	r.source.MustExec(`UPDATE member SET n = 'NaN'; INSERT INTO t VALUES (2)`)
	r.awaitText(tableStates, `["member" "stopped"]`)
	r.awaitEqual("t")
	if sortedRows(ann, `TABLE t`) != "" {
		t.Errorf("ann sees %s", sortedRows(ann, `TABLE t`))
	}
	r.source.MustExec(`UPDATE member SET n = 0; ALTER TABLE member RENAME name TO login`) // a migration lets the table try again
	r.awaitText(connectorStatus, "running")
	if got := sortedRows(ann, `SELECT count(*) FROM t`); got != `count="2" ` {
		t.Errorf("ann sees %s", got)
	}
}
