package integration

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// purge runs a statement, waits for its job, and returns its reply.
func (s *served) purge(sql string) string {
	s.t.Helper()
	reply := s.statement(sql)
	s.want(reply, "job_id")
	s.await(`SELECT count(*) FROM system.purges`, "0")
	return reply
}

func TestPurgeKeepsOtherChangesOfViews(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, name TEXT, boss INT); CREATE TABLE o (id INT PRIMARY KEY, uid INT);
		INSERT INTO o VALUES (10, 1), (20, 2), (30, 3)`)
	views := []string{
		`SELECT id, name FROM t`,
		`SELECT name FROM t WHERE id > 0`,
		`SELECT count(*) AS n, name FROM v0 GROUP BY name`,
		`SELECT o.id, t.name FROM o JOIN t ON t.id = o.uid`,
		`SELECT a.id, b.id AS boss, lower(b.name) AS name FROM t a JOIN t b ON b.id = a.boss`,
		`SELECT id, 'order' AS name FROM o UNION ALL SELECT id + 1, name FROM t`,
		`SELECT DISTINCT ON (boss) boss, name FROM t ORDER BY boss, id`,
		`SELECT id, name FROM t WHERE EXISTS (SELECT 1 FROM o WHERE uid = t.id)`,
	}
	for i, query := range views {
		s.sql(fmt.Sprintf(`CREATE MATERIALIZED VIEW v%d WITH (partitions = 1) AS %s`, i, query))
	}
	s.sql(`INSERT INTO t VALUES (1, 'ann', 3), (2, 'bob', 2), (3, 'cy', 1)`)
	early := s.cell(`SELECT now()`)
	s.script("OffsetCommit v8 Group=g Generation=-1 Topic=v0 Offset=3")
	s.sql(`DELETE FROM t WHERE id = 2`)
	s.sql(`UPDATE t SET name = 'anna' WHERE id = 1`)
	s.want(s.purge(`PURGE FROM t WHERE id = 1`), "Kafka consumers of the views")
	s.script("Fetch v12 Topic=v0 FetchOffset=3 -> Offsets=[3]")
	s.purge(`PURGE FROM t WHERE id = 3`) // the history now has gaps
	for i := range views {
		s.wantAnswer(fmt.Sprintf(`SELECT name, _op FROM CHANGES(v%d) WHERE name <> 'order' ORDER BY _offset`, i), `[["bob","insert"],["bob","delete"]]`)
	}
	s.wantAnswer(`SELECT id FROM v0 AS OF TIMESTAMP '`+early+`'`, `[[2]]`)
	s.wantAnswer(`SELECT n FROM v2 AS OF TIMESTAMP '`+early+`'`, `trimmed`)
}

func TestPurgeReachesRowsBehindTheWatermark(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, name TEXT, ts TIMESTAMPTZ);
		INSERT INTO t VALUES (1, 'ann', '2020-01-01 01:00'), (2, 'bob', '2020-01-01 05:00');
		CREATE MATERIALIZED VIEW v WITH (lateness = '1 minute') AS SELECT DISTINCT name, date_trunc('hour', ts) AS w FROM t`)
	s.purge(`PURGE FROM t WHERE id = 1`)
	s.wantAnswer(`SELECT DISTINCT name FROM CHANGES(v)`, `[["bob"]]`)
}

func TestPurgeChangesNoOtherFinalRows(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	const sums = ` WITH (lateness = '1m', force = true) AS SELECT date_trunc('hour', x.ts) AS ts, sum(n) AS n FROM `
	const tiers = `CREATE OR REPLACE MATERIALIZED VIEW v` + sums + `t x GROUP BY 1; CREATE OR REPLACE MATERIALIZED VIEW w` + sums + `v x GROUP BY 1;`
	s.sql(`CREATE TABLE t (n INT PRIMARY KEY, ts TIMESTAMPTZ); CREATE TABLE u (id INT PRIMARY KEY); INSERT INTO u VALUES (0), (1);
		INSERT INTO t VALUES (1, '2020-01-01 01:00'), (2, '2020-01-01 01:00'), (4, '2020-01-01 01:00'), (8, '2020-01-01 05:00');` + tiers +
		`CREATE MATERIALIZED VIEW j` + sums + `t x JOIN u ON id = n % 2 GROUP BY 1; CREATE QUEUE q` + sums + `v x GROUP BY 1`)
	const purge = `PURGE FROM t WHERE n IN (1, 8)`
	s.want(s.statement(`PURGE FROM u WHERE id = 0`), "earlier versions of a table")
	s.want(s.statement(purge), "its lateness")
	s.sql(`DROP QUEUE q; DROP MATERIALIZED VIEW j; DELETE FROM t WHERE n = 2`)
	for _, sql := range []string{purge, "EXPLAIN " + purge} {
		s.want(s.statement(sql), "default.v must be rebuilt")
	}
	s.sql(tiers)
	s.purge(purge)
	s.sql(`INSERT INTO t VALUES (16, '2020-01-01 02:00')`) // is late, although the newest event is gone
	s.wantAnswer(`SELECT n::INT FROM v UNION ALL SELECT n::INT FROM w`, `[[4],[4]]`)
}

func TestPurgeWaitsForDeletionsThatItCannotKeep(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for name, query := range map[string]string{"no copied column": `SELECT id + 1 AS next FROM t`, "shared value": `SELECT town FROM t`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, testConfig(t.TempDir()))
			s.sql(`CREATE TABLE t (id INT PRIMARY KEY, town TEXT); INSERT INTO t VALUES (1, 'a'), (2, 'a');
				CREATE MATERIALIZED VIEW v WITH (partitions = 1) AS ` + query)
			const commit = "OffsetCommit v8 Group=g Generation=-1 Topic=v Offset=%d"
			s.script(commit, 2)
			s.sql(`DELETE FROM t WHERE id = 2; PURGE FROM t WHERE id = 1`)
			s.await(`SELECT count(*) FROM system.jobs WHERE error LIKE 'a Kafka consumer group%'`, "1")
			s.script("Fetch v12 Topic=v FetchOffset=2 -> Offsets=[2 3]")
			s.sql(`INSERT INTO t VALUES (3, 'a')`)
			s.sql(`DELETE FROM t WHERE id = 3`) // is neither awaited nor removed
			s.script(commit, 4)
			s.await(`SELECT count(*) FROM system.purges`, "0")
			s.wantAnswer(`SELECT _offset FROM CHANGES(v) ORDER BY 1`, `[[4],[5]]`)
		})
	}
}

func TestPurgeWaitsIfAKeyOfAViewHadAnotherRow(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, g INT); INSERT INTO t VALUES (2, 7);
		CREATE MATERIALIZED VIEW v WITH (partitions = 1) AS SELECT DISTINCT ON (g) g, id FROM t ORDER BY g, id DESC`)
	const commit = "OffsetCommit v8 Group=g Generation=-1 Topic=v Offset=%d"
	s.script(commit, 1)
	s.sql(`INSERT INTO t VALUES (1, 7); DELETE FROM t WHERE id = 2; PURGE FROM t WHERE id = 1`)
	s.await(`SELECT count(*) FROM system.jobs WHERE error LIKE 'a Kafka consumer group%'`, "1")
	s.script("Fetch v12 Topic=v FetchOffset=1 -> Offsets=[1 2]")
	s.want(s.answer(`EXPLAIN PURGE FROM t WHERE false`), "lose all of their history")
	s.script(commit, 3)
	s.await(`SELECT count(*) FROM system.purges`, "0")
	s.wantAnswer(`SELECT count(*) FROM CHANGES(v)`, `[[0]]`)
}

func TestPreviewNamesViewsWithoutTheKey(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, n INT); CREATE MATERIALIZED VIEW v AS SELECT n FROM t; INSERT INTO t VALUES (1, 1)`)
	s.want(s.answer(`EXPLAIN PURGE FROM t WHERE id = 1`), "default.v lacks the table")
}

func TestPurgeHistoryAndPreview(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE users (id INT PRIMARY KEY); INSERT INTO users VALUES (1), (2); CREATE USER ann;
		CREATE TABLE t (id INT PRIMARY KEY, uid INT REFERENCES users ON DELETE SET NULL) WITH (partitions = 1); GRANT SELECT, DELETE ON t TO ann;
		CREATE MATERIALIZED VIEW v AS SELECT * FROM t; CREATE MATERIALIZED VIEW lowest AS SELECT min(uid) AS uid FROM t;
		INSERT INTO t VALUES (10, 1), (20, 2), (30, 1), (40, 2)`)
	for _, change := range []string{`UPDATE t SET uid = 1 WHERE id = 20`, `UPDATE t SET uid = 2 WHERE id = 20`, `DELETE FROM t WHERE id >= 30`} {
		s.sql(change)
	}
	s.want(s.answer(`EXPLAIN PURGE HISTORY FROM t WHERE uid = 1`), `matches 1 of them`)
	s.want(s.purge(`PURGE FROM users WHERE id = 1`), "PURGE HISTORY")
	_, position := s.poll(`SELECT * FROM t`, "")

	s.want(s.answer(`EXPLAIN PURGE FROM t WHERE uid = $1`, 1),
		`["rows","3"],["changes","7"],["current rows deleted","2"],["no longer matching","2, such as (10), (20)"],["loses all history","default.lowest"]`)
	s.want(s.body(http.MethodPost, "/v1/sql", `{"dialect": "postgres", "sql": "EXPLAIN PURGE HISTORY FROM public.t WHERE uid = 1"}`),
		`["rows","3"],["changes","5"],["current rows deleted","0"]`)
	s.wantAnswer(executeAs("ann", `EXPLAIN PURGE FROM t WHERE true`), `forbidden`)
	s.wantAnswer(`SELECT count(*) FROM system.jobs WHERE kind = 'purge'`, `[[1]]`)

	s.purge(`PURGE HISTORY FROM t WHERE uid = 1`)
	for _, name := range []string{"t", "v"} {
		s.wantAnswer(`SELECT * FROM `+name+` ORDER BY id`, `[[10,null],[20,2]]`)
		s.wantAnswer(`SELECT * FROM `+name+` AS OF TIMESTAMP '`+s.cell(`SELECT now()`)+`' ORDER BY id`, `[[10,null],[20,2]]`)
		s.wantAnswer(`SELECT id, uid FROM CHANGES(`+name+`) ORDER BY id`, `[[10,null],[20,2],[40,2],[40,2]]`)
	}
	s.wantAnswer(`SELECT uid FROM CHANGES(lowest)`, `[[2]]`)
	s.wantEvents(position, "")
	replayed := s.wantEvents("earliest", "insert3 insert5 delete7 insert8")
	s.wantEvents(replayed[0].Position, "insert5 delete7 insert8")

	// A reader that has an erased version cannot be sent the update of it.
	s.sql(`UPDATE t SET uid = NULL WHERE id = 20`)
	s.purge(`PURGE HISTORY FROM t WHERE id = 20`)
	s.wantEvents(position, "reset row8 row9")
	s.wantEvents(replayed[1].Position, "reset row8 row9")
}

func TestPurgeBeforeAllNodesAreUpgraded(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Cluster.MaxFeatureVersion = 5
	s := start(t, c)
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, card TEXT); INSERT INTO t VALUES (1, 'a'), (2, 'b'); ALTER TABLE t DROP COLUMN card`)
	if reply := s.statement(`PURGE HISTORY FROM t WHERE true`); strings.Contains(reply, "job_id") {
		t.Errorf("an older leader would delete the rows: %s", reply)
	}
	s.want(s.purge(`PURGE FROM t WHERE id = 1`), "dropped columns")
	s.wantAnswer(`SELECT count(*) FROM system.log_positions`, `[[0]]`)
}

func TestPurgeRefusesViewsThatKeepEarlierResults(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	const rollup = `CREATE OR REPLACE MATERIALIZED VIEW r WITH (lateness = '1m') AS
		SELECT date_trunc('hour', ts) AS h, e.name, count(*) AS n FROM e JOIN people USING (name) GROUP BY 1, 2`
	s.sql(`CREATE TABLE e (name TEXT, ts TIMESTAMPTZ) WITH (type = 'stream'); CREATE TABLE other (name TEXT) WITH (type = 'stream');
		CREATE TABLE people (name TEXT PRIMARY KEY); INSERT INTO people VALUES ('ann'), ('bob');
		INSERT INTO e VALUES ('ann', '2020-01-01 01:00'), ('bob', '2020-01-01 05:00');
		CREATE MATERIALIZED VIEW former AS SELECT name FROM e; CREATE OR REPLACE MATERIALIZED VIEW former AS SELECT * FROM other;` + rollup)
	s.sql(rollup + " HAVING n > 0")
	const purge = `PURGE FROM e WHERE name = 'ann'`
	for _, view := range []string{"r", "former"} {
		reply := s.statement(purge)
		s.want(reply, "default."+view+" would keep purged rows")
		s.want(reply, "DROP MATERIALIZED VIEW")
		s.sql(fmt.Sprintf(`CREATE TABLE kept_%s AS SELECT * FROM %[1]s WHERE name <> 'ann'; DROP MATERIALIZED VIEW %[1]s CASCADE`, view))
	}
	s.purge(purge)
	s.wantAnswer(`SELECT name FROM e UNION ALL SELECT name FROM kept_r`, `[["bob"],["bob"]]`)
}

func TestPurgeTracesAnUpgradedView(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	dir := t.TempDir()
	c := testConfig(dir)
	c.Cluster.MaxFeatureVersion = 6
	s := start(t, c)
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY); CREATE MATERIALIZED VIEW v AS SELECT * FROM t; INSERT INTO t VALUES (1), (2); DELETE FROM t`)
	s.stop()
	s = start(t, testConfig(dir))
	s.until("the cluster is upgraded", func() bool { // only then can a transaction refresh a view
		return !strings.Contains(s.statement(`BEGIN; REFRESH MATERIALIZED VIEW v; COMMIT`), `"error"`)
	})
	s.purge(`PURGE FROM t WHERE id = 1`)
	s.wantAnswer(`SELECT id, _op FROM CHANGES(v) ORDER BY _offset`, `[[2,"insert"],[2,"delete"]]`)
}
