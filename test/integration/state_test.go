package integration

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/storage/redis/redistest"
	"kalamlog.dev/kalam/test/fixture"
)

// TestBackendsServe writes, restarts and verifies with each backend. The statements on big are large
// transactions.
func TestBackendsServe(t *testing.T) {
	suite.Needs(t, "redis-server")
	for _, backend := range config.Backends() {
		t.Run(backend, func(t *testing.T) {
			c := testConfig(filepath.Join(t.TempDir(), "data"))
			c.Storage.Backend, c.Limits.SpillRows = backend, 50
			if backend == config.BackendRedis {
				c.Storage.Redis = redistest.Start(t, redistest.Durable...).URL()
			}
			s := start(t, c)
			s.sql(`CREATE TABLE items (id BIGINT PRIMARY KEY, name TEXT); INSERT INTO items VALUES (1, 'one'), (2, 'two'); UPDATE items SET name = 'new' WHERE id = 2`)
			s.sql(`CREATE TABLE big (id INT PRIMARY KEY, n INT UNIQUE, v INT); CREATE INDEX ON big (n); INSERT INTO big SELECT range, range, 2 FROM range(200);
				ALTER TABLE big ALTER v TYPE BIGINT USING v + 1; ALTER TABLE big DROP v; UPDATE big SET n = -n; UNDROP COLUMN v FROM big; TRUNCATE big;
				UNDROP ROWS FROM big SINCE '2001-01-01'; DROP TABLE big`)
			s.stop()
			file := fileOf(t, "kalam.toml", fmt.Appendf(nil, "storage.backend = %q\nstorage.redis = %q\n", backend, c.Storage.Redis))
			if out, errs, code := command(t, "", "verify", "--data", c.Server.Data, "--config", file); code != 0 || !strings.Contains(out, " 0 differences") {
				t.Errorf("verify: exit code %d\n%s%s", code, out, errs)
			}
			s = start(t, c)
			if got := s.sql(`SELECT id, name FROM items ORDER BY id`, "--format", "csv"); got != "id,name\n1,one\n2,new\n" {
				t.Errorf("after the restart: %q", got)
			}
			s.wantAnswer(`UNDROP TABLE big; SELECT sum(n)::INT, sum(v)::INT FROM big`, `[[-19900,600]]`)
			s.wantAnswer(`SELECT id FROM big WHERE n = -7`, `[[7]]`)
			s.wantRefusal(`INSERT INTO big VALUES (-1, -7, 0)`, "big_n_key")
			s.stop()
		})
	}
}

// TestBackendIsKept: a data directory is not opened with another backend than it was made with, nor
// one that Pebble made before backends were noted.
func TestBackendIsKept(t *testing.T) {
	for _, tt := range []struct{ made, other string }{{config.BackendBbolt, config.BackendPebble}, {config.BackendPebble, config.BackendBbolt}} {
		c := testConfig(t.TempDir())
		c.Storage.Backend = tt.made
		start(t, c).stop()
		if tt.made == config.BackendPebble {
			if err := os.Remove(filepath.Join(c.Server.Data, "state", "BACKEND")); err != nil {
				t.Fatal(err)
			}
		}
		c.Storage.Backend = tt.other
		err := kalamProgram.Serve(t.Context(), c, io.Discard, nil)
		if err == nil || !strings.Contains(err.Error(), `made with storage.backend = "`+tt.made+`"`) {
			t.Errorf("made with %s, opened with %s: %v", tt.made, tt.other, err)
		}
		c.Storage.Backend = tt.made
		start(t, c).stop()
	}
}

// TestRedisThatCannotBeUsed fails the start, with the reason.
func TestRedisThatCannotBeUsed(t *testing.T) {
	suite.Needs(t, "redis-server")
	forgets := redistest.Start(t, "--appendonly", "no")
	for address, reason := range map[string]string{
		"redis://127.0.0.1:1": "connection refused",
		forgets.URL():         "set appendonly yes",
	} {
		c := testConfig(t.TempDir())
		c.Storage.Backend, c.Storage.Redis = config.BackendRedis, address
		if err := kalamProgram.Serve(t.Context(), c, io.Discard, nil); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%s: %v, want %q", address, err, reason)
		}
	}
}

// TestRedisGoesAway: the server acknowledges nothing more and ends, with the reason.
func TestRedisGoesAway(t *testing.T) {
	suite.Needs(t, "redis-server")
	redis := redistest.Start(t, redistest.Durable...)
	c := testConfig(t.TempDir())
	c.Storage.Backend, c.Storage.Redis = config.BackendRedis, redis.URL()
	s := start(t, c)
	s.sql(`CREATE TABLE items (id BIGINT PRIMARY KEY, name TEXT); INSERT INTO items VALUES (1, 'one')`)
	redis.Kill()
	if out, errs, code := command(t, "", "sql", "--url", s.url, "-c", "INSERT INTO items VALUES (2, 'two')"); code == 0 {
		t.Errorf("a write was acknowledged: %s%s", out, errs)
	}
	select {
	case <-s.done:
		if s.err == nil || !strings.Contains(s.err.Error(), "the log failed") || !strings.Contains(s.err.Error(), "connect") {
			t.Errorf("the server ended with %v", s.err)
		}
	case <-time.After(fixture.Patience):
		t.Fatalf("the server goes on\n%s", s.output)
	}
	redis.Restart()
	s = start(t, c)
	if got := s.sql(`SELECT id FROM items WHERE id = 1`, "--format", "csv"); got != "id\n1\n" {
		t.Errorf("after the restart: %q", got)
	}
	s.stop()
}
