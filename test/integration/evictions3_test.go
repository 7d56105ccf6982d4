package integration

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestEvictionToS3 writes ten times what a node may keep.
func TestEvictionToS3(t *testing.T) {
	suite.Needs(t, "SeaweedFS")
	t.Parallel()
	proxy := s3test.Start(t).NewProxy()
	t.Cleanup(proxy.Close)
	c := testConfig(t.TempDir())
	s := start(t, c)
	s.sql(s3test.CreateStorage("lake", proxy.Endpoint, "events"))
	s.sql(`CREATE TABLE e (stream INT, version BIGINT, body TEXT, PRIMARY KEY (stream, version))
		WITH (type = 'events', storage = 'lake', local_retention = '1ms')`)
	const rounds, events, eventBytes = 10, 1000, 512
	var sizes []int64
	for round := 1; round <= rounds; round++ {
		s.sql(fmt.Sprintf(`INSERT INTO e (stream, body) SELECT range %% 10, repeat(md5(range::TEXT), 16) FROM range(%d) ORDER BY range`, events))
		s.flush("e", round)
		if round%5 == 0 { // neither the state nor the log has any event
			s.evict("e", round*events)
			s.trimLog("e", strconv.Itoa(round*events))
			sizes = append(sizes, s.stateBytes())
		}
	}
	if grown := sizes[1] - sizes[0]; grown > events*eventBytes/10 {
		t.Errorf("five more rounds of %d bytes have added %d to a state of %d", events*eventBytes, grown, sizes[0])
	}
	s.stop()
	must(t, os.RemoveAll(c.Server.Data+"/cache"))

	proxy.Choose(func(*http.Request) s3test.Fault { return s3test.Unavailable })
	c.S3.CacheBytes = events * eventBytes / 8
	s = start(t, c)
	s.sql(`ALTER TABLE e RESET (local_retention)`)
	s.wantAnswer(`INSERT INTO e (stream, body) VALUES (3, 'new') RETURNING version::INT`, `[[1001]]`)
	s.wantAnswer(`INSERT INTO e VALUES (3, 7, 'old') ON CONFLICT DO NOTHING RETURNING version`, `[]`)
	s.wantAnswer(`INSERT INTO e VALUES (3, 7, 'old')`, "version_conflict")
	s.wantAnswer(`SELECT body FROM e WHERE stream = 3 ORDER BY version DESC LIMIT 1`, `[["new"]]`)
	s.wantAnswer(`SELECT body FROM e WHERE stream = 3 AND version = 1`, "overloaded")

	proxy.Set(s3test.None)
	s.wantAnswer(`SELECT count(*)::INT, sum(length(body))::INT FROM e WHERE stream = 3`, `[[1001,512003]]`)
	s.sql(`CREATE MATERIALIZED VIEW n AS SELECT count(*) AS events FROM e`)
	s.await(`SELECT events FROM n`, "10001")
}

// stateBytes returns the size of the state in a backup, which is what a new node copies.
func (s *served) stateBytes() (n int64) {
	dir := s.t.TempDir()
	s.exits(0, "backup", dir, "--url", s.url)
	must(s.t, filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err == nil && !info.IsDir() && strings.Contains(strings.TrimPrefix(path, dir), "state") {
			n += info.Size()
		}
		return err
	}))
	if n == 0 {
		s.t.Fatal("the backup has no state")
	}
	return n
}
