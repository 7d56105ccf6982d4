package log

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/readiness"
)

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
	if err := full.Membership().TransferLeader(testContext(t), firstGroup, 3); err != nil {
		t.Fatal(err)
	}
	disk.free.Store(testReserve / 16)
	waitFor(t, func() bool { return full.space.Free() == testReserve/16 && !full.groups()[0].leads() })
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

func TestStartWithoutAnySpaceIsRefused(t *testing.T) {
	t.Parallel()
	o := testOptions(t.TempDir())
	o.FS = &smallDisk{FS: vfs.Default}
	if _, err := Open(testContext(t), o); !problem.Is(err, problem.DiskFull) {
		t.Errorf("open: %v", err)
	}
}

// TestFullDiskRecovers: writes are refused while the disk, or those of peers, are full, reads are
// not, and both end by themselves.
func TestFullDiskRecovers(t *testing.T) {
	t.Parallel()
	d := &smallDisk{FS: vfs.Default}
	d.free.Store(10 * testReserve)
	var peers atomic.Bool
	o := testOptions(t.TempDir())
	o.FS, o.MinFreeBytes, o.PeersFull = d, testReserve, peers.Load
	l := openTestLog(t, o)
	proposeN(t, l, 3)
	refused := func() bool {
		_, err := l.Propose(testContext(t), batchOf(write{Partition{Table: 1, ID: 0}, "x"}))
		if err != nil && !problem.Is(err, problem.DiskFull) {
			t.Fatal(err)
		}
		return err != nil
	}
	d.free.Store(testReserve * 7 / 8)
	waitFor(t, refused)
	if !l.DiskFull() || !problem.Is(l.Room(), problem.DiskFull) {
		t.Error("the log does not say that its disk is full")
	}
	if got := len(readAll(t, l, Partition{Table: 1, ID: 0})); got == 0 {
		t.Error("nothing can be read")
	}
	if _, err := l.Barrier(testContext(t)); err != nil {
		t.Errorf("raft on a full disk: %v", err)
	}
	if err := l.Checkpoint(testContext(t)); err != nil {
		t.Errorf("checkpoint on a full disk: %v", err)
	}
	freeing := func() error {
		_, err := l.ProposeTo(testContext(t), firstGroup, batchOf(write{Partition{Table: 1, ID: 0}, "x"}), ProposeOptions{FreesSpace: true})
		return err
	}
	if err := freeing(); err != nil {
		t.Errorf("what frees space: %v", err)
	}
	d.free.Store(testReserve / 3)
	waitFor(t, func() bool { return problem.Is(freeing(), problem.DiskFull) })
	d.free.Store(10 * testReserve)
	waitFor(t, func() bool { return !refused() })
	if l.DiskFull() || l.Room() != nil {
		t.Error("the log does not say that there is room again")
	}
	peers.Store(true)
	if !refused() {
		t.Error("a write was taken that full peers cannot store")
	}
	if l.DiskFull() {
		t.Error("this node's own disk is not full")
	}
}

// smallDisk is a file system that says how much is free.
type smallDisk struct {
	vfs.FS
	free atomic.Int64
}

func (d *smallDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: uint64(d.free.Load()), TotalBytes: 1 << 40}, nil
}

const testReserve = 64 << 20

func TestReservedSpace(t *testing.T) {
	t.Parallel()
	d := &smallDisk{FS: vfs.Default}
	d.free.Store(10 * testReserve)
	var reserved atomic.Int64
	var peers atomic.Bool
	o := testOptions(t.TempDir())
	o.FS, o.MinFreeBytes, o.Reserved, o.PeersShort = d, testReserve, reserved.Load, peers.Load
	l := openTestLog(t, o)
	propose := func(o ProposeOptions) error {
		_, err := l.ProposeTo(testContext(t), firstGroup, batchOf(write{Partition{Table: 1, ID: 0}, "x"}), o)
		return err
	}
	reserved.Store(10 * testReserve)
	if err := propose(ProposeOptions{}); !errors.Is(err, ErrReserved) || !errors.Is(l.Room(), ErrReserved) {
		t.Errorf("a write gets %v, and a data file %v", err, l.Room())
	}
	if l.DiskFull() || l.LacksSpace() {
		t.Error("a reservation counts as a full disk")
	}
	if err := errors.Join(propose(ProposeOptions{UsesReserved: true}), propose(ProposeOptions{FreesSpace: true})); err != nil {
		t.Error(err)
	}
	reserved.Store(testReserve)
	if err := errors.Join(propose(ProposeOptions{}), l.Room()); err != nil {
		t.Errorf("with a smaller reservation: %v", err)
	}
	peers.Store(true)
	if err := propose(ProposeOptions{}); !errors.Is(err, ErrReserved) || l.IsShort() {
		t.Errorf("if only the peers lack the space: %v", err)
	}
}
