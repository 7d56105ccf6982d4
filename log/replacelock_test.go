package log

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/replica"
	"kalamlog.dev/kalam/log/internal/segment"
)

// A reader that comes while the state is being replaced is refused. It changes no file, and what
// was told before of the ends still holds.
func TestReadersDuringARestore(t *testing.T) {
	t.Parallel()
	s := makeCutScript(rand.New(rand.NewPCG(60, 12)), 60)
	snapshot := snapshotOf(t, s)
	base := behind(t, s, 12)
	r, err := openRig(base)
	if err != nil {
		t.Fatal(err)
	}
	before := boundsOf(t, r, s)
	r.close()
	if r, err = openRig(base); err != nil { // no partition is in memory now
		t.Fatal(err)
	}
	defer r.close()
	r.fold.onRestore = func() error {
		files := filesOf(t, r)
		if got := boundsOf(t, r, s); !maps.Equal(got, before) {
			t.Errorf("bounds during the restore: %v, before it %v", got, before)
		}
		for id := range s.model {
			useDuringRestore(t, r, id)
		}
		if got := filesOf(t, r); !slices.Equal(got, files) {
			t.Errorf("readers made of the files %v these: %v", files, got)
		}
		return nil
	}
	if err := r.replica.Restore(bytes.NewReader(snapshot), nil); err != nil {
		t.Fatal(err)
	}
	if err := s.verify(r); err != nil {
		t.Errorf("after the restore: %v", err)
	}
}

// useDuringRestore does with a partition what readers, retention and checkpoints do.
func useDuringRestore(t *testing.T, r *rig, id Partition) {
	p, err := r.store.Partition(id)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.Read(p.Start().Offset, 300); !problem.Is(err, problem.Overloaded) {
		t.Errorf("read %v: %v", id, err)
	}
	if _, err := p.OffsetBehind(0); !problem.Is(err, problem.Overloaded) {
		t.Errorf("search %v: %v", id, err)
	}
	if err := r.store.Save(bufio.NewWriter(io.Discard), segment.Range{Partition: id, End: 1}, nil); !problem.Is(err, problem.Overloaded) {
		t.Errorf("save %v: %v", id, err)
	}
	if r.replica.Cleaner.ErasePrefix(p, Start{Offset: 1, Index: 1}, 0, fileio.NewRemovalBudget(clock.System{}, time.Hour)) == nil {
		t.Errorf("a prefix of %v was deleted", id)
	}
	if err := errors.Join(r.findLeftovers(), r.store.SaveIndexes(), r.store.Sync()); err != nil {
		t.Errorf("retention and checkpoint: %v", err)
	}
}

// behind returns the files of a replica that has applied the first n updates of s.
func behind(t *testing.T, s *script, n int) vfs.FS {
	t.Helper()
	base := vfs.NewMem()
	r, err := openRig(base)
	if err != nil {
		t.Fatal(err)
	}
	defer r.close()
	some := *s
	some.updates = s.updates[:n]
	if err := errors.Join(some.run(r), r.replica.Sync()); err != nil {
		t.Fatal(err)
	}
	return base
}

func boundsOf(t *testing.T, r *rig, s *script) map[Partition][2]Offset {
	t.Helper()
	bounds := make(map[Partition][2]Offset)
	for id := range s.model {
		p, err := r.store.Partition(id)
		if err != nil {
			t.Fatal(err)
		}
		bounds[id] = [2]Offset{p.Start().Offset, p.End()}
	}
	return bounds
}

// filesOf lists the segments and indexes there are.
func filesOf(t *testing.T, r *rig) []string {
	t.Helper()
	ids, err := r.store.Partitions()
	if err != nil {
		t.Fatal(err)
	}
	var files []string
	for _, id := range ids {
		dir := r.fs.PathDir(segmentPath(rigDir, id, 0))
		names, err := r.fs.List(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			files = append(files, r.fs.PathJoin(dir, name))
		}
	}
	slices.Sort(files)
	return files
}

// A tail that runs waits while a snapshot is installed and goes on behind what it had; one that
// begins then is refused.
func TestTailsDuringARestore(t *testing.T) {
	p := Partition{Table: 1, ID: 0}
	leader, l := openTestLog(t, testOptions(t.TempDir())), openTestLog(t, testOptions(t.TempDir()))
	proposeN(t, leader, 40)
	proposeN(t, l, 10)
	var snapshot bytes.Buffer
	view, err := leader.groups()[0].replica.NewView()
	if err != nil {
		t.Fatal(err)
	}
	if err := saveSnapshot(leader.groups()[0].replica, view, &snapshot, nil); err != nil {
		t.Fatal(err)
	}
	var tails [2]*Tail
	for i := range tails {
		if tails[i], err = l.Tail(p.Table, 1, Position{}); err != nil {
			t.Fatal(err)
		}
		defer tails[i].Close()
	}
	const had, has = 5, 20 // half of the changes are in another partition
	collect(t, tails[0], had, 1)
	l.options.Fold.(*mapFold).onRestore = func() error {
		if records, err := tails[1].Poll(1); len(records) > 0 || err != nil {
			t.Errorf("a tail that runs gets %d changes, %v", len(records), err)
		}
		if _, err := l.Tail(p.Table, 1, Position{}); !problem.Is(err, problem.Overloaded) {
			t.Errorf("a tail that begins: %v", err)
		}
		if _, err := l.Read(p, 0, 1); !problem.Is(err, problem.Overloaded) {
			t.Errorf("read: %v", err)
		}
		if start, end := l.Start(p), l.End(p); start != 0 || end != had {
			t.Errorf("it goes from %d to %d, want what was told before", start, end)
		}
		return nil
	}
	rest := make(chan []Record)
	go func() { rest <- collect(t, tails[0], has-had, 1) }()
	if err := l.groups()[0].replica.Restore(&snapshot, nil); err != nil {
		t.Fatal(err)
	}
	for i, r := range <-rest {
		if r.Offset != Offset(had+i) {
			t.Fatalf("offset %d follows %d", r.Offset, had+i-1)
		}
	}
	collect(t, tails[1], has, 1)
}

// What a node holds that stopped while it installed a snapshot may not belong together: whoever
// looks without Raft is told so, and changes nothing.
func TestOfflineWhileASnapshotIsInstalled(t *testing.T) {
	dir := t.TempDir()
	l := openNodes(t, testOptions(dir))[0]
	proposeN(t, l, 3)
	if err := os.WriteFile(filepath.Join(dir, "segments.taking"), []byte("kalam taking 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	closeNodes(t, l)
	for range 2 {
		o := testOptions(dir)
		o.Offline = true
		if _, err := Open(testContext(t), o); !errors.Is(err, replica.ErrIncomplete) {
			t.Errorf("open without Raft: %v", err)
		}
	}
	closeNodes(t, openNodes(t, testOptions(dir))...)
}
