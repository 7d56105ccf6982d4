package system

import (
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/test/process"
)

// subscriptionRig is a server that follows the publication p of a PostgreSQL server as the subscription s.
type subscriptionRig struct {
	*killRig
	publisher *pgtest.Server
	source    *pgtest.Conn
}

const sourcePassword = "s3cret-of-the-source"

func newSubscriptionRig(t *testing.T, schema string, env ...string) *subscriptionRig {
	t.Helper()
	r := &subscriptionRig{publisher: pgtest.StartPublisher(t), killRig: newKillRig(t, env...)}
	r.source = r.publisher.Connect(t)
	r.source.MustExec(schema)
	r.start()
	t.Cleanup(func() { r.server.Kill() })
	return r
}

func (r *subscriptionRig) connection() string {
	return "'" + r.publisher.URL() + " password=" + sourcePassword + "'"
}

func (r *subscriptionRig) subscribe(options string) (warnings string) {
	r.t.Helper()
	return fmt.Sprint(r.sql(`CREATE SUBSCRIPTION s CONNECTION ` + r.connection() + ` PUBLICATION p ` + options)[0].Warnings)
}

func postgresURL(s *process.Server) string {
	return "postgresql://root@" + s.Postgres + "/kalam?sslmode=disable"
}

// sortedRows returns the result of a query as sorted lines, or its error.
func sortedRows(c *pgtest.Conn, sql string) string {
	result, err := c.Exec(sql)
	if err != nil {
		return err.Error()
	}
	lines := make([]string, len(result.Rows))
	for i, row := range result.Rows {
		for _, name := range slices.Sorted(slices.Values(result.Columns)) {
			if value := row[slices.Index(result.Columns, name)]; value != nil {
				lines[i] += fmt.Sprintf("%s=%q ", name, *value)
			} else {
				lines[i] += name + " "
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// text returns the rows of a query in Kalam's dialect.
func (k *killRig) text(sql string) string {
	k.t.Helper()
	return fmt.Sprintf("%s", k.sql(sql)[0].Rows)
}

// awaitText waits until the result of a query contains a text.
func (k *killRig) awaitText(sql, want string) {
	k.t.Helper()
	var got string
	defer func() {
		if !strings.Contains(got, want) {
			k.t.Logf("the last result was %s", got)
		}
	}()
	k.eventually(sql+" shows "+want, func() bool {
		got = k.text(sql)
		return strings.Contains(got, want)
	})
}

// refuses checks that the message or hint of a statement contains a text.
func (k *killRig) refuses(sql, want string) {
	k.t.Helper()
	_, err := k.server.SQL(k.t.Context(), sql)
	if refused, ok := errors.AsType[*process.RefusedError](err); !ok || !strings.Contains(refused.Reply.Message+" "+refused.Reply.Hint, want) {
		k.t.Errorf("%s: got %v, want %s", sql, err, want)
	}
}

const connectorStatus = `SELECT state, error, hint FROM system.connectors`

// awaitEqual waits until some tables have the same rows in both servers.
func (r *subscriptionRig) awaitEqual(tables ...string) {
	r.t.Helper()
	target := pgtest.ConnectTo(r.t, postgresURL(r.server))
	for _, table := range tables {
		got, want := "", sortedRows(r.source, "SELECT * FROM "+table)
		defer func() {
			if got != want {
				r.t.Logf("%s has\n%.2000s\ninstead of\n%.2000s\n%s", table, got, want, r.text(connectorStatus))
			}
		}()
		r.eventually(table+" is equal", func() bool {
			if status := r.text(connectorStatus); strings.Contains(status, "stopped") {
				r.t.Fatal(status)
			}
			got = sortedRows(target, "SELECT * FROM "+table)
			return got == want
		})
	}
}

const largeText = `(SELECT string_agg(md5(i::text), '') FROM generate_series(1, 400) i)` // it is stored out of line

// TestSubscriptionFollows has a case for each kind of change. copies says whether it needs a copy of its table, and
// announced whether the event trigger avoids that.
func TestSubscriptionFollows(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, schema, change string
		copies, announced    bool
	}{
		{
			name: "types", schema: `CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE DOMAIN d1 AS numeric(5,2); CREATE DOMAIN d2 AS d1; CREATE TYPE pair AS (a int, b text);
			CREATE TABLE t (id int PRIMARY KEY, b bool, f float8, r real, n numeric(20,4), v varchar(5), c char(3), by bytea, d date, ts timestamp(3), tz timestamptz,
				tm time, ttz timetz, iv interval, u uuid, j json, jb jsonb, ip inet, rg tstzrange, bits varbit, a int[], ta text[], m mood, ma mood[], dom d2,
				pr pair, pt point, x xml, mo money, o oid, mr int4multirange, grid int[][], tv tsvector, neg numeric(3,-2), boxes box[]);
			INSERT INTO t VALUES (1, true, 0.1, 'NaN', -1234567890123456.0001, 'äö', 'a', '\x00ff', '0044-03-15 BC', 'infinity', '1900-01-01 00:00+05', '24:00',
				'12:00+02', '-1 year 2 days 03:00:00.5', gen_random_uuid(), '{"a":  1}', '{"b": [1.50, null]}', '10.0.0.1/8', '[2020-01-01,)', '101', '{1,NULL}',
				'{"a,b","","NULL",NULL}', 'glad', '{sad}', 1.5, '(1,"a b")', '(1,2)', '<a/>', 12.5, 4000000000, '{[1,2)}', '{{1,2},{3,4}}', 'a:1 b', 1200, '{(1,1),(0,0);(2,2),(1,1)}')`,
			change: `CREATE TEMP TABLE same AS TABLE t; UPDATE same SET id = 2; INSERT INTO t TABLE same; INSERT INTO t (id, v, by) VALUES (3, '', '')`,
		},
		{
			name: "plain numeric", schema: `CREATE TABLE t (id int PRIMARY KEY, n numeric); INSERT INTO t VALUES (1, 0.123456789012345)`,
			change: `INSERT INTO t VALUES (2, 1.5), (3, 1 / 3.0)`,
		},
		{
			name: "unchanged large values", schema: `CREATE TABLE t (id int PRIMARY KEY, n int, big text, doc jsonb);
			INSERT INTO t SELECT i, 0, ` + largeText + `, to_jsonb(` + largeText + `) FROM generate_series(1, 3) i`,
			change: `UPDATE t SET n = NULL WHERE id = 1; UPDATE t SET id = 5 WHERE id = 2;
				INSERT INTO t VALUES (7, 0, 'x' || ` + largeText + `); UPDATE t SET n = 1 WHERE id = 7; UPDATE t SET id = 8 WHERE id = 7`,
		},
		{
			name: "keys", schema: `CREATE TABLE t (a text, b interval, n int, PRIMARY KEY (b, a)); INSERT INTO t VALUES ('x', '1 day', 1), ('y', '1 day', 2)`,
			change: `UPDATE t SET a = 'z' WHERE n = 1; UPDATE t SET a = 'x' WHERE n = 2; DELETE FROM t WHERE n = 1; INSERT INTO t VALUES ('z', '1 day', 3)`,
		},
		{name: "identity index", schema: `CREATE TABLE t (id int PRIMARY KEY, code text NOT NULL UNIQUE); ALTER TABLE t REPLICA IDENTITY USING INDEX t_code_key;
			INSERT INTO t VALUES (1, 'a'), (2, 'b')`, change: `UPDATE t SET id = 3 WHERE id = 1; DELETE FROM t WHERE id = 2`},
		{
			name: "no key", schema: `CREATE TABLE t (a int, big text, j json); ALTER TABLE t REPLICA IDENTITY FULL;
			INSERT INTO t SELECT i / 3, ` + largeText + ` FROM generate_series(0, 8) i`,
			change: `DELETE FROM t WHERE ctid = '(0,1)'; UPDATE t SET a = NULL WHERE a = 1; INSERT INTO t VALUES (9), (9); UPDATE t SET j = '1' WHERE a = 9; DELETE FROM t WHERE a = 2`,
		},
		{
			name: "deferrable key", schema: `CREATE TABLE t (id int PRIMARY KEY DEFERRABLE, n int); ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES (1, 1), (2, 2)`,
			change: `UPDATE t SET id = id + 1`,
		},
		{
			name: "truncate", schema: `CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)`,
			change: `INSERT INTO t VALUES (3); TRUNCATE t; INSERT INTO t VALUES (2), (4)`,
		},
		{
			name: "large transaction", schema: `CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT generate_series(1, 6000), 0`,
			change: `INSERT INTO t SELECT generate_series(6001, 22000), 1; UPDATE t SET n = n + 1 WHERE id % 3 = 0; DELETE FROM t WHERE id % 5 = 0`,
		},
		{
			name: "dropped column", schema: `CREATE TABLE t (id int PRIMARY KEY, gone int); INSERT INTO t VALUES (1, 1)`,
			change: `ALTER TABLE t DROP gone; INSERT INTO t VALUES (2)`,
		},
		{
			name: "columns", schema: `CREATE TABLE t (id int PRIMARY KEY, a int NOT NULL, b varchar(2), kept int, twice int GENERATED ALWAYS AS (id * 2) STORED);
			INSERT INTO t VALUES (1, 1, 'b', 1)`,
			change: `ALTER TABLE t ADD c text DEFAULT 'it''s', ADD d int[] DEFAULT '{1,2}', ALTER a DROP NOT NULL, ALTER b TYPE varchar(9);
				ALTER TABLE t ALTER c SET DEFAULT 'later'; ALTER TABLE t RENAME b TO bb; INSERT INTO t (id, bb) VALUES (2, 'longer');
				ALTER TABLE t ADD e timestamptz DEFAULT now(); INSERT INTO t (id, e) VALUES (3, NULL)`,
		},
		{name: "a column without changes", schema: `CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)`, change: `ALTER TABLE t ADD n int DEFAULT 7`},
		{
			name: "volatile default", copies: true, schema: `CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)`,
			change: `ALTER TABLE t ADD u uuid DEFAULT gen_random_uuid(); INSERT INTO t VALUES (3); DELETE FROM t WHERE id = 1`,
		},
		{
			name: "rewritten column", copies: true, schema: `CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)`,
			change: `ALTER TABLE t ALTER n TYPE int USING n * 100`,
		},
		{
			name: "wider key", copies: true, schema: `CREATE TABLE t (id serial PRIMARY KEY); INSERT INTO t VALUES (1)`,
			change: `ALTER TABLE t ALTER id TYPE bigint; INSERT INTO t VALUES (5000000000)`,
		},
		{
			name: "replaced column", copies: true, announced: true, schema: `CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)`,
			change: `ALTER TABLE t DROP n, ADD n int; INSERT INTO t VALUES (2, 2)`,
		},
		{
			name: "added key", copies: true, schema: `CREATE TABLE t (id int, n int); INSERT INTO t VALUES (1, 1), (2, 2)`,
			change: `ALTER TABLE t ADD PRIMARY KEY (id); UPDATE t SET n = 5 WHERE id = 1`,
		},
		{
			name: "renamed label", copies: true, schema: `CREATE TYPE size AS ENUM ('s'); CREATE TABLE t (id int PRIMARY KEY, s size); INSERT INTO t VALUES (1, 's')`,
			change: `ALTER TYPE size RENAME VALUE 's' TO 'small'`,
		},
		{
			name: "exchanged names", schema: `CREATE TABLE t (id int PRIMARY KEY, a int, b int); INSERT INTO t VALUES (1, 1, 2)`,
			change: `ALTER TABLE t RENAME a TO c; ALTER TABLE t RENAME b TO a; ALTER TABLE t RENAME c TO b; INSERT INTO t VALUES (2, 3, 4)`,
		},
		{name: "added label", schema: sizes, change: `ALTER TYPE size ADD VALUE 'm'; COMMIT; BEGIN; INSERT INTO t VALUES (2, 'm', '{s,m}')`},
		{
			name: "added field", copies: true, schema: `CREATE TYPE pair AS (a int); CREATE TABLE t (id int PRIMARY KEY, p pair, v int2vector); INSERT INTO t VALUES (1, '(1)', '1 2')`,
			change: `ALTER TYPE pair ADD ATTRIBUTE b int`,
		},
		{
			name: "replaced table", schema: `CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)`,
			change: `DROP TABLE t; CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (2, 2)`,
		},
		{name: "new partition", schema: partitioned, change: `CREATE TABLE t3 PARTITION OF t FOR VALUES FROM (20) TO (30); INSERT INTO t VALUES (25, 25)`},
		{name: "attached partition", copies: true, announced: true, schema: partitioned, change: `CREATE TABLE t3 (n int, id int NOT NULL);
			ALTER TABLE t ATTACH PARTITION t3 FOR VALUES FROM (20) TO (30); INSERT INTO t VALUES (25, 25); UPDATE t SET id = 12 WHERE id = 1; ALTER TABLE t ADD c int DEFAULT 4; UPDATE t SET n = 0 WHERE id = 11`},
		{name: "truncated partition", schema: partitioned, change: `TRUNCATE t1`},
		{name: "dropped partition", schema: partitioned, change: `DROP TABLE t1`},
		{
			name: "partition beside a default one", copies: true, announced: true, schema: partitioned + `; CREATE TABLE rest PARTITION OF t DEFAULT`,
			change: `DROP TABLE t1; INSERT INTO t VALUES (2, 20)`,
		},
		{
			name: "partition with rows beyond its bounds", copies: true, announced: true, schema: partitioned,
			change: `ALTER TABLE t DETACH PARTITION t1; INSERT INTO t1 VALUES (50, 50); DROP TABLE t1`,
		},
		{
			name: "attached tree", copies: true, schema: partitioned + `; CREATE TABLE y (id int NOT NULL, n int) PARTITION BY RANGE (id);
			CREATE TABLE y1 PARTITION OF y DEFAULT; INSERT INTO y VALUES (21, 21)`, change: `ALTER TABLE t ATTACH PARTITION y FOR VALUES FROM (20) TO (30)`,
		},
		{
			name: "rebuilt key", copies: true, schema: `CREATE TABLE t (id int PRIMARY KEY); ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t SELECT generate_series(1, 5)`,
			change: `ALTER TABLE t DROP CONSTRAINT t_pkey; UPDATE t SET id = id + 1; ALTER TABLE t ADD PRIMARY KEY (id)`,
		},
		{
			name: "replaced and filled column", copies: true, announced: true, schema: `CREATE TABLE t (id int PRIMARY KEY, y text); INSERT INTO t VALUES (1, 'old')`,
			change: `UPDATE t SET y = 'older'; ALTER TABLE t DROP y; ALTER TABLE t ADD y text; INSERT INTO t VALUES (2, 'new'); ALTER TABLE t RENAME y TO z`,
		},
		{
			name: "chained names", schema: `CREATE TABLE t (id int PRIMARY KEY, x text, y text); INSERT INTO t VALUES (1, 'x', 'y')`,
			change: `ALTER TABLE t RENAME y TO z; ALTER TABLE t RENAME x TO y; INSERT INTO t VALUES (2)`,
		},
		{
			name: "many defaults", schema: `CREATE TABLE t (id int PRIMARY KEY` + repeated(90, ", a%d int NOT NULL DEFAULT 0") + `); INSERT INTO t VALUES (1)`,
			change: repeated(48, "ALTER TABLE t ADD b%d int NOT NULL DEFAULT 1; ") + `INSERT INTO t VALUES (2)`,
		},
		{
			name: "default with another delimiter", schema: `CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)`,
			change: `ALTER TABLE t ADD b box DEFAULT '(1,1),(0,0)', ADD q text DEFAULT '"a\b", {c}', ADD e text DEFAULT ''`,
		},
		{
			name: "exchanged labels", copies: true, schema: `CREATE TYPE size AS ENUM ('s', 'm'); CREATE TABLE t (id int PRIMARY KEY, s size); INSERT INTO t VALUES (1, 's')`,
			change: `ALTER TYPE size RENAME VALUE 's' TO 'x'; ALTER TYPE size RENAME VALUE 'm' TO 's'; ALTER TYPE size RENAME VALUE 'x' TO 'm'`,
		},
		{
			name: "nested label", copies: true, schema: `CREATE TYPE size AS ENUM ('s'); CREATE DOMAIN d AS size; CREATE TYPE pair AS (s size);
			CREATE TABLE t (id int PRIMARY KEY, p pair, list d[]); INSERT INTO t VALUES (1, '(s)', '{s}')`, change: `ALTER TYPE size RENAME VALUE 's' TO 'small'`,
		},
		{
			name: "empty label", schema: sizes,
			change: `ALTER TYPE size ADD VALUE ''; COMMIT; BEGIN; INSERT INTO t VALUES (2, '')`,
		},
		{
			name: "label in a formula", copies: true, schema: sizes + `; ALTER TABLE t ADD small bool GENERATED ALWAYS AS (s = 's') STORED`,
			change: `ALTER TYPE size RENAME VALUE 's' TO 'small'; INSERT INTO t VALUES (2, 'small')`,
		},
		{
			name: "reused label beside a formula", copies: true, schema: sizes + `; ALTER TYPE size ADD VALUE 'm' BEFORE 's';
			ALTER TABLE t ADD small bool GENERATED ALWAYS AS (s = 's') STORED`,
			change: `ALTER TYPE size RENAME VALUE 'm' TO 'medium'; ALTER TYPE size ADD VALUE 'm'`,
		},
		{
			name: "several labels", copies: true, announced: true, schema: sizes,
			change: `ALTER TYPE size ADD VALUE ''; ALTER TYPE size ADD VALUE 'm' BEFORE ''; COMMIT; BEGIN; INSERT INTO t VALUES (2, '')`,
		},
		{name: "no columns", schema: `CREATE TABLE t (); INSERT INTO t DEFAULT VALUES`, change: `INSERT INTO t DEFAULT VALUES`},
		{
			name: "reinterpreted values", copies: true, schema: `CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, -1)`,
			change: `ALTER TABLE t ALTER n TYPE oid`,
		},
		{
			name: "label in a multirange", copies: true, schema: `CREATE TYPE size AS ENUM ('s', 'm'); CREATE TYPE sizerange AS RANGE (subtype = size);
			CREATE TABLE t (id int PRIMARY KEY, r sizemultirange); INSERT INTO t VALUES (1, '{[s,m]}')`, change: `ALTER TYPE size RENAME VALUE 's' TO 'small'`,
		},
		{
			name: "partition of a collation", copies: true, schema: `CREATE COLLATION ci (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
			CREATE TABLE t (k text) PARTITION BY LIST (k COLLATE ci); CREATE TABLE t1 PARTITION OF t FOR VALUES IN ('a'); INSERT INTO t VALUES ('A')`,
			change: `DROP TABLE t1`,
		},
		{name: "enum to array", copies: true, schema: sizes, change: `ALTER TABLE t ALTER s TYPE int[] USING ARRAY[id]`},
		{
			name: "new plain numeric", schema: `CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)`,
			change: `ALTER TABLE t ADD n numeric; UPDATE t SET n = 1 / 3.0`,
		},
		{
			name: "copied plain numeric", copies: true, schema: `CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)`,
			change: `ALTER TABLE t ALTER n TYPE numeric USING n / 3.0`,
		},
		{
			name: "attached rows", copies: true, schema: partitioned + `; CREATE UNLOGGED TABLE t3 (id int NOT NULL, n int); INSERT INTO t3 VALUES (21, 21)`,
			change: `ALTER TABLE t3 SET LOGGED; ALTER TABLE t ATTACH PARTITION t3 FOR VALUES FROM (20) TO (30)`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := newSubscriptionRig(t, `SELECT`, "KALAM_LIMITS_TRANSACTION_SPILL_ROWS=5000")
			for _, triggered := range []bool{false, true} {
				logged := len(r.server.Output())
				r.source.MustExec(c.schema + `; CREATE TABLE other (id int PRIMARY KEY); CREATE PUBLICATION p FOR ALL TABLES`)
				r.subscribe("")
				r.awaitComplete()
				r.source.MustExec(`BEGIN; INSERT INTO other VALUES (1); ` + c.change + `; COMMIT`)
				r.awaitComplete()
				r.checkEqual("t", "other")
				output := r.server.Output()[logged:]
				if copied := strings.Contains(output, "copied again"); copied != (c.copies && (!triggered || !c.announced)) || strings.Contains(output, "has failed") {
					t.Errorf("copied again: %t, with the trigger: %t\n%s", copied, triggered, output)
				}
				r.startOver()
				r.installTrigger()
			}
		})
	}
}

// startOver drops the subscription, and empties both databases.
func (r *subscriptionRig) startOver() {
	r.t.Helper()
	r.sql(`DROP SUBSCRIPTION s`)
	for _, drops := range []string{
		`SELECT 'TABLE "' || name || '" CASCADE' FROM system.tables WHERE namespace = 'default'`,
		`SELECT 'TYPE "' || typname || '"' FROM pg_catalog.pg_type WHERE typtype = 'e'`,
	} {
		for _, row := range pgtest.ConnectTo(r.t, postgresURL(r.server)).MustExec(drops).Rows {
			r.sql(`DROP ` + *row[0])
		}
	}
	r.source = r.publisher.Connect(r.t)
	r.source.MustExec(`DROP PUBLICATION p; DROP SCHEMA public CASCADE; CREATE SCHEMA public`)
}

func (r *subscriptionRig) installTrigger() {
	r.t.Helper()
	r.source.MustExec(r.mustKalam("subscription-trigger"))
}

// awaitComplete waits until the subscription says that it has all that the source has committed.
func (r *subscriptionRig) awaitComplete() {
	r.t.Helper()
	end := *r.source.MustExec(`SELECT pg_current_wal_flush_lsn()`).Rows[0][0]
	r.eventually("the subscription is complete up to "+end, func() bool {
		if status := r.text(connectorStatus); strings.Contains(status, "stopped") || strings.Contains(status, "degraded") {
			r.t.Fatal(status)
		}
		reached := strings.Trim(r.text(`SELECT coalesce(source_position, '0/0') FROM system.connectors`), `["]`)
		return *r.source.MustExec(`SELECT $1::pg_lsn >= $2::pg_lsn`, reached, end).Rows[0][0] == "t"
	})
}

// checkEqual compares some tables once.
func (r *subscriptionRig) checkEqual(tables ...string) {
	r.t.Helper()
	target := pgtest.ConnectTo(r.t, postgresURL(r.server))
	for _, table := range tables {
		if got, want := sortedRows(target, "SELECT * FROM "+table), sortedRows(r.source, "SELECT * FROM "+table); got != want {
			r.t.Errorf("%s has\n%.2000s\ninstead of\n%.2000s", table, got, want)
		}
	}
}

// repeated formats each number up to n.
func repeated(n int, format string) (text string) {
	for i := range n {
		text += fmt.Sprintf(format, i)
	}
	return text
}

const sizes = `CREATE TYPE size AS ENUM ('s'); CREATE TABLE t (id int PRIMARY KEY, s size, list size[]); INSERT INTO t VALUES (1, 's', '{s}')`

const partitioned = `CREATE TABLE t (id int PRIMARY KEY, n int) PARTITION BY RANGE (id); CREATE TABLE t1 PARTITION OF t FOR VALUES FROM (0) TO (10);
	CREATE TABLE t2 PARTITION OF t FOR VALUES FROM (10) TO (20); INSERT INTO t VALUES (1, 1), (2, 2), (11, 11)`

func TestSubscriptionFollowsItsPublication(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, partitioned+`; CREATE TABLE u (id int PRIMARY KEY, shown int, hidden int); INSERT INTO u VALUES (1, 1, 1), (20, 20, 20);
		CREATE TABLE busy (n int); CREATE PUBLICATION p FOR TABLE t, u (id, shown) WHERE (id < 10) WITH (publish_via_partition_root)`)
	r.subscribe("")
	r.awaitEqual("t")
	r.source.MustExec(`INSERT INTO t VALUES (3, 3); UPDATE u SET id = 21 WHERE id = 1; UPDATE u SET id = 2 WHERE id = 20`)
	r.awaitEqual("t")
	shows(t, r.server, map[string]string{`FROM u`: `[[2,20]]`})

	// A queue gets a job for a state that only one transaction has had, and none from a copy.
	r.sql(`CREATE QUEUE seen AS SELECT id FROM t WHERE n = 3; ALTER SUBSCRIPTION s DISABLE`)
	r.source.MustExec(`UPDATE t SET n = 3 WHERE id = 1`)
	r.source.MustExec(`UPDATE t SET n = 4 WHERE id = 1`)
	r.sql(`ALTER SUBSCRIPTION s ENABLE`)
	r.awaitEqual("t")
	const changes = `SELECT changes::INT FROM system.table_activity WHERE name = 't'`
	before := r.text(changes)
	r.source.MustExec(`ALTER PUBLICATION p DROP TABLE t; UPDATE t SET n = 5 WHERE id = 2; ALTER PUBLICATION p ADD TABLE t`)
	r.awaitEqual("t")
	if after := r.text(changes); before != "[[6]]" || after != "[[7]]" {
		t.Errorf("the table had %s changes before the copy, and %s after it", before, after)
	}
	shows(t, r.server, map[string]string{`SELECT id FROM seen ORDER BY id`: `[[1],[3]]`})

	end := *r.source.MustExec(`INSERT INTO busy SELECT generate_series(1, 1000); COMMIT; SELECT pg_current_wal_lsn()`).Rows[0][0]
	r.eventually("the slot passes changes that are not published", func() bool {
		return len(r.source.MustExec(`SELECT FROM pg_replication_slots WHERE confirmed_flush_lsn >= $1 AND NOT temporary`, end).Rows) == 1
	})
	r.source.MustExec(`ALTER PUBLICATION p DROP TABLE u; ALTER PUBLICATION p ADD TABLE busy`)
	r.awaitEqual("busy")
	r.sql(`INSERT INTO u VALUES (5, 5)`)
}

func TestSubscriptionStopsWithTheRemedy(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE t (id int PRIMARY KEY, n numeric); CREATE PUBLICATION p FOR ALL TABLES; CREATE ROLE weak LOGIN`)
	r.refuses(`CREATE SUBSCRIPTION s CONNECTION `+r.connection()+` PUBLICATION none`, `publication "none" does not exist`)
	r.refuses(`CREATE SUBSCRIPTION s CONNECTION '`+r.publisher.URL()+` user=weak' PUBLICATION p`, `ALTER ROLE weak REPLICATION`)
	r.subscribe("")
	r.source.MustExec(`INSERT INTO t VALUES (1, 1)`)
	r.awaitEqual("t")
	r.source.MustExec(`INSERT INTO t VALUES (2, 'NaN')`)
	r.awaitText(connectorStatus, `SET (text_columns = 'public.t.n')`)
	r.sql(`ALTER SUBSCRIPTION s COPY`)
	r.awaitText(connectorStatus, `SET (text_columns = 'public.t.n')`)
	r.sql(`ALTER SUBSCRIPTION s SET (text_columns = 'public.t.n')`)
	r.awaitEqual("t")

	dir := t.TempDir()
	r.mustKalam("backup", dir+"/backup", "--url", r.server.URL)
	r.source.MustExec(`INSERT INTO t VALUES (3, 3)`)
	end := *r.source.MustExec(`SELECT pg_current_wal_lsn()`).Rows[0][0]
	r.eventually("the slot passes the backup", func() bool {
		return len(r.source.MustExec(`SELECT FROM pg_replication_slots WHERE confirmed_flush_lsn >= $1`, end).Rows) == 1
	})
	restore := func(name string, flags ...string) {
		r.halt()
		r.verify()
		r.options.Data = dir + "/" + name
		r.mustKalam(append([]string{"restore", dir + "/backup", "--data", r.options.Data}, flags...)...)
		r.start()
	}
	restore("replacement")
	r.awaitText(connectorStatus, "as after a restore of Kalam")
	r.sql(`ALTER SUBSCRIPTION s COPY`)
	r.awaitEqual("t")

	restore("copy", "--copy")
	shows(t, r.server, map[string]string{`SELECT state FROM system.connectors`: `[["paused"]]`})
	r.refuses(`ALTER SUBSCRIPTION s ENABLE`, "does not have the secrets of the original")
	r.sql(`ALTER SUBSCRIPTION s CONNECTION ` + r.connection() + `; ALTER SUBSCRIPTION s ENABLE`)
	r.awaitEqual("t")
	r.sql(`DROP SUBSCRIPTION s`)
	if slots := r.source.MustExec(`SELECT FROM pg_replication_slots WHERE NOT temporary`).Rows; len(slots) != 1 {
		t.Errorf("the source has %d slots instead of that of the original", len(slots))
	}
}

func TestSubscriptionCompletesAMove(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TYPE state AS ENUM ('open', 'paid');
		CREATE TABLE customers (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, email text UNIQUE);
		CREATE TABLE orders (id serial PRIMARY KEY, customer int REFERENCES customers ON DELETE CASCADE, state state DEFAULT 'open');
		CREATE FUNCTION pay() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.state = 'paid'; RETURN NEW; END $$;
		INSERT INTO customers (email) VALUES ('a'), ('b'); INSERT INTO orders (customer) VALUES (1), (2);
		CREATE TRIGGER pay BEFORE INSERT ON orders FOR EACH ROW EXECUTE FUNCTION pay()`)
	load := exec.CommandContext(t.Context(), "sh", "-c", `pg_dump -sOx "$0" | psql -Xq -v ON_ERROR_STOP=1 "$1"`, r.publisher.URL(), postgresURL(r.server))
	if out, err := load.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	r.source.MustExec(`CREATE TABLE notes (id bigserial PRIMARY KEY, at date DEFAULT '2020-01-01', state state DEFAULT 'open'); INSERT INTO notes DEFAULT VALUES;
		CREATE PUBLICATION p FOR ALL TABLES`)
	if warnings := r.subscribe(""); warnings != "[]" {
		t.Error(warnings)
	}
	r.awaitEqual("customers", "orders", "notes")

	for _, write := range []string{`INSERT INTO notes (id) VALUES (9)`, `UPDATE notes SET at = NULL`, `DELETE FROM notes`, `TRUNCATE notes`} {
		r.refuses(write, "follows subscription s")
	}
	r.refuses(`DROP TABLE notes CASCADE`, "drop the subscription first")
	if err := r.server.Call(t.Context(), http.MethodPost, "/v1/tables/default/notes/rows", "application/json", strings.NewReader(`[{"id":9}]`), nil, nil); err == nil {
		t.Error("HTTP has written a row")
	}
	if err := r.produce("default.notes", `{"id":9}`); err == nil || !strings.Contains(err.Error(), "POLICY_VIOLATION") {
		t.Errorf("Kafka has written a row: %v", err)
	}

	r.source.MustExec(`DELETE FROM customers WHERE id = 1; INSERT INTO customers (email) VALUES ('a'); INSERT INTO orders (customer) VALUES (3); SELECT setval('notes_id_seq', 70)`)
	r.sql(`DROP SUBSCRIPTION s`) // it waits for those changes
	r.sql(`INSERT INTO customers (email) VALUES ('c'); INSERT INTO orders (customer) VALUES (4); INSERT INTO notes DEFAULT VALUES`)
	shows(t, r.server, map[string]string{
		`FROM orders ORDER BY id`:                             `[[2,2,"open"],[3,3,"paid"],[4,4,"paid"]]`,
		`SELECT id::INT, "at", state FROM notes WHERE id > 1`: `[[71,"2020-01-01","open"]]`,
	})
	if slots := r.source.MustExec(`SELECT FROM pg_replication_slots`).Rows; len(slots) > 0 {
		t.Error("the source still has a slot")
	}
	for _, table := range []string{"audit_log", "statement_statistics"} {
		if text := r.text(`FROM system.` + table); strings.Contains(text+r.server.Output(), sourcePassword) {
			t.Errorf("system.%s or the log has the password: %s", table, text)
		}
	}
}

// connectAtLeast returns a connection to Kalam whose queries wait for a position of the source.
func (r *subscriptionRig) connectAtLeast(position string) *pgtest.Conn {
	c := pgtest.ConnectTo(r.t, postgresURL(r.server))
	c.MustExec(`SET kalam.at_least = '` + position + `'`)
	return c
}
