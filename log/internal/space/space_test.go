package space

import (
	"errors"
	"io/fs"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/internal/layout"
	"kalamlog.dev/kalam/log/internal/metrics"
)

// smallDisk is a file system that says how much is free.
type smallDisk struct {
	vfs.FS
	free atomic.Int64
}

func (d *smallDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: uint64(d.free.Load()), TotalBytes: 1 << 40}, nil
}

const testReserve = 64 << 20

func newTestSpace(t *testing.T, free int64) (*Space, *smallDisk) {
	t.Helper()
	d := &smallDisk{FS: vfs.NewMem()}
	d.free.Store(free)
	m := metrics.New(nil)
	return New(d, "", testReserve, nil, slog.New(slog.DiscardHandler), m), d
}

// TestBurstBetweenLooks: what was admitted and written since the last look counts, so writers
// cannot run into the reserve between two looks.
func TestBurstBetweenLooks(t *testing.T) {
	t.Parallel()
	s, _ := newTestSpace(t, 2*testReserve+40<<20)
	under := 0
	for s.Admit(1<<20, false) == nil {
		under++
	}
	if under != 10 {
		t.Errorf("%d MiB are under way with room for %d bytes each in 40 MiB", under, writeAmplification)
	}
	if s.Full() {
		t.Error("what is under way does not make a disk full")
	}
	for range under {
		s.inFlight.Add(-1 << 20)
	}
	s.written.Store(40<<20 + 1)
	if err := s.Admit(1, false); !problem.Is(err, problem.DiskFull) || !s.Full() {
		t.Errorf("after 40 MiB were written: %v", err)
	}
}

// TestWritingLooks: after enough bytes the file system is asked, without waiting for the
// maintenance.
func TestWritingLooks(t *testing.T) {
	t.Parallel()
	s, d := newTestSpace(t, 10*testReserve)
	d.free.Store(testReserve - 1)
	for range 2 {
		if err := s.Admit(refreshAfter/2, false); err != nil {
			t.Fatal(err)
		}
		s.Done(refreshAfter / 2)
	}
	if err := s.Admit(1, false); !problem.Is(err, problem.DiskFull) {
		t.Errorf("the disk was filled by somebody else: %v", err)
	}
	d.free.Store(10 * testReserve)
	s.Refresh()
	if err := s.Admit(1, false); err != nil {
		t.Errorf("there is room again: %v", err)
	}
}

func TestBallastComesAndGoes(t *testing.T) {
	t.Parallel()
	s, d := newTestSpace(t, 10*testReserve)
	there := func() bool {
		_, err := d.Stat(layout.BallastFile)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		return err == nil
	}
	for _, step := range []struct {
		free int64
		want bool
	}{
		{10 * testReserve, true}, {testReserve * 7 / 8, true}, {testReserve / 2, false}, {testReserve, false}, {2*testReserve - 1, false}, {2 * testReserve, true},
	} {
		d.free.Store(step.free)
		s.Refresh()
		if there() != step.want {
			t.Errorf("free %d MiB: there %v", step.free>>20, there())
		}
		if enough := step.free >= 2*testReserve; s.lacking.Load() == enough {
			t.Errorf("free %d MiB: writes are refused %v", step.free>>20, s.lacking.Load())
		}
	}
	// It is given up before anything is opened.
	d.free.Store(0)
	New(d, "", testReserve, nil, slog.New(slog.DiscardHandler), s.metrics)
	if there() {
		t.Error("a start on a full disk keeps the ballast")
	}
}

func TestFewInodesCountAsAFullDisk(t *testing.T) {
	t.Parallel()
	const free, reserve = 100 << 30, 512 << 20
	for _, c := range []struct {
		left, total uint64
		want        int64
	}{
		{4096, 1 << 20, free}, {2048, 1 << 20, reserve / 2}, {0, 1 << 20, 0}, {600, 1024, free}, {256, 1024, reserve / 2},
	} {
		if got := limitByInodes(free, reserve, c.left, c.total); got != c.want {
			t.Errorf("%d of %d inodes: %d bytes count, want %d", c.left, c.total, got, c.want)
		}
	}
}

func TestEntriesStopAtHalfOfTheReserve(t *testing.T) {
	t.Parallel()
	space, disk := newTestSpace(t, testReserve/2+10<<20)
	s := Admission{Space: space}
	message := func(index uint64, size int) *raftpb.Message {
		return &raftpb.Message{Type: raftpb.Replicate, LogIndex: index - 1, Entries: []raftpb.Entry{{Index: index, Cmd: make([]byte, size)}}}
	}
	taken := uint64(0)
	for s.Admits(message(taken+1, 1<<20), 0) {
		taken++
	}
	if taken != 3 || !s.Admits(message(4, 1<<20), 3) {
		t.Errorf("%d unapplied entries were taken, or none after they were applied", taken)
	}
	disk.free.Store(testReserve / 4)
	space.Refresh()
	for taken = 0; s.Admits(message(5+taken, maxSmallMessage), 4); {
		taken++
	}
	if taken != smallMessageQuota/maxSmallMessage || !s.Admits(message(100, 0), 4) {
		t.Errorf("%d small entries were taken, or not the empty one of a new leader", taken)
	}
	if s.Admits(&raftpb.Message{Type: raftpb.Propose, Entries: message(1, 1).Entries}, 4) {
		t.Error("a full leader takes the writes of other nodes")
	}
}
