package integration

import (
	"bytes"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/test/fixture"
)

func testDamagedCache(t *testing.T, r *remoteRig) {
	c := testConfig(t.TempDir())
	s := start(t, c)
	r.fill(s)
	path := parquetFiles(c.Server.Data + "/cache")[0]
	intact, err := os.ReadFile(path)
	must(t, err)
	// damage keeps the size and the footer, and moves the modification time.
	damage := func(by time.Duration) {
		info, err := os.Stat(path)
		must(t, err)
		must(t, os.WriteFile(path, append(make([]byte, 600), intact[600:]...), 0o600))
		must(t, os.Chtimes(path, time.Time{}, info.ModTime().Add(by)))
	}
	repaired := func() {
		t.Helper()
		s.wantAnswer(remoteSum, `[["99 109"]]`)
		if got, err := os.ReadFile(path); !bytes.Equal(got, intact) {
			t.Fatal("the cached file is still damaged", err)
		}
	}
	damage(time.Second)
	repaired()

	damage(0)
	s.want(s.statement(`SELECT sum(id + n) FROM r`), "is damaged")
	repaired()

	damage(0)
	command(t, "", "backup", t.TempDir(), "--url", s.url)
	repaired()

	damage(0)
	s.sql(`COMPACT TABLE r`)
	s.await(`SELECT count(*) > 0 FROM system.jobs WHERE error LIKE '%damaged%'`, "true")
	repaired()
}

func testNewNode(t *testing.T, r *remoteRig) {
	c := testConfig(t.TempDir())
	c.Cluster.Raft = fixture.FreeAddress(t)
	s := start(t, c)
	r.fill(s)
	s.sql(`CREATE TABLE near (id INT PRIMARY KEY); INSERT INTO near VALUES (1)`)
	s.flush("near", 1)

	r.proxy.Choose(func(q *http.Request) s3test.Fault {
		if q.URL.RawQuery == "" { // the leader may list
			t.Errorf("a join caused %s %s", q.Method, q.URL)
		}
		return s3test.None
	})
	n := newClockedNode(t, map[string]string{
		"cluster.node_id": "2", "cluster.peers": "1=" + c.Cluster.Raft, "cluster.raft": fixture.FreeAddress(t),
		"cluster.join": "true", "s3.metadata_lookup": "false",
	})
	delete(n.settings, "cluster.groups")
	must(t, n.open(0))
	n.until("the node votes", func() bool { return strings.Contains(n.body(http.MethodGet, "/v1/cluster", ""), `"role":"follower"`) })
	wantCached := func(want int) {
		t.Helper()
		data := n.settings["server.data"]
		if local, cached := parquetFiles(data), parquetFiles(data+"/cache"); len(local) != 1 || len(cached) != want {
			t.Errorf("the new node has %v and %v, want the file of near and %d cached files", local, cached, want)
		}
	}
	wantCached(0)
	r.proxy.Set(s3test.None)
	n.wantAnswer(remoteSum, `[["99 109"]]`)
	wantCached(2)
}
