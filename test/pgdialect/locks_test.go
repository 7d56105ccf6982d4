package pgdialect

import (
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

// A second session lists the rows that a statement has locked.
func TestLockedRows(t *testing.T) {
	const skipping = "SELECT id FROM j ORDER BY id FOR UPDATE SKIP LOCKED"
	statements := []string{
		"SELECT * FROM (" + skipping + ") c LIMIT 1",
		"SELECT * FROM (" + skipping + ") c LIMIT 2 OFFSET 1",
		"SELECT * FROM (" + skipping + ") c LIMIT 0",
		"SELECT * FROM (" + skipping + ") c LIMIT NULL",
		"SELECT * FROM (" + skipping + " LIMIT 2) c LIMIT 4",
		"SELECT * FROM (" + skipping + " LIMIT 4 OFFSET 1) c FETCH FIRST ROW ONLY",
		"SELECT abs(id), to_json(d) FROM (SELECT * FROM (" + skipping + ") c) d LIMIT 2",
		"WITH c AS (" + skipping + ") SELECT * FROM c LIMIT 1",
		"WITH j AS (" + skipping + "), d AS (SELECT * FROM j) SELECT * FROM d LIMIT 2",
		"WITH c AS (" + skipping + ") UPDATE j SET s = 1 WHERE id IN (SELECT id FROM c LIMIT 2)",
		"SELECT EXISTS (" + skipping + ")",
		"SELECT NOT EXISTS (SELECT FROM (" + skipping + ") c)",
		"WITH c AS (" + skipping + ") SELECT EXISTS (SELECT 1 FROM c)",
		"SELECT * FROM (SELECT * FROM j ORDER BY id FOR UPDATE) c WHERE s = 1 LIMIT 2",
		"SELECT * FROM (SELECT id AS n, s AS id FROM j WHERE id > 1 FOR UPDATE) c WHERE c.n < 5 AND id = 1",
		"WITH c AS (SELECT * FROM j ORDER BY id FOR UPDATE SKIP LOCKED) SELECT * FROM c d WHERE d.id < 5 AND s >= 0 LIMIT 2",
		"SELECT * FROM (" + skipping + ") c LIMIT 9223372036854775807 OFFSET 4",
		"SELECT * FROM (" + skipping + ") c WHERE random() < 2 LIMIT 1",
		"SELECT * FROM (" + skipping + ") c WHERE id > 1 + random() AND gen_random_uuid() IS NOT NULL LIMIT 2",
		"SELECT * FROM (" + skipping + ") c WHERE is_late(id) AND clock_timestamp() > '2020-01-01' LIMIT 1",
		"SELECT * FROM (" + skipping + ") c WHERE current_setting('app.absent', true) IS NULL LIMIT 1",
		"WITH c AS (" + skipping + ") SELECT * FROM c WHERE random() < 2 LIMIT 1",
		"SELECT * FROM (" + skipping + ") c WHERE is_noted(id) LIMIT 2",
		"SELECT * FROM (" + skipping + ") c WHERE id > 1 AND pg_try_advisory_xact_lock(id) LIMIT 1",
		"SELECT * FROM j WHERE is_noted(id) ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED",
		"SELECT claim(2)",
		"SELECT first_free()",

		// These read all rows of the subquery.
		"SELECT count(*) FROM (" + skipping + ") c LIMIT 1",
		"SELECT id, count(*) OVER () FROM (" + skipping + ") c LIMIT 1",
		"SELECT generate_series(6, id) FROM (" + skipping + ") c LIMIT 1",
		"SELECT * FROM (" + skipping + ") c ORDER BY id DESC LIMIT 1",
		"SELECT * FROM (" + skipping + " LIMIT 3) c WHERE id > 2",
		"WITH c AS (" + skipping + ") SELECT * FROM c WHERE id = 2",
		"WITH c AS (" + skipping + ") SELECT (SELECT id FROM c LIMIT 1), (SELECT count(*) FROM c)",
	}
	contended := "SELECT * FROM (" + skipping + ") c WHERE is_noted(id) LIMIT 1"
	answers := func(url string) (all []string) {
		worker, other := newScriptClient(t, url), newScriptClient(t, url)
		must(t, worker.query(`CREATE TABLE j (id int PRIMARY KEY, s int);
			INSERT INTO j SELECT n, n % 2 FROM generate_series(1, 6) n;
			CREATE FUNCTION is_late(n int) RETURNS bool STABLE LANGUAGE plpgsql AS 'BEGIN RETURN n > 2; END';
			CREATE TABLE noted (id int);
			CREATE FUNCTION is_noted(n int) RETURNS bool LANGUAGE plpgsql AS 'BEGIN INSERT INTO noted VALUES (n); RETURN n > 2; END';
			CREATE FUNCTION claim(n int) RETURNS SETOF int LANGUAGE plpgsql AS
				'BEGIN RETURN QUERY SELECT * FROM (`+skipping+`) c LIMIT n; END';
			CREATE FUNCTION first_free() RETURNS int LANGUAGE plpgsql AS
				'DECLARE n int; BEGIN SELECT id INTO n FROM (`+skipping+`) c; RETURN n; END'`).err)
		effects := func() string {
			return ", with effects: " + worker.query("SELECT id FROM noted UNION ALL SELECT objid::int FROM pg_locks WHERE locktype = 'advisory' ORDER BY 1").String()
		}
		for _, sql := range statements {
			must(t, worker.query("BEGIN").err)
			result, free := worker.query(sql), other.query(skipping)
			if result.err != nil {
				t.Errorf("%s: %v", sql, result.err)
			}
			all = append(all, result.String()+", and free: "+free.String()+effects())
			must(t, worker.query("ROLLBACK").err)
		}
		must(t, other.query("BEGIN; SELECT FROM j WHERE id IN (3, 4) FOR UPDATE").err)
		all = append(all, worker.query(contended).String()+effects())
		return all
	}
	got, want := answers(startKalam(t)), answers(pgtest.Start(t).URL())
	for i, sql := range append(statements, contended) {
		if got[i] != want[i] {
			t.Errorf("%s\n got %s\nwant %s", sql, got[i], want[i])
		}
	}
}

// Until all nodes are upgraded, the leader may be unable to list locks, and old nodes to store storage clauses.
func TestCatalogBeforeVersion12(t *testing.T) {
	url := startKalam(t, "KALAM_CLUSTER_MAX_FEATURE_VERSION=11")
	a, b := connect(t, url), connect(t, url)
	expect(t, a, "SELECT pg_try_advisory_lock(7)", "[[t]]")
	expect(t, b, "SELECT pg_advisory_lock(8); SELECT objid FROM pg_locks", "[[8]]")
	expect(t, a, `CREATE UNLOGGED TABLE u (id int PRIMARY KEY) WITH (fillfactor = 70); ALTER TABLE u REPLICA IDENTITY FULL;
		SELECT relpersistence, relreplident, reloptions IS NULL FROM pg_class WHERE relname = 'u'`, "[[p d t]]")
}
