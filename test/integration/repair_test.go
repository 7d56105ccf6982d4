package integration

import (
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func newMemoryRig(t *testing.T) *remoteRig {
	server := s3test.InMemory(t, clock.System{})
	r := &remoteRig{Server: server, proxy: server.NewProxy(), folder: "tables"}
	t.Cleanup(r.proxy.Close)
	return r
}

func (r *remoteRig) loseObjects(t *testing.T) {
	for _, key := range r.Keys(t, r.folder) {
		must(t, r.Client.RemoveObject(t.Context(), s3test.Bucket, key, minio.RemoveObjectOptions{}))
	}
}

const filePaths = `SELECT list(path ORDER BY path) FROM system.data_files`

func TestLostObjectIsRepaired(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r, c := newMemoryRig(t), testConfig(t.TempDir())
	s := start(t, c)
	r.fill(s)
	paths := s.answer(filePaths)
	must(t, r.Put(t.Context(), r.Keys(t, r.folder)[0], "damaged"))
	s.stop()
	s.exits(1, "verify", "--data", c.Server.Data, "--config", noLookup(t)) // must keep the cache
	s = start(t, c)
	s.want(s.exits(1, "verify", "--url", s.url), "default.r has now been repaired")
	s.exits(0, "verify", "--url", s.url)
	s.wantAnswer(filePaths, paths)

	must(t, os.RemoveAll(c.Server.Data+"/cache"))
	r.loseObjects(t)
	s.until("a query has caused a repair", func() bool { return s.answer(remoteSum) == `[["99 109"]]` })

	s.exits(0, "verify", "--url", s.url)
	must(t, os.RemoveAll(c.Server.Data+"/cache"))
	r.loseObjects(t)
	s.exits(0, "backup", t.TempDir(), "--url", s.url)
	s.stop()

	r.loseObjects(t)
	s = start(t, c)
	r.awaitObjects(s, 2) // without any reader
	s.stop()
	s.exits(0, "verify", "--data", c.Server.Data, "--config", noLookup(t))
}

func TestLostLocalFileIsRepaired(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	s := start(t, c)
	s.sql(`CREATE TABLE r (id INT PRIMARY KEY, n INT); INSERT INTO r SELECT range, 1 FROM range(100)`)
	s.flush("r", 1)
	s.sql(`ALTER TABLE r ADD COLUMN added INT DEFAULT 5`)
	s.wantAnswer(remoteSum, `[["100 100"]]`)
	must(t, os.Remove(parquetFiles(c.Server.Data)[0]))
	s.want(s.statement(remoteSum), "REPAIR TABLE")
	s.until("the file is rebuilt", func() bool { return s.answer(remoteSum) == `[["100 100"]]` })

	s.sql(`CREATE TOPIC clicks; INSERT INTO kafka.clicks (value) VALUES ('a'), ('b'); FLUSH TABLE kafka.clicks`)
	s.await(`SELECT count(*) FROM system.data_files`, "2")
	for _, path := range parquetFiles(c.Server.Data) {
		must(t, os.Truncate(path, 100))
	}
	s.exits(0, "backup", t.TempDir(), "--url", s.url)
	s.wantAnswer(`SELECT count(DISTINCT value)::INT FROM kafka.clicks`, `[[2]]`)
	s.stop()
	s.exits(0, "verify", "--data", c.Server.Data)
}

func TestIcebergServesNoDamagedFile(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	s := start(t, c)
	s.sql(`CREATE TABLE r (id INT PRIMARY KEY, e TEXT); INSERT INTO r SELECT range, md5(range::TEXT) FROM range(1000)`)
	s.flush("r", 1)
	path := parquetFiles(c.Server.Data)[0]
	flipMiddleBit(t, path)
	load := func() string { return s.body(http.MethodGet, "/iceberg/v1/namespaces/default/tables/r", "") }
	s.want(load(), "missing or damaged")
	s.until("the file is rebuilt", func() bool { return strings.Contains(load(), `"total-records":"1000"`) })
}

func TestRepairAcceptsDataLoss(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := testConfig(t.TempDir())
	s := start(t, c)
	s.sql(`CREATE TABLE r (id INT PRIMARY KEY, n INT) WITH (retention = '1s'); INSERT INTO r SELECT range, 1 FROM range(100);
		CREATE TABLE e (n INT) WITH (type = 'stream', retention = '1s', partitions = 1); INSERT INTO e VALUES (1), (2)`)
	before := s.cell(`SELECT now()`)
	s.sql(`UPDATE r SET n = 2 WHERE id < 10; DELETE FROM r WHERE id = 99`)
	s.until("the log is empty", func() bool {
		s.sql(`COMPACT TABLE r; COMPACT TABLE e`)
		s.await(`SELECT count(*) FROM system.jobs WHERE finished IS NULL`, "0")
		return s.cell(`SELECT sum(first) FROM system.log_starts AS l (table_id, part, first) WHERE table_id >= 1000`) == "113"
	})
	after := s.cell(`SELECT now()`)
	must(t, os.RemoveAll(filepath.Join(c.Server.Data, "data")))
	s.sql(`DELETE FROM r WHERE id = 98; INSERT INTO e VALUES (4)`)
	s.want(s.exits(1, "backup", t.TempDir(), "--url", s.url), "ACCEPT DATA LOSS")
	s.want(s.statement(`REPAIR TABLE r`), "to give up the history before")
	s.want(s.statement(`REPAIR TABLE r ACCEPT DATA LOSS`), "(12 past changes, no current rows)")
	s.want(s.statement(`REPAIR TABLE e ACCEPT DATA LOSS`), "lost 2 of the rows")
	s.wantAnswer(remoteSum, `[["98 108"]]`)
	s.wantAnswer(remoteSum+` AS OF TIMESTAMP $1`, "trimmed", before)
	s.wantAnswer(remoteSum+` AS OF TIMESTAMP $1`, `[["99 109"]]`, after)
	s.wantAnswer(`SELECT count(*)::INT FROM e`, `[[1]]`)
	s.wantAnswer(`SELECT count(*)::INT FROM system.audit_log WHERE action = 'REPAIR TABLE'`, `[[2]]`)
	s.exits(0, "backup", t.TempDir(), "--url", s.url)
	s.stop()
	s.exits(0, "verify", "--data", c.Server.Data)
}

func TestRepairInACluster(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r, nodes := newMemoryRig(t), newClockedCluster(t)
	for _, n := range nodes {
		n.settings["s3.metadata_lookup"] = "false"
	}
	openAll(t, nodes, 0, 0, 0)
	r.fill(&nodes[0].served)
	leader, _ := strconv.Atoi(nodes[0].cell(`SELECT max(node) FROM system.jobs`))
	follower := nodes[leader%3]
	follower.await(remoteFiles, "2")
	follower.wantAnswer(remoteSum, `[["99 109"]]`)
	paths := follower.answer(filePaths)
	must(t, os.RemoveAll(nodes[leader-1].settings["server.data"]+"/cache"))
	r.loseObjects(t)
	follower.sql(`REPAIR TABLE r`)
	follower.wantAnswer(filePaths, paths) // from the follower's cache
	follower.exits(0, "verify", "--url", follower.url)

	for _, n := range nodes {
		must(t, os.RemoveAll(n.settings["server.data"]+"/cache"))
	}
	r.loseObjects(t)
	follower.exits(0, "backup", t.TempDir(), "--url", follower.url)
	follower.wantAnswer(remoteSum, `[["99 109"]]`)
}

func flipMiddleBit(t *testing.T, path string) {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	content[len(content)/2] ^= 1
	must(t, os.WriteFile(path, content, 0o600))
}

func TestFollowerRepairsItsOwnCopy(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	nodes := newClockedCluster(t)
	openAll(t, nodes, 0, 0, 0)
	nodes[0].sql(`CREATE TABLE r (id INT PRIMARY KEY); INSERT INTO r SELECT range FROM range(100)`)
	nodes[0].flush("r", 1)
	leader, _ := strconv.Atoi(nodes[0].cell(`SELECT max(node) FROM system.jobs`))
	follower := nodes[leader%3]
	follower.await(`SELECT count(*) FROM system.data_files`, "1")
	follower.until("the file has arrived", func() bool { return len(parquetFiles(follower.settings["server.data"])) > 0 })
	flipMiddleBit(t, parquetFiles(follower.settings["server.data"])[0])
	const preview = `EXPLAIN PURGE FROM r WHERE id = 1`
	follower.want(follower.statement(preview), "REPAIR TABLE")
	follower.until("the copy is replaced", func() bool { return strings.Contains(follower.statement(preview), "current rows deleted") })
}
