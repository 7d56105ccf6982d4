package system

import (
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

func TestSubscriptionCopyRepeatsNoJobs(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE t (n int, note text); ALTER TABLE t REPLICA IDENTITY FULL; CREATE PUBLICATION p FOR ALL TABLES;
		INSERT INTO t SELECT i % 3, 'equal' FROM generate_series(1, 300) i; INSERT INTO t SELECT i, NULL FROM generate_series(1, 100) i`)
	r.sql(`CREATE TABLE t (n INT, note TEXT) WITH (partitions = 4)`)
	r.subscribe("")
	r.awaitEqual("t")
	r.sql(`CREATE QUEUE q WITH (start = 'now') AS SELECT n, note FROM t; ALTER SUBSCRIPTION s DISABLE`)
	r.source.MustExec(`DELETE FROM t WHERE ctid IN (SELECT ctid FROM t WHERE n = 0 LIMIT 30) OR n = 50;
		INSERT INTO t VALUES (1, 'equal'), (1, 'equal'), (7, NULL), (8, 'new'); ALTER TABLE t ALTER n TYPE bigint`)
	r.sql(`ALTER SUBSCRIPTION s COPY; ALTER SUBSCRIPTION s ENABLE`)
	r.awaitEqual("t")
	r.source.MustExec(`VACUUM FULL t`)
	r.source.MustExec(`DELETE FROM t WHERE n = 2; INSERT INTO t VALUES (9, 'last')`)
	r.awaitEqual("t")
	r.awaitText(`SELECT count(*) FROM q WHERE note = 'last'`, "1")
	shows(t, r.server, map[string]string{`SELECT n::INT FROM q ORDER BY n`: `[[1],[1],[7],[8],[9]]`})
}

func TestSubscriptionRetypesUnderReaders(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE t (id serial PRIMARY KEY, owner int, n int, price numeric(6,2), at text);
		INSERT INTO t (owner, n, price) SELECT i % 2, i, 1.5 FROM generate_series(1, 4) i; CREATE PUBLICATION p FOR ALL TABLES`)
	r.subscribe("")
	r.awaitEqual("t")
	r.sql(`CREATE USER ann PASSWORD 'x'; GRANT SELECT ON t TO ann; CREATE POLICY native ON t TO ann USING (owner = 1);
		CREATE VIEW plain AS SELECT id, n + 1 AS m, price FROM t;
		CREATE MATERIALIZED VIEW totals AS SELECT owner, sum(n) AS n, max(id) AS id, sum(price) AS price FROM t GROUP BY owner;
		CREATE MATERIALIZED VIEW total AS SELECT max(id) AS id FROM totals;
		GRANT SELECT ON total TO ann; CREATE POLICY open ON total TO ann USING (id > 0);
		CREATE MATERIALIZED VIEW middle WITH (refresh = '1 second') AS SELECT max(id) AS id, median(n) AS n FROM t;
		CREATE QUEUE q WITH (ordered_by = 'owner') AS SELECT id, owner, price FROM t WHERE n > 1;
		CREATE QUEUE joined AS SELECT a.id, b.price FROM t a JOIN t b ON b.id = a.id;
		CREATE QUEUE through WITH (start = 'now') AS SELECT id, m FROM plain`)
	target := pgtest.ConnectTo(t, postgresURL(r.server))
	target.MustExec(`CREATE VIEW doubled AS SELECT id, n * 2 AS m FROM t; CREATE POLICY translated ON t TO ann USING (n / 2 = 1)`)
	target.MustExec(`CREATE MATERIALIZED VIEW sums AS SELECT owner, sum(n * 2) AS m FROM t GROUP BY owner`)
	r.sql(`DELETE FROM q WHERE id = 2`)

	r.source.MustExec(`ALTER TABLE t ALTER price TYPE numeric(12,2); UPDATE t SET price = 1000000 WHERE id = 1`)
	r.awaitEqual("t")
	r.source.MustExec(`ALTER TABLE t ALTER id TYPE bigint, ALTER owner TYPE bigint, ALTER n TYPE bigint`)
	r.source.MustExec(`INSERT INTO t VALUES (5000000000, 6000000000, 7000000000, 2)`)
	awaitViews := func() {
		r.awaitEqual("t")
		r.eventually("the views are built again", func() bool {
			_, err := r.server.SQL(t.Context(), `SELECT 1 FROM totals, total, sums`)
			return err == nil
		})
	}
	awaitViews()
	for restarted := false; ; restarted = true {
		for sql, want := range map[string]string{
			`SELECT concat_ws(' ', max(id), max(m), max(price)) FROM plain`:               "5000000000 7000000001 1000000.00",
			`SELECT concat_ws(' ', count(*), sum(n), max(owner), sum(price)) FROM totals`: "3 7000000010 6000000000 1000006.50",
			`SELECT id FROM total`:                                     "5000000000",
			`SELECT id FROM middle`:                                    "5000000000",
			`SELECT max(m) FROM doubled`:                               "14000000000",
			`SELECT sum(m) FROM sums`:                                  "14000000020",
			`SELECT string_agg(id::TEXT, ' ' ORDER BY id) FROM q`:      `"3 4 5000000000"`,
			`SELECT string_agg(id::TEXT, ' ' ORDER BY id) FROM joined`: `"1 2 3 4 5000000000"`,
			`SELECT string_agg(m::TEXT, ' ' ORDER BY m) FROM through`:  `"7000000001"`,
		} {
			r.awaitText(sql, want)
		}
		target = pgtest.ConnectTo(t, postgresURL(r.server))
		target.MustExec(`SET ROLE ann`)
		if got := sortedRows(target, `SELECT (SELECT string_agg(id::text, ' ' ORDER BY id) FROM t) AS ids, id FROM total`); got != `id="5000000000" ids="1 2 3" ` {
			t.Errorf("the policies show %s", got)
		}
		if restarted {
			break
		}
		r.halt()
		r.verify()
		r.start()
	}

	r.source.MustExec(`ALTER TABLE t ALTER price TYPE int`)
	awaitViews()
	r.awaitText(`SELECT sum(price) FROM totals`, "1000008")
	r.sql(`DROP MATERIALIZED VIEW totals CASCADE`) // text has no sum
	r.source.MustExec(`ALTER TABLE t ALTER price TYPE text; INSERT INTO t VALUES (6, 1, 2, 'free')`)
	r.awaitText(`SELECT string_agg(id || '=' || price, ' ' ORDER BY id) FROM joined`, `"1=2 2=2 3=2 4=2 6=free 5000000000=2"`)
}

func TestSubscriptionRenamesLabelsUnderReaders(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TYPE audience AS ENUM ('public', 'private'); CREATE TABLE t (id int PRIMARY KEY, e audience, note text, at timestamp);
		INSERT INTO t VALUES (1, 'public', 'private'), (2, 'private', 'private'), (3, 'private', 'x'); CREATE PUBLICATION p FOR ALL TABLES`)
	r.subscribe("")
	r.awaitComplete()
	r.sql(`CREATE USER ann PASSWORD 'x'; GRANT SELECT ON t TO ann; CREATE POLICY open ON t TO ann USING (e <> 'private' AND "at" IS NULL);
		CREATE VIEW named AS SELECT id, e AS kind, "at" FROM t WHERE note = 'private'; CREATE VIEW above AS SELECT id FROM named WHERE kind IN ('private');
		CREATE MATERIALIZED VIEW hidden AS SELECT count(*) AS n FROM t WHERE 'private' = e;
		CREATE QUEUE q AS SELECT id, "at" FROM t WHERE e = 'private'; CREATE QUEUE ordered WITH (ordered_by = 'e') AS SELECT id, e FROM t`)
	target := pgtest.ConnectTo(t, postgresURL(r.server))
	target.MustExec(`CREATE VIEW translated AS SELECT id FROM t WHERE e = ANY ('{private}')`)
	target.MustExec(`CREATE POLICY translated ON t AS RESTRICTIVE TO ann USING (e IS DISTINCT FROM 'private')`)
	r.awaitText(`SELECT count(*) FROM q`, "2")
	r.sql(`DELETE FROM q WHERE id = 2`)
	for _, change := range []string{
		`ALTER TYPE audience RENAME VALUE 'private' TO 'closed'`,
		`ALTER TABLE t ALTER at TYPE timestamptz`,
		`INSERT INTO t VALUES (4, 'closed', 'private'), (5, 'public', 'x')`,
	} {
		r.source.MustExec(change)
		r.awaitComplete()
	}
	const ids = `SELECT string_agg(id::TEXT, ' ' ORDER BY id) FROM `
	r.awaitText(ids+`named`, `"1 2 4"`)
	r.awaitText(ids+`above`, `"2 4"`)
	r.awaitText(ids+`translated`, `"2 3 4"`)
	r.awaitText(ids+`q`, `"3 4"`)
	r.awaitText(ids+`ordered WHERE e = 'closed'`, `"2 3 4"`)
	r.sql(`TAKE 9 FROM ordered`)
	r.awaitText(ids+`ordered WHERE _attempts > 0`, `"1 2"`)
	r.awaitText(`SELECT n FROM hidden`, "3")
	r.awaitText(`EXECUTE AS USER 'ann' (`+ids+`t)`, `"1 5"`)
}

func TestNewKeyRepeatsNoJobs(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE t (id int NOT NULL, code int NOT NULL); ALTER TABLE t REPLICA IDENTITY FULL;
		INSERT INTO t VALUES (1, 10), (2, 20); CREATE PUBLICATION p FOR ALL TABLES`)
	r.subscribe("")
	r.awaitComplete()
	r.sql(`CREATE QUEUE q WITH (start = 'now') AS SELECT id FROM t WHERE code > 0`)
	for _, change := range []string{
		`ALTER TABLE t ADD PRIMARY KEY (id); INSERT INTO t VALUES (3, 30)`,
		`ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (code); INSERT INTO t VALUES (4, 40)`,
	} {
		r.source.MustExec(change)
		r.awaitComplete()
	}
	r.awaitText(`SELECT count(*) FROM q WHERE id = 4`, "1")
	shows(t, r.server, map[string]string{`SELECT id FROM q ORDER BY id`: `[[3],[4]]`})
}

func TestConvertedKeyRepeatsNoJobs(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE t (id text PRIMARY KEY, n int); INSERT INTO t VALUES (gen_random_uuid(), 1);
		CREATE TABLE u (id int PRIMARY KEY, n int); CREATE TABLE grouped (id int PRIMARY KEY, n int);
		INSERT INTO u VALUES (1, 1); INSERT INTO grouped VALUES (1, 1); CREATE PUBLICATION p FOR ALL TABLES`)
	r.subscribe("")
	r.awaitComplete()
	r.sql(`CREATE QUEUE of_t WITH (start = 'now') AS SELECT id FROM t; CREATE QUEUE of_u WITH (start = 'now') AS SELECT n FROM u;
		CREATE QUEUE of_groups WITH (start = 'now') AS SELECT n, count(*) AS c FROM grouped GROUP BY n`)
	r.source.MustExec(`ALTER TABLE grouped ALTER id TYPE text; INSERT INTO grouped VALUES ('b', 2)`)
	r.awaitText(`SELECT string_agg(n::TEXT, ' ') FROM of_groups`, `"2"`)
	r.source.MustExec(`ALTER TABLE t ALTER id TYPE uuid USING id::uuid; ALTER TABLE u ALTER id TYPE text`)
	r.awaitText(tableStates, `[["grouped" "running"] ["t" "stopped"] ["u" "stopped"]]`)
	r.awaitText(`SELECT error FROM system.connector_tables WHERE name = 't'`, "queue default.of_t would repeat its jobs")
	shows(t, r.server, map[string]string{`SELECT id FROM of_t`: `[]`, `SELECT n FROM of_u`: `[]`})
	r.sql(`DROP QUEUE of_t; DROP QUEUE of_u; ALTER SUBSCRIPTION s ENABLE`)
	r.awaitComplete()
	r.checkEqual("t", "u")
}
