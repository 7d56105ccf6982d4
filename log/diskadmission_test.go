package log

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestEntriesStopAtHalfOfTheReserve(t *testing.T) {
	t.Parallel()
	space, disk := newTestSpace(t, testReserve/2+10<<20)
	s := diskAdmission{space: space}
	message := func(index uint64, size int) *raftpb.Message {
		return &raftpb.Message{Type: raftpb.Replicate, LogIndex: index - 1, Entries: []raftpb.Entry{{Index: index, Cmd: make([]byte, size)}}}
	}
	taken := uint64(0)
	for s.admits(message(taken+1, 1<<20), 0) {
		taken++
	}
	if taken != 3 || !s.admits(message(4, 1<<20), 3) {
		t.Errorf("%d unapplied entries were taken, or none after they were applied", taken)
	}
	disk.free.Store(testReserve / 4)
	space.Refresh()
	for taken = 0; s.admits(message(5+taken, maxSmallMessage), 4); {
		taken++
	}
	if taken != smallMessageQuota/maxSmallMessage || !s.admits(message(100, 0), 4) {
		t.Errorf("%d small entries were taken, or not the empty one of a new leader", taken)
	}
	if s.admits(&raftpb.Message{Type: raftpb.Propose, Entries: message(1, 1).Entries}, 4) {
		t.Error("a full leader takes the writes of other nodes")
	}
}

// A leader with a full disk transfers leadership, drops entries while the other nodes continue, and
// requests a replica.
func TestFullNodeFallsBehindAndCatchesUp(t *testing.T) {
	t.Parallel()
	c := &laggard{T: t, network: newNetwork(t, 3), dirs: []string{t.TempDir(), t.TempDir(), t.TempDir()}}
	disk := &smallDisk{FS: vfs.Default}
	disk.free.Store(testReserve * 7 / 8)
	o := c.options(3)
	o.FS, o.MinFreeBytes, o.NotReady = disk, testReserve, &readiness.Reasons{}
	c.logs = openNodes(t, c.options(1), c.options(2), o)
	full := c.logs[2]
	if err := full.TransferLeader(testContext(t), firstGroup, 3); err != nil {
		t.Fatal(err)
	}
	disk.free.Store(testReserve / 16)
	waitFor(t, func() bool { return full.space.free.Load() == testReserve/16 && !full.groups[0].leads() })
	catchUp(t, c.logs[:2]...)
	c.write(10)
	waitFor(t, func() bool { return strings.Contains(o.NotReady.String(), "not enough disk space for the replica") })
	if end := full.End(bulk); end > 0 {
		t.Errorf("the full node has stored %d changes", end)
	}
	disk.free.Store(testReserve * 3 / 4)
	catchUp(t, c.logs...)
	compareNodes(t, c.logs)
	waitFor(t, func() bool { return o.NotReady.String() == "" })
}

// fakeFiles are data files that take no space.
type fakeFiles struct {
	mu    sync.Mutex
	named map[string]int64
}

func (f *fakeFiles) Named(GroupID) (map[string]int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.named), nil
}

func (f *fakeFiles) Delete(path string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.named, path)
	return nil
}

func TestDataFilesThatTheLeaderLacksAreDeleted(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	files := &fakeFiles{named: map[string]int64{"kept": 1, "dropped": 2}}
	o := testOptions(t.TempDir())
	o.DataFiles = files
	l := openTestLog(t, o)
	proposeN(t, l, 3)
	g, leaders := l.groups[0], map[string]int64{"kept": 1, "new": 4}
	if err := errors.Join(g.trimFiles(&offer{Index: 100}), g.trimFiles(&offer{Index: 1, Files: leaders})); err != nil || len(files.named) != 2 {
		t.Errorf("after an offer without files and an old one: %v, %v", files.named, err)
	}
	newer := &offer{Index: 100, Files: leaders}
	if err := g.trimFiles(newer); err != nil || !maps.Equal(files.named, map[string]int64{"kept": 1}) {
		t.Errorf("%v are left, %v", files.named, err)
	}
	if err := os.WriteFile(filepath.Join(o.Dir, "kept"), nil, 0o600); err != nil || g.missingFileBytes(newer) != 4 {
		t.Errorf("%d bytes are missing, %v", g.missingFileBytes(newer), err)
	}
}

func TestStartWithoutAnySpaceIsRefused(t *testing.T) {
	t.Parallel()
	o := testOptions(t.TempDir())
	o.FS = &smallDisk{FS: vfs.Default}
	if _, err := Open(testContext(t), o); !problem.Is(err, problem.DiskFull) {
		t.Errorf("open: %v", err)
	}
}
