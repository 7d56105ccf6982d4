package system

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/test/fixture"
)

// makeUnversioned gives a stopped node the identity file of a release without feature versions.
func makeUnversioned(t *testing.T, dir string) {
	t.Helper()
	path := filepath.Join(dir, "node")
	identity, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, bytes.Replace(identity, []byte("kalam node 2 "), []byte("kalam node 1 "), 1), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Nodes 2 and 3 list only node 1, which has not been upgraded yet.
func TestUpgradedNodesFindEachOtherInTheirData(t *testing.T) {
	t.Parallel()
	first := newMember(t, 1, fixture.Unpack(t, "compressed-records"))
	first.start()
	joined := []*member{newMember(t, 2, t.TempDir(), first), newMember(t, 3, t.TempDir(), first)}
	for _, m := range joined {
		m.join(first)
	}
	for _, m := range joined {
		m.latest()
	}
	for _, m := range joined {
		m.halt()
		makeUnversioned(t, m.options.Data)
	}
	first.server.Kill()
	defer fixture.ServeAsOldRelease(t, first.raft).Close()
	var starting sync.WaitGroup
	for _, m := range joined {
		starting.Go(m.start)
	}
	starting.Wait()
	joined[0].sees(map[string]string{`SELECT count(*) FROM kafka.texts`: `[[40]]`})
}

// The last checkpoint of node 1 still lists node 2.
func TestUpgradeOfAClusterThatWasShrunkToOneNode(t *testing.T) {
	t.Parallel()
	first := newMember(t, 1, fixture.Unpack(t, "compressed-records"))
	first.start()
	second := newMember(t, 2, t.TempDir(), first)
	second.join(first)
	first.halt()
	if id, err := datadir.ReadIdentity(vfs.Default, first.options.Data); err != nil {
		t.Fatal(err)
	} else if sole, err := datadir.IsSoleVoter(first.options.Data, id, slog.New(slog.DiscardHandler)); err != nil || sole {
		t.Errorf("one of two nodes is the sole voter: %t, %v", sole, err)
	}
	first.start()
	first.mustKalam("cluster", "remove", "2", "--url", first.server.URL)
	first.sql(`CREATE TABLE late (id BIGINT PRIMARY KEY); INSERT INTO late VALUES (1)`)
	first.server.Kill()
	second.server.Kill()
	makeUnversioned(t, first.options.Data)
	first.start()
	first.sees(map[string]string{`SELECT id FROM late`: `[[1]]`})
}
