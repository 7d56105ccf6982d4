package integration

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestUndropTable(t *testing.T) {
	t.Parallel()
	for groups, backend := range map[int]string{1: "pebble", 3: "bbolt"} {
		c := testConfig(t.TempDir())
		c.Cluster.Groups, c.Cluster.SpreadTables, c.Storage.Backend = groups, true, backend
		s := start(t, c)
		s.sql(`CREATE USER ann PASSWORD 'x'; CREATE SCHEMA app; GRANT CREATE ON SCHEMA app TO ann; CREATE TYPE app.mood AS ENUM ('ok');
			CREATE TABLE app.p (id SERIAL PRIMARY KEY, name TEXT UNIQUE, m app.mood);
			CREATE TABLE app.c (id INT PRIMARY KEY CHECK (id > 0), p INT REFERENCES app.p); CREATE INDEX by_p ON app.c (p);
			CREATE TABLE app.e (n INT) WITH (type = 'stream'); INSERT INTO app.e VALUES (5);
			CREATE POLICY own ON app.c TO ann USING (p IN (SELECT id FROM app.p WHERE name = current_user)); GRANT SELECT ON app.c TO ann;
			INSERT INTO app.p (name) VALUES ('ann'), ('bo'); INSERT INTO app.c VALUES (1, 1), (2, 2); FLUSH TABLE app.p`)
		s.await(`SELECT count(*) FROM system.jobs WHERE state = 'completed'`, "1")
		s.sql(`UPDATE app.p SET m = 'ok'`)
		state := func() (all string) {
			for sql := range strings.SplitSeq(`SHOW CREATE TABLE app.p; SHOW CREATE TABLE app.c; SHOW GRANTS; SHOW POLICIES FROM app.c;
				SELECT * FROM app.e; SELECT * FROM CHANGES(app.p) ORDER BY ALL; SELECT id FROM app.c WHERE p = 2`, ";") {
				all += s.sql(sql, "--format", "csv")
			}
			return all
		}
		before := state()
		for _, sql := range []string{
			`DROP TABLE app.c, app.p; UNDROP TABLE app.p, app.c`,
			`BEGIN; DROP TABLE app.c; DROP TABLE app.p; COMMIT; UNDROP TABLE app.p; UNDROP TABLE app.c`,
		} {
			s.sql(sql)
			s.want(state(), before)
		}
		s.sql(`DROP SCHEMA app CASCADE`)
		s.wantAnswer(`SELECT count(*)::INT FROM system.tables`, `[[0]]`)
		backup := filepath.Join(t.TempDir(), "backup")
		s.stop()
		s = start(t, c)
		s.exits(0, "backup", backup, "--url", s.url)
		s.stop()
		c.Server.Data, c.Storage.Backend = t.TempDir(), "pebble"
		s.exits(0, "restore", backup, "--data", c.Server.Data)
		s.want(s.exits(0, "verify", "--data", c.Server.Data), "app.p: 2 rows (dropped)")
		s = start(t, c)
		s.sql(`UNDROP SCHEMA app`)
		s.want(state(), before)
		s.want(sqlAs(s, "ann", "", `SELECT id FROM app.c`), `"rows":[[1]]`)
		s.wantAnswer(`INSERT INTO app.p (name) VALUES ('cy') RETURNING id > 2`, `[[true]]`)
		s.wantRefusal(`INSERT INTO app.p (name) VALUES ('ann')`, "p_name_key")
		s.wantRefusal(`DELETE FROM app.p`, "c_p_fkey")
		s.wantAnswer(`DROP TABLE app.e; CLEAR DROPPED TABLES; SHOW DROPPED`, `[]`)
		s.stop()
		s.exits(0, "verify", "--data", c.Server.Data)
	}
}

// TestUndropAfterChanges changes what a dropped table refers to. Each step is a statement, or a statement
// and a part of its reply.
func TestUndropAfterChanges(t *testing.T) {
	t.Parallel()
	for _, spillRows := range []int{0, 1} {
		t.Run(fmt.Sprint("spill_rows=", spillRows), func(t *testing.T) { testUndropAfterChanges(t, spillRows) })
	}
}

func testUndropAfterChanges(t *testing.T, spillRows int) {
	c := testConfig(t.TempDir())
	c.Limits.SpillRows = spillRows
	s := start(t, c)
	script, err := os.ReadFile("testdata/undrop.txt")
	must(t, err)
	for line := range strings.Lines(string(script)) {
		sql, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		if sql == "" || sql[0] == '#' {
			continue
		}
		if user, rest, ok := strings.Cut(sql, ": "); ok {
			sql = executeAs(user, rest)
		}
		if reply := s.statement(sql); !strings.Contains(reply, want) || want == "" && strings.Contains(reply, `"error"`) {
			t.Errorf("%s%s", line, reply)
		}
	}
	s.sql(`CREATE TABLE purged (n INT); CREATE TABLE copied AS SELECT 1 AS n; DROP TABLE copied;
		ALTER TABLE purged ADD secret INT; INSERT INTO purged VALUES (1, 1), (2, 2); ALTER TABLE purged DROP secret`)
	s.want(s.purge(`PURGE FROM purged WHERE n = 1`), "erases these dropped tables: default.copied")
	s.wantAnswer(`UNDROP TABLE copied`, "unknown_table")
	s.wantAnswer(`UNDROP COLUMN secret FROM purged`, "trimmed")
	s.wantAnswer(`UNDROP ROWS FROM purged SINCE '2001-01-01'; SELECT * FROM purged`, `[[2]]`)
	s.stop()
	s.exits(0, "verify", "--data", c.Server.Data)
}

// TestUndropColumnAndRows applies the same random writes to a table and to a copy without the mistakes.
func TestUndropColumnAndRows(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for _, spillRows := range []int{0, 500} {
		c := testConfig(t.TempDir())
		c.Limits.SpillRows = spillRows
		s, random := start(t, c), rand.New(rand.NewPCG(1, uint64(spillRows)))
		both := func(sql string) {
			s.sql(strings.ReplaceAll(sql, "{t}", "t") + ";" + strings.ReplaceAll(sql, "{t}", "model"))
		}
		compare := func(column string) {
			t.Helper()
			const sum = `SELECT count(*), md5(string_agg(concat(id, ':', n, ':', %s), ' ' ORDER BY id)) FROM %s`
			s.wantAnswer(fmt.Sprintf(sum, column, "t"), s.answer(fmt.Sprintf(sum, "v", "model")))
		}
		both(`CREATE TABLE {t} (id INT PRIMARY KEY, v DOUBLE, n INT) WITH (partitions = 1); INSERT INTO {t} SELECT range, range / 4, 0 FROM range(3000)`)
		s.sql(`ALTER TABLE t DROP v`)
		for range 6 {
			both(fmt.Sprintf(`UPDATE {t} SET n = n + 1 WHERE id %% %d = 0; DELETE FROM {t} WHERE id %% 40 = %d;
				INSERT INTO {t} (id, n) SELECT range, 7 FROM range(%d, 3100, 7) ON CONFLICT DO NOTHING`, 2+random.IntN(3), random.IntN(40), random.IntN(7)))
		}
		s.flush("t", 1)
		s.sql(`UNDROP COLUMN v FROM t`)
		compare("v")
		s.sql(`ALTER TABLE t ALTER v TYPE INT USING round(v); COMPACT TABLE t`)
		s.await(`SELECT count(*) FROM system.jobs WHERE kind = 'compact' AND state = 'completed'`, "1")
		s.sql(`UNDROP COLUMN v FROM t AS former`)
		compare("former")
		for _, fromFiles := range []bool{false, true} {
			since := s.cell(`SELECT now()`)
			s.sql(`TRUNCATE t`)
			if fromFiles {
				s.purge(`PURGE FROM t WHERE false`) // it cuts the log, because columns were dropped
			}
			s.sql(`UNDROP ROWS FROM t SINCE '` + since + `'`)
			compare("former")
		}
		s.sql(`UPDATE model SET n = -id; BEGIN; UPDATE t SET n = -id; ALTER TABLE t ADD UNIQUE (n); DROP TABLE t; COMMIT; UNDROP TABLE t`)
		compare("former")
		s.stop()
		s.exits(0, "verify", "--data", c.Server.Data)
	}
}

func TestUndropPeriodInACluster(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	nodes := newClockedCluster(t)
	openAll(t, nodes, 0, 0, 0)
	s := &nodes[0].served
	s.sql(`CREATE TABLE a AS SELECT 1 AS n; CREATE TABLE b AS SELECT 2 AS n; DROP TABLE a, b;
		CREATE TABLE t (id INT PRIMARY KEY, v INT) WITH (retention = '1 second', partitions = 1); INSERT INTO t VALUES (1, 3)`)
	s.sql(`ALTER TABLE t DROP v, ADD n INT; UPDATE t SET n = 1`)
	s.trimLog("t", "1") // only the insert
	nodes[1].sql(`UNDROP TABLE a, b; UNDROP COLUMN v FROM t INTO n`)
	nodes[2].await(`SELECT n FROM t`, "3")
	nodes[2].wantAnswer(`INSERT INTO a VALUES (0); INSERT INTO b VALUES (0); SELECT max(a.n), max(b.n) FROM a, b`, `[[1,2]]`)
	s.sql(`DROP TABLE a, b`)
	s.exits(0, "verify", "--url", s.url)
	s.awaitMetric("kalam_materializer_dropped_tables 2")
	for _, n := range nodes {
		n.offset.Store(int64(25 * time.Hour))
	}
	s.awaitMetric("kalam_materializer_dropped_tables 0")
}

func TestUndropOnAllInterfaces(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Server.Postgres = "127.0.0.1:0"
	s := start(t, c)
	const query, path = `SELECT * FROM t`, "/v1/tables/default/t/rows"
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, v TEXT) WITH (partitions = 1); INSERT INTO t VALUES (1, 'one')`)
	_, position := s.poll(query, "")
	s.runOverPostgres("CREATE TEMP TABLE brief (n INT)\nDROP TABLE brief, t\nSHOW DROPPED")
	s.awaitMetric("kalam_materializer_dropped_tables 1")
	s.want(s.body(http.MethodPost, path, `{"id": 2}`), "unknown_table")
	s.script("Fetch v12 Topic=t FetchOffset=0 -> Error=UNKNOWN_TOPIC_OR_PARTITION")
	s.runOverPostgres("UNDROP TABLE public.t")
	s.body(http.MethodPost, path, `{"id": 2, "v": "two"}`)
	s.script("Fetch v12 Topic=t FetchOffset=1 -> Offsets=[1]")
	events, _ := s.poll(query, position)
	s.want(events, "two")
	s.want(s.runOverPostgres("ALTER TABLE t DROP v\nTRUNCATE t\nUNDROP ROWS FROM t SINCE now() - INTERVAL '1 hour'"), "UNDROP ROWS 2")
	s.flush("t", 1)
	s.wantAnswer(`SELECT * FROM t ORDER BY id`, `[[1],[2]]`)
	s.runOverPostgres("UNDROP COLUMN v FROM t")
	s.want(s.body(http.MethodGet, path+"/1", ""), "one")
}

func TestPositionOfAnImplicitTransaction(t *testing.T) {
	t.Parallel()
	for _, spillRows := range []int{0, 1} {
		c := testConfig(t.TempDir())
		c.Limits.SpillRows = spillRows
		s := start(t, c)
		s.sql(`CREATE TABLE t (id INT PRIMARY KEY, a TEXT, b INT); INSERT INTO t VALUES (1, 'x', 1), (2, 'y', 2); DELETE FROM t`)
		for _, step := range [][3]string{
			{`UNDROP ROWS FROM t SINCE '2001-01-01'`, `id`, `[[1],[2]]`},
			{`ALTER TABLE t DROP a; UNDROP COLUMN a FROM t`, `a`, `[["x"],["y"]]`},
			{`ALTER TABLE t ALTER b TYPE TEXT USING b * 10`, `b`, `[["10"],["20"]]`},
		} {
			reply := s.statement(step[0])
			found := positionOfReply.FindAllStringSubmatch(reply, -1)
			if found == nil {
				t.Fatalf("%s: %s", step[0], reply)
			}
			s.wantAnswer(fmt.Sprintf(`SELECT %s FROM t AS OF POSITION '%s' ORDER BY id`, step[1], found[len(found)-1][1]), step[2])
		}
		s.stop()
	}
}

func TestUndropRowsInATimeZone(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Server.Postgres = "127.0.0.1:0"
	s := start(t, c)
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1), (2)`)
	s.sql(`DELETE FROM t WHERE id = 1`)
	now := s.cell(`SELECT now()`)
	for zone, hours := range map[string]int{"America/Phoenix": -7, "Asia/Tokyo": 9} {
		local := s.cell(fmt.Sprintf(`SELECT ('%s'::TIMESTAMPTZ::TIMESTAMP + INTERVAL '%d hours')::TEXT`, now, hours))
		for _, since := range []string{"'" + now + "'", "'" + local + "'", "TIMESTAMP '" + local + "'", "'" + local + "'::timestamptz"} {
			s.runOverPostgres("SET timezone = '" + zone + "'\nDELETE FROM t\nUNDROP ROWS FROM t SINCE " + since + " UNTIL localtimestamp + INTERVAL '1 hour'")
			s.wantAnswer(`SELECT id FROM t`, `[[2]]`)
		}
	}
}
