package redis

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/redis/redistest"
	"kalamlog.dev/kalam/materializer/storage/storagetest"
	"kalamlog.dev/kalam/materializer/storage/synccount"
)

func TestConformance(t *testing.T) {
	suite.Long(t)
	server := redistest.Start(t, redistest.Durable...)
	var stores atomic.Int64
	for _, keys := range []int{0, 40} {
		t.Run(fmt.Sprintf("flush at %d", keys), func(t *testing.T) {
			storagetest.Run(t, func(t *testing.T) func() (storage.Backend, error) {
				o := Options{URL: server.URL(), Prefix: fmt.Sprintf("kalam/%d", stores.Add(1)), Dir: t.TempDir(), BufferKeys: keys}
				return func() (storage.Backend, error) { return Open(o) }
			})
		})
	}
}

// TestServersThatForget: Open refuses servers that may lose writes, and names the setting to
// change.
func TestServersThatForget(t *testing.T) {
	for _, tt := range []struct {
		name     string
		settings []string
		hint     string
	}{
		{"no append-only file", []string{"--appendonly", "no"}, "appendonly yes"},
		{"not synced at all", []string{"--appendonly", "yes", "--appendfsync", "no"}, "appendfsync always"},
		{"not synced in a rewrite", []string{"--appendonly", "yes", "--appendfsync", "always", "--no-appendfsync-on-rewrite", "yes"}, "no-appendfsync-on-rewrite no"},
		{"evicts", append([]string{"--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru"}, redistest.Durable...), "noeviction"},
	} {
		for i, binary := range redistest.Binaries(t) {
			t.Run(fmt.Sprintf("%s/%d", tt.name, i), func(t *testing.T) {
				server := redistest.StartBinary(t, binary, tt.settings...)
				b, err := Open(Options{URL: server.URL(), Prefix: "k", Dir: t.TempDir()})
				if err == nil {
					err = b.Close()
				}
				if !errors.Is(err, ErrNotDurable) || !strings.Contains(err.Error(), tt.hint) {
					t.Errorf("Open: %v; want %q in it", err, tt.hint)
				}
			})
		}
	}
}

// TestSyncOncePerSecond: Open accepts a newer server, which can report when it has synced, and
// refuses an older one.
func TestSyncOncePerSecond(t *testing.T) {
	for i, binary := range redistest.Binaries(t) {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			server, dir := redistest.StartBinary(t, binary, "--appendonly", "yes", "--appendfsync", "everysec"), t.TempDir()
			c := server.Client()
			defer c.Close()
			s, err := readSettings(t.Context(), c)
			check(t, err)
			if !s.atLeast(7, 2) {
				if _, err := Open(Options{URL: server.URL(), Prefix: "k", Dir: dir}); !errors.Is(err, ErrNotDurable) || !strings.Contains(err.Error(), "appendfsync always") {
					t.Errorf("Open: %v", err)
				}
				return
			}
			b := open(t, server, dir)
			check(t, b.CreatePartition("p"), b.Put("p", []byte("a"), []byte("1")), b.Sync())
			server.Kill()
			server.Restart()
			check(t, b.Close())
			if v, err := open(t, server, dir).Value("p", []byte("a")); err != nil || string(v) != "1" {
				t.Errorf("a = %q %v", v, err)
			}
		})
	}
}

// TestDurability tests the settings of servers that are not installed here.
func TestDurability(t *testing.T) {
	sound := settings{"role": "master", "maxmemory": "0", "aof_enabled": "1", "appendfsync": "always", "no-appendfsync-on-rewrite": "no", "redis_version": "6.0.1"}
	for _, tt := range []struct {
		change settings
		want   durability
		hint   string
	}{
		{settings{}, syncsAlways, ""},
		{settings{"maxmemory": "100", "maxmemory_policy": "noeviction"}, syncsAlways, ""},
		{settings{"appendfsync": "everysec", "redis_version": "7.2.0"}, syncsOnWait, ""},
		{settings{"appendfsync": "", "no-appendfsync-on-rewrite": "", "redis_version": "8.0.1"}, syncsOnWait, ""},
		{settings{"appendfsync": "no", "redis_version": "7.2.0"}, 0, "appendfsync always"},
		{settings{"appendfsync": "no", "redis_version": "7.0.15"}, 0, "appendfsync always"},
		{settings{"appendfsync": "everysec", "no-appendfsync-on-rewrite": "yes", "redis_version": "7.2.0"}, 0, "no-appendfsync-on-rewrite no"},
		{settings{"no-appendfsync-on-rewrite": "yes", "redis_version": "10.0.0"}, 0, "no-appendfsync-on-rewrite no"},
		{settings{"appendfsync": "everysec", "redis_version": "7.0.15"}, 0, "appendfsync always"},
		{settings{"appendfsync": "", "redis_version": "7.1.9"}, 0, "appendfsync always"},
		{settings{"appendfsync": "everysec", "redis_version": "unknown"}, 0, "appendfsync always"},
		{settings{"role": "slave"}, 0, "name the primary"},
		{settings{"maxmemory": "100", "maxmemory_policy": "volatile-ttl"}, 0, "noeviction"},
		{settings{"aof_enabled": "0", "redis_version": "8.0.0"}, 0, "appendonly yes"},
	} {
		s := maps.Clone(sound)
		maps.Copy(s, tt.change)
		how, err := s.durability()
		if (err == nil) != (tt.hint == "") || err != nil && !strings.Contains(err.Error(), tt.hint) || err == nil && how != tt.want {
			t.Errorf("%v: %d, %v; want %d, %q", tt.change, how, err, tt.want, tt.hint)
		}
	}
}

// TestServerThatBeginsToForget makes a server less durable while the store is open. The store must
// not acknowledge any further write.
func TestServerThatBeginsToForget(t *testing.T) {
	server := redistest.Start(t, redistest.Durable...)
	b := open(t, server, t.TempDir())
	check(t, b.CreatePartition("p"), b.Sync())
	server.Do("CONFIG", "SET", "appendonly", "no")
	check(t, b.Put("p", []byte("a"), []byte("1")))
	if err := b.Sync(); !errors.Is(err, ErrNotDurable) {
		t.Fatalf("Sync: %v", err)
	}
	if err := b.Put("p", []byte("a"), []byte("2")); !errors.Is(err, ErrNotDurable) {
		t.Fatalf("Put after a failed Sync: %v", err)
	}
}

func open(t *testing.T, server *redistest.Server, dir string) storage.Backend {
	t.Helper()
	b, err := Open(Options{URL: server.URL(), Prefix: "k", Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	return b
}

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// TestFencing: a prefix belongs to one data directory, and only the process that opened it last can
// write to it.
func TestFencing(t *testing.T) {
	server := redistest.Start(t, redistest.Durable...)
	dir := t.TempDir()
	first := open(t, server, dir)
	check(t, first.CreatePartition("p"), first.Put("p", []byte("a"), []byte("1")), first.Sync())
	if _, err := Open(Options{URL: server.URL(), Prefix: "k", Dir: t.TempDir()}); !errors.Is(err, ErrForeign) || !strings.Contains(err.Error(), dir) {
		t.Fatalf("another data directory: %v", err)
	}
	check(t, first.Put("p", []byte("a"), []byte("2")), first.Sync())
	second := open(t, server, dir)
	check(t, first.Put("p", []byte("a"), []byte("3")))
	if err := first.Sync(); !errors.Is(err, ErrFenced) {
		t.Fatalf("Sync of the process before: %v", err)
	}
	if v, err := second.Value("p", []byte("a")); err != nil || string(v) != "2" {
		t.Fatalf("a = %q %v", v, err)
	}
	check(t, second.Put("p", []byte("a"), []byte("4")), second.Sync())
}

// TestOtherServer: the server that is configured does not have the state that belongs to the data
// directory.
func TestOtherServer(t *testing.T) {
	dir := t.TempDir()
	b := open(t, redistest.Start(t, redistest.Durable...), dir)
	check(t, b.CreatePartition("p"), b.Sync(), b.Close())
	other := redistest.Start(t, redistest.Durable...)
	if _, err := Open(Options{URL: other.URL(), Prefix: "k", Dir: dir}); !errors.Is(err, synccount.ErrBehind) {
		t.Fatalf("Open: %v", err)
	}
}

func TestUnreachable(t *testing.T) {
	for _, url := range []string{"unix://" + filepath.Join(t.TempDir(), "none"), "redis://127.0.0.1:1", "http://x", "::secret::"} {
		_, err := Open(Options{URL: url, Prefix: "k", Dir: t.TempDir()})
		if err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("Open of %s: %v", url, err)
		}
	}
}
