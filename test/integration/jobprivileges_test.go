package integration

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestJobPrivilegesFollowARenamedTable(t *testing.T) {
	t.Parallel()
	config := testConfig(t.TempDir())
	config.Compaction.Bandwidth = 1 << 10
	s := start(t, config)
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, v TEXT); CREATE TABLE other (id INT PRIMARY KEY);
		CREATE USER bob PASSWORD 'x'; CREATE USER eve PASSWORD 'x'; GRANT FLUSH ON t TO bob; GRANT FLUSH ON other TO eve;
		INSERT INTO t SELECT range, md5(range::TEXT) FROM range(10000)`)
	s.flush("t", 1)
	const active = `SELECT count(*) FROM system.jobs WHERE finished IS NULL`
	s.await(active, "0")
	s.sql(`FLUSH TABLE t`) // writes nothing, so it has no location, like the jobs of older releases
	s.await(active, "0")
	s.sql(`ALTER TABLE t ADD COLUMN n INT`)
	kill := `KILL JOB '` + s.cell(`COMPACT TABLE t`) + `'`
	s.sql(`ALTER TABLE t RENAME TO former; ALTER TABLE other RENAME TO t`)
	s.want(sqlAs(s, "eve", "", `SELECT count(*) FROM system.jobs`), "[[0]]")
	s.want(sqlAs(s, "eve", "", kill), "unknown_job")
	s.want(sqlAs(s, "bob", "", kill+`; SELECT state FROM system.jobs ORDER BY kind`), `[["cancelled"],["completed"],["completed"]]`)

	s.sql(`INSERT INTO t VALUES (1); ALTER TABLE t OWNER TO bob`)
	s.sql(`PURGE FROM t WHERE id = 1`)
	for user, want := range map[string]string{"bob": "[[1]]", "eve": "[[0]]"} {
		s.want(sqlAs(s, user, "", `SELECT count(*) FROM system.jobs WHERE kind = 'purge'`), want)
	}
}

func TestJobPrivilegesDuringAPurge(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	config := testConfig(t.TempDir())
	config.Compaction.Bandwidth = 1 << 10
	s := start(t, config)
	s.sql(`CREATE USER ann PASSWORD 'x'; CREATE USER bob PASSWORD 'x'; CREATE USER eve PASSWORD 'x' IN ROLE monitor;
		CREATE SCHEMA app; ALTER SCHEMA app OWNER TO ann; CREATE TABLE app.t (id INT PRIMARY KEY, v TEXT); GRANT FLUSH ON app.t TO bob;
		INSERT INTO app.t SELECT range, md5(range::TEXT) FROM range(10000)`)
	kill := func(id string) string { return `KILL JOB '` + id + `'` }
	compaction := func() string {
		const running = ` FROM system.jobs WHERE kind = 'compact' AND state = 'running'`
		s.await(`SELECT count(*)`+running, "1")
		return s.cell(`SELECT id` + running)
	}
	purge := s.cell(`PURGE FROM app.t WHERE id = 1`)
	s.want(sqlAs(s, "bob", "", kill(compaction())), "a purge is waiting for it")
	s.want(sqlAs(s, "bob", "", kill(purge)), "unknown_job")
	s.want(sqlAs(s, "eve", "", kill(purge)), "forbidden")
	s.sql(kill(compaction()))
	repeated := compaction()
	s.wantAnswer(`SELECT error FROM system.jobs WHERE kind = 'purge'`, "[[null]]")
	s.want(sqlAs(s, "ann", "", kill(purge)+`; SELECT 7`), "[[7]]")
	s.await(`SELECT state FROM system.jobs WHERE id = '`+repeated+`'`, "cancelled")

	const purges = `SELECT count(*) FROM system.jobs WHERE kind = 'purge'`
	s.sql(`DROP TABLE app.t`)
	s.want(sqlAs(s, "ann", "", purges), "[[1]]")
	s.sql(`DROP SCHEMA app; CREATE SCHEMA app; GRANT CREATE ON SCHEMA app TO bob; ALTER SCHEMA app OWNER TO bob`)
	s.want(sqlAs(s, "bob", "", purges), "[[0]]")
}

func TestPurgeHidesViewsOfOthers(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE USER ann PASSWORD 'x'; CREATE TABLE t (id INT PRIMARY KEY, k INT); INSERT INTO t VALUES (1, 1); ALTER TABLE t OWNER TO ann;
		CREATE SCHEMA secret; CREATE QUEUE secret.q AS SELECT * FROM t; CREATE MATERIALIZED VIEW secret.v AS SELECT k, count(*) AS n FROM t GROUP BY k`)
	hides := func(sql, part string) {
		t.Helper()
		if got := sqlAs(s, "ann", "", sql); strings.Contains(got, "secret") || !strings.Contains(got, part) {
			t.Errorf("%s: %s", sql, got)
		}
	}
	const purge, obstacle = `PURGE FROM t WHERE id = 1`, `SELECT * FROM system.jobs`
	hides("EXPLAIN "+purge, `["loses all history","a view or queue that you cannot see"]`)
	hides("EXPLAIN "+purge, "cannot see lacks the table's key")
	hides(purge, "job_id")
	s.await(`SELECT count(*) FROM system.jobs WHERE error LIKE 'queue secret.q may have copies%'`, "1")
	hides(obstacle, "that you cannot see")
	hides(`SELECT count(*) FROM system.jobs WHERE error LIKE '%secret%'`, "[[0]]")
	s.sql(`GRANT SELECT ON secret.q TO ann`)
	s.want(sqlAs(s, "ann", "", obstacle), "queue secret.q")
}
