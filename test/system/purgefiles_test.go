package system

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/s3test"
)

// The spools of a dropped topic and DuckDB's temporary files are erased although no row matches.
func TestPurgeErasesLeftovers(t *testing.T) {
	r := newPurgeRig(t, 1, []int{1})
	r.run("CREATE TABLE t (id INTEGER PRIMARY KEY); INSERT INTO t VALUES (1); CREATE TOPIC records WITH (partitions = 1)")
	client, err := kgo.NewClient(kgo.SeedBrokers(r.kafka[1]), kgo.ProducerBatchCompression(kgo.NoCompression()))
	must(t, err)
	defer client.Close()
	for range 8 {
		must(t, client.ProduceSync(r.ctx, &kgo.Record{Topic: "records", Value: []byte(strings.Repeat(r.mark, 30_000))}).FirstErr())
	}
	r.expect("SELECT sum(id)::INTEGER FROM t", "[[1]]")
	spill, _ := filepath.Glob(filepath.Join(r.data(1), "tmp", "duckdb", "db-*"))
	must(t, os.WriteFile(filepath.Join(spill[0], "planted.tmp"), []byte(r.mark), 0o600))
	r.found("/spools/", "/tmp/duckdb/")
	r.run("DROP TOPIC records")
	r.complete("PURGE FROM t WHERE false")
	r.erased()
	r.expect("SELECT sum(id)::INTEGER FROM t", "[[1]]")
	r.verify()
}

// A purge affects neither other users' rows nor, when it is retried, newer rows.
func TestPurgeSparesOtherRows(t *testing.T) {
	r := newPurgeRig(t, 1, []int{1})
	r.run(`CREATE USER ada; CREATE USER bob;
		CREATE TABLE notes (id INTEGER PRIMARY KEY) WITH (type = 'user');
		ALTER TABLE notes OWNER TO ada; GRANT SELECT, INSERT, DELETE, FLUSH ON notes TO bob;
		EXECUTE AS USER 'ada' (INSERT INTO notes VALUES (1)); EXECUTE AS USER 'bob' (INSERT INTO notes VALUES (2))`)
	r.refused("EXECUTE AS USER 'bob' (PURGE FROM notes WHERE true)", "forbidden")
	purge := func() string {
		request := wire.SQLRequest{SQL: "EXECUTE AS USER 'ada' (PURGE FROM notes WHERE true)"}
		job := strings.Trim(fmt.Sprintf("%s", r.request(1, request, http.Header{"Idempotency-Key": {"purge"}})[0].Rows), `[]"`)
		r.await(job, `"completed"`)
		return job
	}
	first := purge()
	r.run("EXECUTE AS USER 'ada' (INSERT INTO notes VALUES (3))")
	if again := purge(); again != first {
		t.Errorf("the retry returns job %s, not %s", again, first)
	}
	r.expect("SELECT id FROM notes ORDER BY id", "[[2] [3]]")
}

func TestPurgeErasesStorageAndSnapshots(t *testing.T) {
	r := newPurgeRig(t, 1, []int{1}, "AWS_EC2_METADATA_DISABLED=true")
	bucket := s3test.Start(t)
	inBucket := func() []string {
		dir := t.TempDir()
		for _, key := range bucket.Keys(t, "purge") {
			must(t, bucket.Client.FGetObject(r.ctx, s3test.Bucket, key, filepath.Join(dir, key), minio.GetObjectOptions{}))
		}
		return filesWith(t, dir, r.mark)
	}
	r.run(s3test.CreateStorage("remote", bucket.Endpoint, "purge") + ";" + peopleTables + ";" + peopleRows + `;
		ALTER TABLE people SET (storage = 'remote');
		CREATE TABLE copied (id TEXT PRIMARY KEY) WITH (storage = 'remote'); INSERT INTO copied VALUES ('MARK')`)
	r.complete("FLUSH TABLE people", "FLUSH TABLE emails", "FLUSH TABLE copied")
	r.expect("SELECT sum(n)::INTEGER FROM people", "[[4]]")
	for _, table := range []string{"people", "emails", "copied"} {
		must(t, r.servers[1].Call(r.ctx, http.MethodGet, "/iceberg/v1/namespaces/default/tables/"+table, "", nil, nil, new(any)))
	}
	r.expect("SELECT count(*) FROM system.lake_snapshots", "[[3]]")
	if r.found("cache", `emails.*\.parquet`); len(inBucket()) < 2 {
		t.Errorf("the marker is only in the objects %v", inBucket())
	}
	r.run("DROP TABLE copied")
	r.complete(purgePeople)
	if r.erased(); len(inBucket()) > 0 {
		t.Errorf("purged data is in the objects %v", inBucket())
	}
	r.expect("SELECT id FROM people", `[["kept"]]`)
	r.expect("SELECT count(*) FROM system.lake_snapshots", "[[0]]")
	r.verify()
}

func TestPurgeAfterConversions(t *testing.T) {
	r := newPurgeRig(t, 1, []int{1})
	r.run("CREATE TABLE t (id INTEGER PRIMARY KEY, email TEXT); INSERT INTO t VALUES (1, 'a'), (2, 'MARK')")
	r.complete("FLUSH TABLE t")
	r.run("DELETE FROM t WHERE id = 2; ALTER TABLE t ALTER email TYPE TEXT[] USING ARRAY[email]")
	r.found(`\.parquet`, `/segments/`)
	r.complete("PURGE FROM t WHERE email[1] = 'MARK'")
	r.erased()

	for _, change := range []string{"ALTER email TYPE text USING email[1]", "DROP CONSTRAINT t_pkey"} {
		r.run("INSERT INTO t VALUES (3, '[MARK]')")
		r.complete("FLUSH TABLE t")
		r.run("UPDATE t SET email = '[OTHER]' WHERE id = 3")
		r.found(`\.parquet`)
		must(t, ask(r.ctx, r.servers[1], "/v1/sql", `{"dialect": "postgres", "sql": "ALTER TABLE t `+change+`"}`, nil, nil))
		r.complete("PURGE FROM t WHERE email LIKE '%OTHER%'")
		r.erased()
		r.expect("SELECT id, email FROM t", `[[1 "a"]]`)
	}
}

func TestPurgeErasesDroppedColumnsAndPastVersions(t *testing.T) {
	r := newPurgeRig(t, 2, []int{1, 2, 3})
	r.run(`CREATE TABLE t (id INTEGER PRIMARY KEY, card TEXT NOT NULL, name TEXT UNIQUE);
		CREATE TABLE clicks (page TEXT, card TEXT) WITH (type = 'stream');
		CREATE MATERIALIZED VIEW names AS SELECT name, count(*) AS n FROM t GROUP BY name;
		CREATE MATERIALIZED VIEW former AS SELECT id, card AS label FROM t;
		INSERT INTO t VALUES (1, 'MARK', 'a'), (2, 'MARK', 'OTHER'); INSERT INTO clicks VALUES ('a', 'MARK')`)
	r.complete("FLUSH TABLE t", "FLUSH TABLE clicks")
	r.run(`INSERT INTO t VALUES (3, 'MARK', 'c'); CREATE OR REPLACE MATERIALIZED VIEW former AS SELECT id, name AS label FROM t;
		ALTER TABLE t DROP COLUMN card; ALTER TABLE clicks DROP COLUMN card; ALTER TABLE t ADD COLUMN n INTEGER DEFAULT 7;
		UPDATE t SET name = 'b' WHERE id = 2`)
	const rows = "SELECT *, _offset, _timestamp FROM t ORDER BY id"
	before := r.rows(1, rows)
	r.found(`\.parquet`, `/segments/`)
	r.complete("PURGE FROM t WHERE false", "PURGE FROM clicks WHERE false")
	if names := filesWith(t, r.dir, r.mark); len(names) > 0 {
		t.Errorf("the dropped column is in %v", names)
	}
	r.expect("SELECT count(*) FROM CHANGES(names)", "[[5]]")
	r.complete("PURGE HISTORY FROM t WHERE name = 'OTHER'")
	r.expect(rows, before)
	r.expect("SELECT * FROM t WHERE id = 1", `[[1 "a" 7]]`)
	r.expect("SELECT count(*) FROM CHANGES(t)", "[[3]]")
	r.verify()
}
