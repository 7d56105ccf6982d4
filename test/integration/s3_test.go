package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

const (
	remoteFiles = `SELECT count(*) FROM system.data_files WHERE path LIKE 'data/%/%.%/%'`
	remoteSum   = `SELECT count(*)::TEXT || ' ' || sum(n) FROM r`
	failedJobs  = `SELECT count(*) > 0 FROM system.jobs WHERE error LIKE '%is unavailable%'`
)

// TestS3 runs servers with tables in a real object store.
func TestS3(t *testing.T) {
	suite.Needs(t, "SeaweedFS")
	t.Parallel()
	server := s3test.Start(t)
	for name, test := range map[string]func(*testing.T, *remoteRig){
		"settings": func(t *testing.T, r *remoteRig) {
			all := s3Settings(r) // a short timeout needs a server of its own
			checkSettings(t, []setting{all[0], all[2]})
			checkSettings(t, all[1:])
		},
		"damaged-cache": testDamagedCache, "new-node": testNewNode, "kill": testKillOfStalledJob,
		"outage": testOutage, "move": testMove, "purge": testPurgeOfRemoteTable, "restore": testRestoreOfRemoteTable, "cluster": testSharedCopy,
		"ranges": testRanges, "tiered-topic": testTieredTopic, "tiered-transactions": testTieredTransactions, "tiered-outage": testTieredOutage,
		"tiered-restore": testTieredRestoreAndRepair, "tiered-gap": testTieredGap,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &remoteRig{Server: server, proxy: server.NewProxy(), folder: name}
			t.Cleanup(r.proxy.Close)
			test(t, r)
		})
	}
}

type remoteRig struct {
	*s3test.Server
	proxy  *s3test.Proxy
	folder string
}

// fill creates the table r with two files in the storage lake.
func (r *remoteRig) fill(s *served) {
	s.sql(s3test.CreateStorage("lake", r.proxy.Endpoint, r.folder))
	s.sql(`CREATE TABLE r (id INT PRIMARY KEY, n INT) WITH (storage = 'lake'); INSERT INTO r SELECT range, 1 FROM range(100)`)
	s.flush("r", 1)
	s.sql(`UPDATE r SET n = 2 WHERE id < 10; DELETE FROM r WHERE id = 99`)
	s.flush("r", 2)
	s.wantAnswer(remoteSum, `[["99 109"]]`)
}

func (r *remoteRig) awaitObjects(s *served, n int) {
	s.t.Helper()
	s.until(fmt.Sprint("the bucket has ", n, " objects"), func() bool { return len(r.Keys(s.t, r.folder)) == n })
}

func parquetFiles(dir string) []string {
	paths, _ := filepath.Glob(dir + "/data/*/*/*.parquet")
	return paths
}

// exits runs a command, and returns its output.
func (s *served) exits(code int, args ...string) string {
	s.t.Helper()
	out, errs, got := command(s.t, "", args...)
	if got != code {
		s.t.Fatalf("kalam %s: exit code %d\n%s%s", args, got, out, errs)
	}
	return out + errs
}

func s3Settings(r *remoteRig) []setting {
	return []setting{
		{"s3.cache_bytes", `"16KiB"`, func(s *served) {
			r.fill(s)
			s.wantAnswer(`SELECT (SELECT sum(n) FROM r)::TEXT`, `[["109"]]`)
			s.wantAnswer(remoteSum+` AS OF TIMESTAMP $1`, `[["99 109"]]`, s.cell(`SELECT now()`))
			s.want(s.sql(`BEGIN; INSERT INTO r VALUES (-1, 1000); `+remoteSum+`; ROLLBACK`), "100 1109")
			for _, name := range []string{"a", "b"} { // each takes most of the cache
				s.sql(`CREATE TABLE ` + name + ` (id INT PRIMARY KEY, v UUID) WITH (storage = 'lake'); INSERT INTO ` + name + ` SELECT range, md5(range::TEXT)::UUID FROM range(600)`)
				s.flush(name, 1)
			}
			s.wantAnswer(`SELECT count(*)::INT FROM a, a c WHERE a.v = c.v`, `[[600]]`)
			s.wantAnswer(`SELECT count(*)::INT FROM a JOIN b USING (v)`, `[[600]]`)
			s.wantAnswer(`SELECT count(DISTINCT v)::INT FROM b`, `[[600]]`)
			s.await(`SELECT bytes <= 16384 FROM system.storages WHERE name = 'cache'`, "true")
			r.proxy.Choose(func(q *http.Request) s3test.Fault { // the first file has no n = 2
				if strings.Contains(q.URL.Path, "/1-") {
					return s3test.Unavailable
				}
				return s3test.None
			})
			s.wantAnswer(remoteSum+` WHERE n = 2`, `[["10 20"]]`)
			s.want(s.statement(remoteSum), `storage \"lake\" is unavailable`)
			s.wantAnswer(remoteSum, "overloaded")
		}},
		{"s3.timeout", `"100ms"`, func(s *served) {
			r.proxy.Set(s3test.Stall)
			s.sql(s3test.CreateStorage("lake", r.proxy.Endpoint, r.folder))
			s.want(s.statement(`STORAGE CHECK lake`), "timeout")
			s.want(s.cell(`SELECT error FROM system.storages WHERE name = 'lake'`), "timeout")
		}},
		// Tests never enable the lookup. TestMetadataLookupCanBeDisabled covers the credential chain.
		{"s3.metadata_lookup", "false", func(s *served) {
			s.await(`SELECT value FROM system.settings WHERE name = 's3.metadata_lookup'`, "false")
		}},
	}
}

func testOutage(t *testing.T, r *remoteRig) {
	c := testConfig(t.TempDir())
	c.S3.Timeout *= 100 // nothing may depend on it
	s := start(t, c)
	r.fill(s)
	r.proxy.Set(s3test.LoseReply)
	s.sql(`INSERT INTO r VALUES (100, 1); FLUSH TABLE r`)
	s.await(failedJobs, "true")
	s.awaitMetric(`kalam_storage_up{storage="lake"} 0`)
	s.stop()

	r.proxy.Set(s3test.Stall)
	s = start(t, c)
	s.sql(`FLUSH TABLE r`)
	s.await(`SELECT count(*) FROM system.jobs WHERE state = 'running'`, "1")
	s.sql(`INSERT INTO r VALUES (101, 1); CREATE TABLE near (id INT PRIMARY KEY); INSERT INTO near VALUES (1)`)
	s.flush("near", 1)
	s.wantAnswer(remoteSum, `[["101 111"]]`) // from the cache of the previous process
	s.stop()

	r.proxy.Set(s3test.None)
	s = start(t, c)
	s.flush("r", 3)
	s.awaitMetric(`kalam_storage_up{storage="lake"} 1`)
	s.wantAnswer(remoteSum, `[["101 111"]]`)
	s.exits(0, "verify", "--url", s.url)
	must(t, r.Put(t.Context(), r.Keys(t, r.folder)[0], "damaged"))
	s.want(s.exits(1, "verify", "--url", s.url), "checksum differs")
	s.stop()
	must(t, r.Put(t.Context(), r.Keys(t, r.folder)[0], "damaged"))
	s.want(s.exits(1, "verify", "--data", c.Server.Data, "--config", noLookup(t)), "missing or damaged")
}

// noLookup returns a configuration file that disables the metadata lookup.
func noLookup(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "kalam.toml")
	must(t, os.WriteFile(path, []byte("s3.metadata_lookup = false"), 0o600))
	return path
}

func testMove(t *testing.T, r *remoteRig) {
	c := testConfig(t.TempDir())
	s := start(t, c)
	r.fill(s)
	must(t, os.Truncate(parquetFiles(c.Server.Data + "/cache")[0], 100))
	s.wantAnswer(remoteSum, `[["99 109"]]`)
	s.want(s.sql(`STORAGE CHECK lake`), "delete")
	s.sql(`ALTER STORAGE lake SET (secret_access_key = 'wrong')`)
	s.want(s.statement(`STORAGE CHECK lake`), "signature")
	s.answer(`ALTER STORAGE lake SET (secret_access_key = $1)`, s3test.SecretKey)
	s.sql(`STORAGE CHECK lake; ALTER TABLE r RESET (storage)`)
	added := 0
	s.until("the table has moved", func() bool {
		added++
		s.sql(fmt.Sprintf(`INSERT INTO r VALUES (%d, 0)`, -added))
		s.wantAnswer(remoteSum, fmt.Sprintf(`[["%d 109"]]`, 99+added))
		return s.cell(remoteFiles) == "0"
	})
	s.sql(`DROP STORAGE lake; ` + s3test.CreateStorage("lake", r.proxy.Endpoint, r.folder+"2"))
	s.sql(`ALTER TABLE r SET (storage = 'lake'); COMPACT TABLE r`)
	s.await(`SELECT count(*) = (`+remoteFiles+`) FROM system.data_files`, "true")
	s.wantAnswer(remoteSum, fmt.Sprintf(`[["%d 109"]]`, 99+added))
	s.stop()
	s.exits(0, "verify", "--data", c.Server.Data, "--config", noLookup(t))
}

// KILL JOB does not wait for an upload or a download that has stalled.
func testKillOfStalledJob(t *testing.T, r *remoteRig) {
	c := testConfig(t.TempDir())
	c.S3.Timeout *= 100
	s := start(t, c)
	r.fill(s)
	s.sql(`COMPACT TABLE r`)
	s.await(`SELECT count(*) FROM system.jobs WHERE finished IS NULL`, "0")
	s.sql(`ALTER TABLE r ADD COLUMN added INT`)
	s.stop()
	if err := os.RemoveAll(c.Server.Data + "/cache"); err != nil {
		t.Fatal(err)
	}
	s = start(t, c)
	kill := func(method, statement string) {
		var stalled atomic.Bool
		r.proxy.Choose(func(q *http.Request) s3test.Fault {
			if q.Method != method || !strings.HasSuffix(q.URL.Path, ".parquet") {
				return s3test.None
			}
			stalled.Store(true)
			return s3test.Stall
		})
		id := s.cell(statement)
		s.until("the request has stalled", stalled.Load)
		s.sql(`KILL JOB '` + id + `'`)
		s.wantAnswer(`SELECT state FROM system.jobs WHERE id = '`+id+`'`, `[["cancelled"]]`)
	}
	kill(http.MethodGet, `COMPACT TABLE r`)
	s.sql(`DELETE FROM r WHERE id = 1`)
	kill(http.MethodPut, `FLUSH TABLE r`)
	r.proxy.Set(s3test.None)
	s.await(`SELECT state FROM system.jobs WHERE id = '`+s.cell(`COMPACT TABLE r`)+`'`, "completed")
	s.wantAnswer(remoteSum, `[["98 107"]]`)
}

func testPurgeOfRemoteTable(t *testing.T, r *remoteRig) {
	c := testConfig(t.TempDir())
	s := start(t, c)
	r.fill(s)
	before := r.Keys(t, r.folder)
	r.proxy.Choose(func(q *http.Request) s3test.Fault {
		if q.Method == http.MethodDelete {
			return s3test.Unavailable
		}
		return s3test.None
	})
	s.sql(s3test.CreateStorage("typo", r.Endpoint, "typo") + `; DROP STORAGE typo; ALTER STORAGE typo SET (secret_access_key = 'wrong')`)
	s.sql(`PURGE FROM r WHERE id = 1`)
	s.awaitMetric(`operation="delete",outcome="error"`)
	r.proxy.Set(s3test.None)
	s.await(`SELECT count(error) FROM system.storages WHERE kind = 'dropped'`, "1")
	s.sql(`DROP STORAGE typo FORCE`)
	s.await(`SELECT state FROM system.jobs WHERE kind = 'purge'`, "completed")
	left := strings.Join(append(r.Keys(t, r.folder), parquetFiles(c.Server.Data+"/cache")...), " ")
	for _, key := range before {
		if _, path, _ := strings.Cut(key, "/data/"); strings.Contains(left, path) {
			t.Errorf("%s remains in %s", path, left)
		}
	}
	s.wantAnswer(remoteSum, `[["98 107"]]`)
}

// The restored cluster needs none of the original's objects, and the two share a prefix.
func testRestoreOfRemoteTable(t *testing.T, r *remoteRig) {
	c, backup := testConfig(t.TempDir()), t.TempDir()
	s := start(t, c)
	r.fill(s)
	must(t, os.RemoveAll(c.Server.Data+"/cache"))
	s.exits(0, "backup", backup, "--url", s.url)
	c.Server.Data = t.TempDir()
	s.exits(0, "restore", backup, "--data", c.Server.Data)
	original := strings.TrimPrefix(s.cell(`SELECT place FROM system.storages WHERE name = 'lake'`), "s3://"+s3test.Bucket+"/")
	r.proxy.Choose(func(q *http.Request) s3test.Fault {
		if strings.Contains(q.URL.Path, original) {
			t.Errorf("the restored cluster sent %s %s", q.Method, q.URL)
		}
		return s3test.None
	})
	restored := start(t, c)
	restored.wantAnswer(remoteSum, `[["99 109"]]`)
	restored.await(`SELECT bytes > 0 FROM system.storages WHERE name = 'lake'`, "true")
	restored.wantAnswer(remoteSum, `[["99 109"]]`)
	r.awaitObjects(s, 3)
	restored.sql(`DROP TABLE r; DROP STORAGE lake`)
	r.awaitObjects(s, 2)
	r.proxy.Set(s3test.None)
	s.exits(0, "verify", "--url", s.url)
}

func testSharedCopy(t *testing.T, r *remoteRig) {
	nodes := newClockedCluster(t)
	for _, n := range nodes {
		n.settings["s3.metadata_lookup"] = "false"
	}
	openAll(t, nodes, 0, 0, 0)
	s := &nodes[0].served
	r.fill(s)
	s.exits(0, "verify", "--url", s.url)
	for _, n := range nodes {
		n.await(remoteFiles, "2")
		n.wantAnswer(remoteSum, `[["99 109"]]`)
		if files := parquetFiles(n.settings["server.data"]); len(files) > 0 {
			t.Errorf("a node has copied %v", files)
		}
	}

	// A backup on a follower keeps the leader from deleting files.
	leader, _ := strconv.Atoi(s.cell(`SELECT max(node) FROM system.jobs`))
	follower := nodes[leader%3]
	var b wire.Backup
	must(t, json.Unmarshal([]byte(follower.body(http.MethodPost, "/v1/backup", "")), &b))
	s.sql(`DROP TABLE r; CLEAR DROPPED TABLE r`)
	s.await(remoteFiles, "0")
	nodes[leader-1].awaitMetric(`operation="delete",outcome="deferred"`)
	must(t, os.RemoveAll(follower.settings["server.data"]+"/cache"))
	i := slices.IndexFunc(b.Parts, func(p wire.BackupPart) bool { return strings.HasSuffix(p.Name, ".parquet") })
	s.want(follower.body(http.MethodGet, "/v1/backup/"+b.ID+"/"+b.Parts[i].Name, ""), "PAR1")
	follower.body(http.MethodDelete, "/v1/backup/"+b.ID, "")
	r.awaitObjects(s, 0)

	// A recovered cluster copies the files of the former one, and does not delete them.
	s.sql(`CREATE TABLE r (id INT PRIMARY KEY, n INT) WITH (storage = 'lake'); INSERT INTO r VALUES (1, 7)`)
	s.flush("r", 1)
	for _, n := range nodes {
		n.close()
	}
	s.exits(0, "cluster", "recover", "--data", nodes[0].settings["server.data"], "--accept-data-loss")
	delete(nodes[0].settings, "cluster.peers")
	must(t, os.RemoveAll(nodes[0].settings["server.data"]+"/cache"))
	must(t, nodes[0].open(0))
	s.want(s.sql(remoteSum), "1 7")
	s.await(`SELECT max(flush) FROM system.flushed`, "2")
	r.awaitObjects(s, 2)
	s.sql(`DROP TABLE r; CLEAR DROPPED TABLE r`)
	r.awaitObjects(s, 1)
}

// testStorageDefinitions uses a store that rejects all requests, and quotes their credentials.
func testStorageDefinitions(s *served) {
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "<Error><Code>AccessDenied</Code><Message>denied %s</Message></Error>", r.Header.Get("Authorization"))
	}))
	s.t.Cleanup(store.Close)
	create := s3test.CreateStorage("lake", store.URL, "x")
	const key, alter = s3test.SecretKey, `ALTER STORAGE lake SET `
	s.sql(create + `; ` + strings.Replace(create, "lake", "IF NOT EXISTS lake", 1) + `; ` + alter + `("secret_access_key" /**/ = '` + key + `')`)
	s.sql(`CREATE TABLE far (id INT PRIMARY KEY) WITH (storage = 'lake'); INSERT INTO far VALUES (1); FLUSH TABLE far`)
	s.await(failedJobs, "true")
	shown := s.exits(0, "dump", "--url", s.url)
	for sql, want := range map[string]string{
		create: "already exists",
		strings.Replace(create, "lake", "local", 1):            "reserved",
		strings.Replace(create, "STORAGE", "STORAG", 1):        "syntax_error",
		strings.TrimSuffix(create, "')"):                       "unterminated",
		`EXPLAIN ` + create:                                    "a command",
		alter + `(secret_access_key '` + key + `')`:            "syntax_error",
		alter + `(secret_access_key = "` + key + `")`:          "syntax_error",
		alter + `(secret = '` + key + `')`:                     "unknown or repeated",
		alter + `(url = 's3://a:` + key + `@b')`:               "option url must",
		alter + `(url = 's3://bucket/../x')`:                   "option url must",
		alter + `(url = 's3://other')`:                         "cannot be changed",
		alter + `(endpoint = '` + store.URL + `?` + key + `')`: "option endpoint must",
		`ALTER STORAGE lake RESET (secret_access_key)`:         "set together",
		`ALTER TABLE far SET (storage = 'sea')`:                "does not exist",
		`DROP STORAGE lake`:                                    "default.far uses storage",
		`STORAGE CHECK lake`:                                   "put: denied",
		`SHOW CREATE TABLE far`:                                "storage = 'lake'",
		`FROM system.storages`:                                 store.URL,
		`FROM system.audit_log`:                                "secret_access_key = '***'",
		`FROM system.jobs`:                                     "unavailable",
	} {
		got := s.statement(sql)
		s.want(got, want)
		shown += got
	}
	if shown += s.output.String(); strings.Contains(shown, key) || strings.Contains(shown, s3test.AccessKey) {
		s.t.Errorf("a key is visible in:\n%s", shown)
	}
	s.sql(`ALTER TABLE far SET (storage = 'local'); DROP STORAGE lake; DROP STORAGE IF EXISTS lake`)
	s.flush("far", 1)
}
