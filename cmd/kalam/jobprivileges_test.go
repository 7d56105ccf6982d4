package main

import "testing"

func TestJobPrivilegesFollowARenamedTable(t *testing.T) {
	t.Parallel()
	config := testConfig(t.TempDir())
	config.Compaction.Bandwidth = 1 << 10
	s := start(t, config)
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, v TEXT); CREATE TABLE other (id INT PRIMARY KEY);
		CREATE USER bob PASSWORD 'x'; CREATE USER eve PASSWORD 'x'; GRANT FLUSH ON t TO bob; GRANT FLUSH ON other TO eve;
		INSERT INTO t SELECT range, md5(range::TEXT) FROM range(10000)`)
	s.flush("t", 1)
	s.sql(`ALTER TABLE t ADD COLUMN n INT`)
	kill := `KILL JOB '` + s.cell(`COMPACT TABLE t`) + `'`
	s.sql(`ALTER TABLE t RENAME TO former; ALTER TABLE other RENAME TO t`)
	s.want(sqlAs(s, "eve", "", `SELECT count(*) FROM system.jobs`), "[[0]]")
	s.want(sqlAs(s, "eve", "", kill), "unknown_job")
	s.want(sqlAs(s, "bob", "", kill+`; SELECT state FROM system.jobs ORDER BY kind`), `[["cancelled"],["completed"]]`)

	s.sql(`INSERT INTO t VALUES (1); ALTER TABLE t OWNER TO bob`)
	s.sql(`PURGE FROM t WHERE id = 1`)
	for user, want := range map[string]string{"bob": "[[1]]", "eve": "[[0]]"} {
		s.want(sqlAs(s, user, "", `SELECT count(*) FROM system.jobs WHERE kind = 'purge'`), want)
	}
}
