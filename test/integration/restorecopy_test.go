package integration

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// issueTokens returns a signed token, an API token, and the access and refresh tokens of a session.
func (s *served) issueTokens() []string {
	s.t.Helper()
	replies := s.body(http.MethodPost, "/v1/auth/token", `{"user": "u17"}`) + s.statement(`CREATE TOKEN 'test' FOR ann`) +
		s.body(http.MethodPost, "/v1/auth/signin", `{"user": "ann", "password": "a long password"}`)
	tokens := regexp.MustCompile(`kalam(1\.|_)[^"]+`).FindAllString(replies, -1)
	if len(tokens) != 4 {
		s.t.Fatal(replies)
	}
	return tokens
}

func (s *served) wantAccepted(want bool, tokens []string) {
	s.t.Helper()
	for _, token := range tokens {
		reply := s.body(http.MethodGet, "/v1/auth/me", "", "Authorization", "Bearer "+token)
		if strings.HasPrefix(token, "kalam_session") {
			reply = s.body(http.MethodPost, "/v1/auth/refresh", `{"refresh_token": "`+token+`"}`)
		}
		if strings.Contains(reply, `"error"`) == want {
			s.t.Errorf("%.20s: %s", token, reply)
		}
	}
}

func TestRestoredClusterHasItsOwnKey(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c, backup := testConfig(t.TempDir()), t.TempDir()
	c.Sessions.Enabled = true
	original := start(t, c)
	original.sql(`CREATE USER ann PASSWORD 'a long password'`)
	earlier := original.issueTokens()
	original.sql(`ALTER TOKEN KEY ROTATE`)
	earlier = append(earlier, original.issueTokens()...)
	original.exits(0, "backup", backup, "--url", original.url)
	for flag, accepts := range map[string]bool{"--copy=false": true, "--copy": false} {
		c.Server.Data = t.TempDir()
		original.exits(0, "restore", backup, "--data", c.Server.Data, flag)
		restored := start(t, c)
		restored.wantAccepted(accepts, earlier)
		own := restored.issueTokens()
		restored.wantAccepted(true, own)
		original.wantAccepted(false, own)
	}
}

func filesWithText(t *testing.T, dir, text string) (paths []string) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		if strings.Contains(string(content), text) {
			paths = append(paths, path)
		}
		return err
	}))
	return paths
}

func TestCopyNeverUsesTheStorages(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r, c, backup := newMemoryRig(t), testConfig(t.TempDir()), t.TempDir()
	c.Cluster.Groups, c.Cluster.SpreadTables = 3, true
	s := start(t, c)
	r.fill(s)
	s.sql(`CREATE MATERIALIZED VIEW v WITH (storage = 'lake') AS SELECT id, n FROM r; CREATE TABLE other (id INT PRIMARY KEY) WITH (storage = 'lake')`)
	s.exits(0, "backup", backup, "--url", s.url)
	s.stop()
	r.proxy.Choose(func(q *http.Request) s3test.Fault {
		t.Errorf("the copy sent %s %s", q.Method, q.URL)
		return s3test.None
	})
	c.Server.Data = t.TempDir()
	s.exits(0, "restore", backup, "--data", c.Server.Data, "--copy")
	if len(filesWithText(t, backup, s3test.SecretKey)) == 0 {
		t.Fatal("the search does not find the storage's key in the backup")
	}
	if found := filesWithText(t, c.Server.Data, s3test.SecretKey); len(found) > 0 {
		t.Errorf("the copy has the storage's key in %v", found)
	}
	s = start(t, c)
	s.exits(0, "backup", t.TempDir(), "--url", s.url)
	s.sql(`CREATE USER ann PASSWORD 'a long password'`)
	s.sql(`INSERT INTO r VALUES (100, 1); ALTER TABLE other ADD COLUMN n INT; INSERT INTO other VALUES (1, 1)`)
	s.await(`SELECT state FROM system.jobs WHERE id = '`+s.cell(`COMPACT TABLE r`)+`'`, "completed")
	s.wantAnswer(remoteSum, `[["100 110"]]`)
	s.wantAnswer(`SELECT sum(n)::INT FROM v`, `[[110]]`)
	s.wantAnswer(`STORAGE CHECK lake`, "not_found")
	s.stop()
	s.exits(0, "verify", "--data", c.Server.Data, "--config", noLookup(t))
}

func TestRestoreDownloadsOnce(t *testing.T) {
	suite.Long(t)
	const backup = "s3://" + s3test.Bucket + "/p/mon"
	r, data := newMemoryRig(t), t.TempDir()
	s3test.SetEnv(t, r.proxy.Endpoint)
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY) WITH (partitions = 1); INSERT INTO t VALUES (1)`)
	s.flush("t", 1)
	s.exits(0, "backup", backup, "--url", s.url)
	for _, key := range r.Keys(t, "p/kalam-parts") {
		r.proxy.Choose(func(q *http.Request) s3test.Fault {
			if strings.HasSuffix(q.URL.Path, key) {
				return s3test.ErrorBody
			}
			return s3test.None
		})
		s.want(s.exits(1, "restore", backup, "--data", data), "the backup is damaged")
	}
	var begun sync.Map
	r.proxy.Choose(func(q *http.Request) s3test.Fault {
		if q.Header.Get("Range") != "" {
			return s3test.None
		}
		if _, again := begun.LoadOrStore(q.URL.Path, nil); again {
			t.Errorf("%s was downloaded again", q.URL.Path)
		}
		return s3test.CutBody
	})
	s.exits(0, "restore", backup, "--data", data)
	s.exits(0, "verify", "--data", data)
}

func TestBackupList(t *testing.T) {
	r, dir := newMemoryRig(t), t.TempDir()
	s3test.SetEnv(t, r.Endpoint)
	s := start(t, testConfig(t.TempDir()))
	for path, key := range map[string]string{"bad/backup.json": "kalam-backups/bad", "cut/backup.unfinished": "kalam-writing/cut", "other/file": "other"} {
		must(t, os.Mkdir(filepath.Join(dir, filepath.Dir(path)), 0o700))
		must(t, os.WriteFile(filepath.Join(dir, path), nil, 0o600))
		must(t, r.Put(t.Context(), "p/"+key, "\n"))
	}
	want := regexp.MustCompile(`^NAME .*\nbad +damaged .*\ncut +unfinished .*\nthu +complete +2.*\nfri +complete +2.*\n$`)
	for _, location := range []string{dir, "s3://" + s3test.Bucket + "/p"} {
		s.exits(0, "backup", location+"/thu", "--url", s.url)
		s.exits(0, "backup", location+"/fri", "--url", s.url)
		if got := s.exits(0, "backup", "list", location); !want.MatchString(got) {
			t.Errorf("%s:\n%s", location, got)
		}
		if got := s.exits(0, "backup", "list", location+"/thu"); strings.Count(got, "complete") != 1 {
			t.Errorf("%s/thu:\n%s", location, got)
		}
	}
}
