package integration

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestBackupToBucket(t *testing.T) {
	suite.Needs(t, "SeaweedFS")
	server := s3test.Start(t)
	r := &remoteRig{Server: server, proxy: server.NewProxy(), folder: "tables"}
	t.Cleanup(r.proxy.Close)
	s3test.SetEnv(t, r.proxy.Endpoint)
	const first, second = "s3://" + s3test.Bucket + "/b/first", "s3://" + s3test.Bucket + "/b/second"
	c := testConfig(t.TempDir())
	s := start(t, c)
	r.fill(s)
	const outer, inner = "s3://" + s3test.Bucket + "/n/outer", "s3://" + s3test.Bucket + "/n/kalam-parts/inner"
	s.exits(0, "backup", outer, "--url", s.url)
	s.exits(0, "backup", inner, "--url", s.url)
	s.exits(0, "backup", "remove", outer)
	s.exits(0, "backup", "verify", inner)
	s.exits(0, "backup", first, "--url", s.url)
	s.want(s.exits(1, "backup", first, "--url", s.url), "is a finished backup")
	s.want(s.exits(1, "backup", "S"+second[1:], "--url", s.url), "must have the form")
	s.want(s.exits(1, "backup", "remove", second), "there is no backup")

	s.sql(`INSERT INTO r VALUES (100, 1)`)
	s.flush("r", 3)
	stored := r.Keys(t, "b/kalam-parts")
	r.proxy.Choose(func(q *http.Request) s3test.Fault {
		key := strings.TrimPrefix(q.URL.Path, "/"+s3test.Bucket+"/")
		if slices.Contains(stored, key) {
			t.Errorf("%s was copied again", key)
		}
		if key == "b/kalam-backups/second" {
			return s3test.Denied
		}
		return s3test.None
	})
	s.exits(1, "backup", second, "--url", s.url)
	r.proxy.Set(s3test.None)
	s.want(s.exits(1, "backup", "verify", second), "no finished backup")
	must(t, r.Put(t.Context(), "b/kalam-writing/second", "\n")) // as after SIGKILL
	s.want(s.exits(1, "backup", "remove", first), "writing the backup second")
	s.exits(0, "backup", second, "--url", s.url)
	s.exits(0, "backup", "remove", first)
	s.sql(`DROP TABLE r; CLEAR DROPPED TABLE r`)
	r.awaitObjects(s, 0)

	c.Server.Data = t.TempDir()
	s.exits(0, "restore", second, "--data", c.Server.Data)
	s.exits(0, "verify", "--data", c.Server.Data)
	start(t, c).wantAnswer(remoteSum, `[["100 110"]]`)
	must(t, r.Put(t.Context(), r.Keys(t, "b/kalam-parts")[0], "damaged"))
	s.want(s.exits(1, "backup", "verify", second), "the backup is damaged")
	if s.exits(0, "backup", "remove", second); len(r.Keys(t, "b")) > 0 {
		t.Errorf("%v remain", r.Keys(t, "b"))
	}
}
