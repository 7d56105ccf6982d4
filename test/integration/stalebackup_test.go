package integration

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestBackupWithoutAMajority(t *testing.T) {
	suite.Exhaustive(t)
	t.Parallel()
	nodes := newClockedCluster(t)
	openAll(t, nodes, 0, 0, 0)
	nodes[0].sql(clockTables + `; INSERT INTO b (id) SELECT range FROM range(100)`)
	n := nodes[2]
	run := func(code int, args ...string) string {
		out, errs, got := command(t, "", args...)
		if got != code {
			t.Errorf("kalam %s: exit code %d\n%s%s", args, got, out, errs)
		}
		return out + errs
	}
	if out := run(0, "backup", t.TempDir(), "--url", n.url, "--stale"); strings.Contains(out, "STALE") {
		t.Errorf("a node with a majority: %s", out)
	}
	nodes[0].close()
	nodes[1].close()

	refused, stale := t.TempDir(), t.TempDir()
	var both sync.WaitGroup
	both.Go(func() { n.want(run(1, "backup", refused, "--url", n.url), "could lack acknowledged writes") })
	both.Go(func() { n.want(run(0, "backup", stale, "--url", n.url, "--stale"), "STALE") })
	both.Wait()
	run(1, "backup", "verify", refused)
	n.want(run(0, "backup", "verify", stale), "STALE")
	n.want(run(0, "restore", stale, "--data", t.TempDir()), "STALE")
}

// Both the backup and the restored data may be at the root of a new ext4 volume.
func TestLostAndFoundIsLeftAlone(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	backup, data := t.TempDir(), t.TempDir()
	for _, c := range [][]string{{backup, "backup", backup, "--url", s.url}, {data, "restore", backup, "--data", data}} {
		found := filepath.Join(c[0], "lost+found", "#12")
		os.Mkdir(filepath.Dir(found), 0o700)
		os.WriteFile(found, nil, 0o600)
		if out, errs, code := command(t, "", c[1:]...); code != 0 {
			t.Fatal(out, errs)
		}
		if _, err := os.Stat(found); err != nil {
			t.Error(err)
		}
	}
}
