package system

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// lockWaits counts the sessions of Kalam that wait for a lock.
const lockWaits = `SELECT FROM pg_stat_activity WHERE application_name LIKE 'kalam%' AND backend_type = 'client backend' AND wait_event_type = 'Lock'
	AND clock_timestamp() - query_start > '1 second'`

// The migration keeps its locks while Kalam looks at the catalog and tries to copy the locked table.
func TestSubscriptionPassesAnOpenMigration(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, partitioned+`; CREATE TABLE u (id serial PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (id * 2) STORED);
		INSERT INTO u (n) VALUES (1); CREATE PUBLICATION p FOR ALL TABLES`)
	r.subscribe("")
	r.awaitComplete()
	migration := r.publisher.Connect(t)
	migration.MustExec(`BEGIN; ALTER TABLE u ALTER n TYPE int USING n * 100`)
	r.sql(`ALTER SUBSCRIPTION s COPY TABLE u`)
	r.source.MustExec(`CREATE TABLE fresh (id int PRIMARY KEY); INSERT INTO fresh VALUES (1); INSERT INTO t VALUES (3, 3)`)
	r.awaitEqual("fresh", "t")
	r.awaitText(`SELECT detail FROM system.connectors`, "waiting for a migration")
	if len(r.source.MustExec(lockWaits).Rows) > 0 {
		t.Error("Kalam waits for a lock")
	}
	migration.MustExec(`ALTER TABLE t ADD c int; COMMIT`)
	r.awaitComplete()
	r.checkEqual("t", "u")
}

// TestCopyContinues holds back a chunk of a large table, while both tables change and Kalam is killed.
func TestCopyContinues(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE u (id int PRIMARY KEY); CREATE TABLE t (id int PRIMARY KEY, n int, big text);
		INSERT INTO t SELECT generate_series(1, 25000), 0; UPDATE t SET big = `+largeText+` WHERE id IN (2, 24000); CREATE PUBLICATION p FOR TABLE u`)
	r.source.MustExec(`ALTER SYSTEM SET wal_writer_delay = 1`) // a chunk counts only when the source has had time to flush
	r.source.MustExec(`SELECT pg_reload_conf()`)
	var starts, chunks atomic.Int32
	held, released := make(chan struct{}), make(chan struct{})
	r.subscribeThrough(func(client, server io.Writer) (io.Writer, io.Writer) {
		return client, writerFunc(func(p []byte) (int, error) {
			isChunk := bytes.Contains(p, []byte("DECLARE chunk")) && bytes.Contains(p, []byte(`"public"."t"`))
			if isChunk && !bytes.Contains(p, []byte(`("id") > (`)) {
				starts.Add(1)
			}
			if isChunk && chunks.Add(1) == 5 {
				close(held)
				<-released
			}
			return server.Write(p)
		})
	})
	defer close(released)
	r.awaitComplete()
	r.source.MustExec(`ALTER PUBLICATION p ADD TABLE t`)
	<-held
	r.source.MustExec(`UPDATE t SET n = 1 WHERE id IN (2, 24000); DELETE FROM t WHERE id IN (3, 24001);
		UPDATE t SET id = -id WHERE id = 24002; INSERT INTO u VALUES (1)`)
	r.awaitEqual("u")
	if result := r.sql(`FROM t`)[0]; len(result.Rows) > 0 || len(result.Warnings) != 1 {
		t.Errorf("the table has %d rows during its copy, and the warnings %v", len(result.Rows), result.Warnings)
	}
	at := commitInSource(r.source, `INSERT INTO t VALUES (0, 0); INSERT INTO u VALUES (2)`)
	wantPart(t, "another table", r.get("/v1/tables/default/u/rows/2?at_least="+at), `"id":2`)
	wantPart(t, "a row at a position", r.get("/v1/tables/default/t/rows/0?at_least="+at), "may lack the writes")
	wantPart(t, "a missing row", r.get("/v1/tables/default/t/rows/0"), "is being copied")
	_, stderr, _ := runBinary(t, "sql", "--url", r.server.URL, "--at-least", at, "-c", `FROM t`)
	wantPart(t, "a query at a position", stderr, "may lack the writes")
	_, err := r.connectAtLeast(at).Exec(`SELECT n FROM t WHERE id = 0`)
	wantPart(t, "a connection at a position", fmt.Sprint(err), "may lack the writes")
	r.server.Kill()
	r.source.MustExec(`UPDATE t SET n = 2 WHERE id IN (4, 24003)`)
	r.start()
	r.awaitComplete()
	r.checkEqual("t", "u")
	if starts.Load() != 1 {
		t.Errorf("the copy has started %d times", starts.Load())
	}
}

func TestTriggerKeepsAMigrationInOneCommit(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE t (id int PRIMARY KEY, a int); INSERT INTO t VALUES (1, 1); CREATE ROLE intruder; CREATE PUBLICATION p FOR ALL TABLES`)
	r.subscribe("")
	r.awaitComplete()
	r.installTrigger()
	r.source.MustExec(`BEGIN; SAVEPOINT s; CREATE TABLE n (id int); ALTER TABLE n ADD PRIMARY KEY (id); RELEASE s; INSERT INTO n VALUES (1);
		ALTER TABLE t DROP a, ADD b int DEFAULT 5; COMMIT`)
	end := *r.source.MustExec(`SELECT pg_current_wal_lsn()`).Rows[0][0]
	r.source.MustExec(`SET ROLE intruder; SELECT pg_logical_emit_message(true, 'kalam 1 ' || coalesce(kalam_subscription.key() + 1, 1),
		json_build_object('dropped', json_build_array(json_build_object('relation', 't'::regclass::oid::int8, 'column', 3)))::text); RESET ROLE`)
	target := r.connectAtLeast(end)
	if got := sortedRows(target, `SELECT * FROM t JOIN n USING (id)`); got != `b="5" id="1" ` {
		t.Errorf("at the position of the migration: %s", got)
	}
	r.awaitComplete()
	r.checkEqual("t", "n")
	if strings.Contains(r.server.Output(), "copied again") {
		t.Error(r.server.Output())
	}
}

func TestIdentitiesOfPartitions(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TABLE t (id int, n int) PARTITION BY RANGE (id); CREATE TABLE t1 PARTITION OF t DEFAULT; ALTER TABLE t1 REPLICA IDENTITY FULL;
		CREATE TABLE u (id int PRIMARY KEY, code int NOT NULL) PARTITION BY RANGE (id); CREATE TABLE u1 PARTITION OF u (UNIQUE (code)) DEFAULT;
		ALTER TABLE u1 REPLICA IDENTITY USING INDEX u1_code_key; INSERT INTO t VALUES (1, 1); INSERT INTO u VALUES (1, 1);
		CREATE PUBLICATION p FOR ALL TABLES WITH (publish_via_partition_root)`)
	if warnings := r.subscribe(""); !strings.Contains(warnings, "which row of public.u") || strings.Contains(warnings, "public.t") {
		t.Error(warnings)
	}
	r.awaitComplete()
	r.source.MustExec(`UPDATE t SET n = 2; UPDATE u SET id = 2`)
	r.awaitComplete()
	r.checkEqual("t", "u")
	if strings.Contains(r.server.Output(), "table=public.t") {
		t.Error(r.server.Output())
	}
}

// Each statement describes a table that another transaction alters before it commits.
func TestOutdatedAnnouncementIsIgnored(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, sizes+`; CREATE TABLE u (id int) PARTITION BY LIST (id); CREATE PUBLICATION p FOR ALL TABLES`)
	r.installTrigger()
	r.subscribe("")
	r.awaitComplete()
	slow := r.publisher.Connect(t)
	for _, c := range []struct{ first, between, last string }{
		{`BEGIN; ALTER TYPE size ADD VALUE 'm'`, `ALTER TABLE t ADD c int; UPDATE t SET c = 6`, `COMMIT`},
		{`BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1`, `ALTER TABLE t ADD d int; UPDATE t SET d = 7`, `ALTER TABLE t ADD e int DEFAULT 8; COMMIT`},
		{
			`BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1`, `CREATE TABLE u1 PARTITION OF u FOR VALUES IN (1); INSERT INTO u VALUES (1)`,
			`ALTER TABLE u OWNER TO postgres; COMMIT`,
		},
	} {
		slow.MustExec(c.first)
		r.source.MustExec(c.between)
		slow.MustExec(c.last)
		r.awaitComplete()
		r.checkEqual("t", "u")
	}
}

// The source has sent only a part of a chunk when a migration starts.
func TestStalledCopyHoldsNoLock(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"", "PRIMARY KEY"} {
		t.Run("key "+key, func(t *testing.T) {
			t.Parallel()
			r := newSubscriptionRig(t, `CREATE TABLE t (id int `+key+`, text text); INSERT INTO t SELECT generate_series(1, 8000), repeat('x', 1000);
				ALTER DATABASE postgres SET temp_file_limit = '256kB'; ALTER DATABASE postgres SET work_mem = '1MB'; CREATE PUBLICATION p FOR ALL TABLES`)
			var once sync.Once
			stalled, released := make(chan struct{}), make(chan struct{})
			r.subscribeThrough(func(client, server io.Writer) (io.Writer, io.Writer) {
				sent := 0
				return writerFunc(func(p []byte) (int, error) {
					if sent += bytes.Count(p, []byte("x")); sent > 700_000 {
						once.Do(func() {
							close(stalled)
							<-released
						})
					}
					return client.Write(p)
				}), server
			})
			<-stalled
			r.source.MustExec(`SET lock_timeout = '30s'`)
			_, err := r.source.Exec(`CREATE INDEX CONCURRENTLY ON t (id)`) // it waits for older snapshots
			if err == nil {
				_, err = r.source.Exec(`ALTER TABLE t ADD n int DEFAULT 1`)
			}
			close(released)
			if err != nil {
				t.Fatal(err)
			}
			r.awaitComplete()
			r.checkEqual("t")
		})
	}
}

// ALTER TYPE does not wait for an open transaction, whose changes then have the earlier text of the type.
func TestWriterOutlastsAChangeOfItsType(t *testing.T) {
	t.Parallel()
	r := newSubscriptionRig(t, `CREATE TYPE pair AS (a int); CREATE TABLE t (id int PRIMARY KEY, p pair); CREATE PUBLICATION p FOR ALL TABLES`)
	r.subscribe("")
	r.awaitComplete()
	writer := r.publisher.Connect(t)
	writer.MustExec(`BEGIN; INSERT INTO t VALUES (1, row(7))`)
	r.source.MustExec(`ALTER TYPE pair ADD ATTRIBUTE b int`)
	r.awaitText(`SELECT detail LIKE '%open transactions%' FROM system.connectors`, "true")
	writer.MustExec(`COMMIT`)
	r.awaitComplete()
	r.checkEqual("t")
}
