package lake

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/test/fixture"
)

const twoRows = `CREATE TABLE app.t (id INT PRIMARY KEY, body TEXT); INSERT INTO app.t VALUES (1, 'a'), (2, 'b');
	UPDATE app.t SET body = 'c' WHERE id = 1; FLUSH TABLE app.t`

var fileURI = regexp.MustCompile(`s3://[\w/-]+\.(avro|puffin|parquet)`)

// files returns the content of all files of a snapshot that has deleted rows, by URI.
func (s *server) files(of snapshot) map[string]string {
	s.t.Helper()
	files := map[string]string{}
	for next := []string{of.List}; len(next) > 0; next = next[1:] {
		files[next[0]] = s.request(http.StatusOK, "GET "+next[0], of.credentials...)
		next = append(next, fileURI.FindAllString(files[next[0]], -1)...)
	}
	if len(files) < 5 {
		s.t.Fatalf("the snapshot has %d files", len(files))
	}
	return files
}

func TestPrivileges(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir())
	analyst := []string{"Authorization", "Bearer " + s.analyst("other")}
	s.job("CREATE SCHEMA hidden; CREATE SCHEMA app; " + twoRows)
	s.sql(`CREATE TABLE app.mine (id INT PRIMARY KEY) WITH (type = 'user'); GRANT SELECT ON app.t, app.mine TO analyst`)
	if list := s.request(http.StatusOK, "GET /iceberg/v1/namespaces", analyst...); !strings.Contains(list, "app") || strings.Contains(list, "hidden") {
		t.Errorf("the namespaces are %s", list)
	}
	s.request(http.StatusNotFound, "GET /iceberg/v1/namespaces/hidden", analyst...)
	s.request(http.StatusForbidden, "GET "+tablePath("app.mine"), analyst...)
	s.request(http.StatusNotFound, "GET "+tablePath("other.missing"), analyst...)
	s.request(http.StatusBadRequest, "GET "+tablePath("system.jobs"))
	s.request(http.StatusBadRequest, "GET "+tablePath("app.t"), "Kalam-Time-Type", "text")
	current := s.load("app.t", analyst...)
	files := s.files(current)
	for _, change := range [][2]string{
		{"REVOKE SELECT ON app.t FROM analyst", "GRANT SELECT ON app.t TO analyst"},
		{"REVOKE SELECT ON app.t FROM analyst; GRANT SELECT (id) ON app.t TO analyst", "GRANT SELECT ON app.t TO analyst"},
		{"CREATE POLICY p ON app.t USING (id = 1)", "ALTER USER analyst BYPASSRLS"},
	} {
		s.sql(change[0])
		s.request(http.StatusForbidden, "GET "+tablePath("app.t"), analyst...)
		for uri := range files {
			s.request(http.StatusForbidden, "GET "+uri, current.credentials...)
		}
		if list := s.request(http.StatusOK, "GET /iceberg/v1/namespaces/app/tables", analyst...); strings.Contains(list, `"name"`) {
			t.Errorf("after %s, the tables are %s", change[0], list)
		}
		s.sql(change[1])
		s.files(current)
	}
	s.sql("ALTER TABLE app.t DROP COLUMN body")
	for uri := range files {
		s.request(http.StatusNotFound, "GET "+uri, current.credentials...)
	}
	current = s.load("app.t", analyst...)
	s.files(current)
	s.sql("DROP TOKEN '" + s.sql("SELECT id FROM system.tokens")["id"] + "'")
	s.request(http.StatusForbidden, "GET "+current.List, current.credentials...)
}

func TestCredentialsOnlyReadOneTable(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir())
	s.job("CREATE SCHEMA app; CREATE TABLE app.other (id INT PRIMARY KEY); " + twoRows)
	current := s.load("app.t")
	header, token := current.credentials[0], current.credentials[1]
	if got := s.request(http.StatusPartialContent, "GET "+current.List, header, token, "Range", "bytes=1-2"); got != "bj" {
		t.Errorf("the range is %q", got)
	}
	s.request(http.StatusForbidden, "GET "+current.List, s.load("app.other").credentials...)
	s.request(http.StatusForbidden, "GET "+current.List, header, token+"x")
	s.request(http.StatusNotFound, "GET "+current.List+"x", header, token)
	s.request(http.StatusMethodNotAllowed, "PUT "+current.List, header, token)
	s.request(http.StatusMethodNotAllowed, "DELETE "+tablePath("app.t"))
	s.request(http.StatusUnauthorized, "GET "+tablePath("app.t"), header, token)
	s.request(http.StatusUnauthorized, "GET /v1/auth/me", "Authorization", "Bearer "+token)
	s.request(http.StatusUnauthorized, "GET /v1/subscribe?poll=0&sql=TABLE+app.t&ticket="+token)
}

func TestExpiry(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir(), "KALAM_LAKE_SNAPSHOT_AGE=1s")
	l := s.attach(s.analyst("app"))
	s.job(twoRows)
	old := s.load("app.t")
	s.job("ALTER TABLE app.t SET (history = '1 second'); DELETE FROM app.t WHERE id = 2; FLUSH TABLE app.t")
	s.await("SELECT max(finished) < now() - INTERVAL '1.2 seconds' FROM system.jobs")
	s.await("SELECT count(*) = 0 FROM system.lake_snapshots")
	s.request(http.StatusNotFound, "GET "+old.List)
	s.request(http.StatusForbidden, "GET "+old.List, old.credentials...)
	s.job("COMPACT TABLE app.t")
	s.await("SELECT sum(rows) = 1 FROM system.data_files")
	for _, r := range l.readers { // they must have attached before the server stops
		l.ask(r, map[string]any{"code": ""})
	}
	s.options.Env[0] = "KALAM_LAKE_SNAPSHOT_AGE=1h"
	s.crash()
	l.check("app.t", 1)
}

func TestPurgeEndsSnapshots(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir())
	s.job("CREATE SCHEMA app; " + strings.Replace(twoRows, "'b'", "'secret'", 1))
	old := s.load("app.t")
	files := s.files(old)
	s.job("PURGE FROM app.t WHERE id = 2")
	for uri := range files {
		s.request(http.StatusNotFound, "GET "+uri, old.credentials...)
	}
	if before, after := fmt.Sprint(files), fmt.Sprint(s.files(s.load("app.t"))); !strings.Contains(before, "secret") || strings.Contains(after, "secret") {
		t.Error("the value must be in the files before the purge, and only then")
	}
}

func (s *server) compactions() int {
	n, err := strconv.Atoi(s.sql("SELECT count(*) AS n FROM system.jobs WHERE kind = 'compact'")["n"])
	must(s.t, err)
	return n
}

func TestReadersStartOneCompaction(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir(), "KALAM_COMPACTION_BANDWIDTH=1") // no compaction completes
	analyst := bearer(s.analyst("app"))
	s.job(`CREATE TABLE app.t (id INT PRIMARY KEY, a INT, b INT); INSERT INTO app.t SELECT i, i, i FROM range(20000) r(i); FLUSH TABLE app.t`)
	s.sql("ALTER TABLE app.t DROP COLUMN a")
	var readers errgroup.Group
	for range 8 {
		readers.Go(func() error { return s.loadUntil(t.Context(), "app.t") })
		s.await("SELECT count(*) > 0 FROM system.jobs WHERE state = 'running'")
	}
	job := s.sql("SELECT id FROM system.jobs WHERE state = 'running'")["id"]
	s.sql("KILL JOB '" + job + "'")
	must(t, readers.Wait())
	s.options.Env[0] = "KALAM_COMPACTION_BANDWIDTH=0"
	s.crash()
	if reply := s.request(http.StatusServiceUnavailable, "GET "+tablePath("app.t"), analyst...); !strings.Contains(reply, job) || s.compactions() != 1 {
		t.Errorf("%d compactions: %s", s.compactions(), reply)
	}
	s.job("COMPACT TABLE app.t")
	s.load("app.t", analyst...)
	s.sql("ALTER TABLE app.t DROP COLUMN b")
	if s.load("app.t", analyst...); s.compactions() != 3 {
		t.Errorf("%d compactions after another change", s.compactions())
	}
}

// TestCluster checks that all nodes serve the same bytes with the same credentials, also after the
// node that published the snapshot has failed.
func TestCluster(t *testing.T) {
	t.Parallel()
	peers := fmt.Sprintf("KALAM_CLUSTER_PEERS=1=%s,2=%s,3=%s", fixture.FreeAddress(t), fixture.FreeAddress(t), fixture.FreeAddress(t))
	var nodes [3]*server
	var starting errgroup.Group
	for i := range nodes {
		nodes[i] = newServer(t, t.TempDir(), peers, fmt.Sprint("KALAM_CLUSTER_NODE_ID=", i+1), "KALAM_CLUSTER_GROUPS=3", "KALAM_CLUSTER_SPREAD_TABLES=true")
		starting.Go(nodes[i].start)
	}
	must(t, starting.Wait())
	analyst := []string{"Authorization", "Bearer " + nodes[0].analyst("app")}
	nodes[0].job(twoRows)
	current := nodes[0].load("app.t", analyst...)
	files := nodes[0].files(current)
	for _, n := range nodes[1:] {
		if !maps.Equal(n.files(current), files) || n.load("app.t").List != current.List {
			t.Errorf("%s has other files", n.URL)
		}
	}
	nodes[0].job("DELETE FROM app.t WHERE id = 2; COMPACT TABLE app.t")
	if later := nodes[2].load("app.t"); nodes[2].sql(later.query("app.t", "true") + " ORDER BY id DESC")["body"] != "c" {
		t.Errorf("the snapshot after the compaction is %+v", later)
	}
	nodes[0].crash()
	if !maps.Equal(nodes[0].files(current), files) {
		t.Error("the files differ after a restart")
	}
	nodes[1].sql("ALTER USER analyst PASSWORD 'first-one'; ALTER TABLE app.t DROP COLUMN body")
	before := nodes[1].compactions()
	for _, n := range nodes {
		starting.Go(func() error { return n.loadUntil(t.Context(), "app.t") })
	}
	must(t, starting.Wait())
	byPassword := nodes[1].load("app.t", basic("analyst", "first-one")...)
	if n := nodes[1].compactions() - before; n != 1 {
		t.Errorf("readers have started %d compactions", n)
	}
	nodes[2].files(byPassword)
	nodes[1].sql("ALTER USER analyst PASSWORD 'second-one'")
	nodes[2].request(http.StatusForbidden, "GET "+byPassword.List, byPassword.credentials...)
	nodes[1].sql("REVOKE SELECT ON SCHEMA app FROM analyst")
	nodes[2].request(http.StatusForbidden, "GET "+current.List, current.credentials...)
}
