package log

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/spool"
)

var largeBatches = Partition{Table: 1, ID: FirstBatches}

// spoolOptions have a partition earn a spool with its second large batch, and fill one with 18.
func spoolOptions(dir string) Options {
	o := testOptions(dir)
	o.SegmentBytes, o.CheckpointInterval = 7<<19, time.Hour
	return o
}

func largeBatch(name string) string { return name + strings.Repeat(" "+name, 200<<10/(len(name)+1)) }

// writeLarge writes batches one after the other, a small one for every fifth, and returns them.
func writeLarge(t *testing.T, l *Log, name string, n int) (all []string) {
	for i := range n {
		batch := fmt.Sprint(name, i)
		if i%5 != 4 {
			batch = largeBatch(batch)
		}
		if _, err := l.Propose(testContext(t), batchOf(write{largeBatches, batch})); err != nil {
			t.Error(err)
		}
		all = append(all, batch)
	}
	return all
}

func wantBatches(t *testing.T, l *Log, want []string) {
	t.Helper()
	if got := readAll(t, l, largeBatches); !slices.Equal(got, want) {
		t.Errorf("%d batches are not the %d that were written", len(got), len(want))
	}
}

// filesIn returns the files below a folder, none of which is being removed.
func filesIn(t *testing.T, dir string) (all []fs.FileInfo, bytes int64) {
	t.Helper()
	err := filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			all, bytes = append(all, info), bytes+info.Size()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all, bytes
}

// spooledImage returns a directory as a kill leaves it, whose batches no checkpoint covers.
func spooledImage(t *testing.T) (dir string, batches []string) {
	live, image := t.TempDir(), filepath.Join(t.TempDir(), "image")
	batches = writeLarge(t, openTestLog(t, spoolOptions(live)), "old", 30)
	copyTree(t, live, image)
	return image, batches
}

// Writers who share entries, and mix small batches with large ones, do not spoil each other's places.
func TestLargeBatchesAreWrittenOnce(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l := openTestLog(t, spoolOptions(dir))
	written := make([][]string, 6)
	var writers sync.WaitGroup
	for i := range written {
		writers.Go(func() { written[i] = writeLarge(t, l, fmt.Sprint("w", i, "."), 20) })
	}
	proposeN(t, l, 50)
	writers.Wait()
	got := readAll(t, l, largeBatches)
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(slices.Concat(written...)))) {
		t.Errorf("%d batches are not those that were written", len(got))
	}
	spools, spooled := filesIn(t, filepath.Join(dir, "spools"))
	segments, _ := filesIn(t, filepath.Join(dir, "segments"))
	if _, logged := filesIn(t, filepath.Join(dir, "raft")); logged > 1<<20 || spooled < 18<<20 {
		t.Errorf("Raft's log has %d bytes, the spools have %d", logged, spooled)
	}
	for _, spool := range spools {
		if !slices.ContainsFunc(segments, func(segment fs.FileInfo) bool { return os.SameFile(segment, spool) }) {
			t.Errorf("spool %s is no segment", spool.Name())
		}
	}
	if slices.ContainsFunc(readSpools(t, vfs.Default, dir), hasMissedPlace) {
		t.Error("a frame has missed its place")
	}
}

// A refused batch leaves its place empty. The partition goes on in another segment, and earns a spool again.
func TestRefusedBatchEndsItsSpool(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l := openTestLog(t, spoolOptions(dir))
	want := writeLarge(t, l, "before", 4)
	if r, err := l.Propose(testContext(t), batchOf(write{largeBatches, largeBatch("refuse")})); err != nil || string(r.Result) != "no" {
		t.Fatalf("%q, %v", r.Result, err)
	}
	want = append(want, writeLarge(t, l, "after", 4)...)
	wantBatches(t, l, want)
	var bases []Offset
	segments, err := l.Segments(largeBatches)
	for _, s := range segments {
		bases = append(bases, s.Base)
	}
	if !slices.Equal(bases, []Offset{0, 1, 4, 6}) || err != nil {
		t.Errorf("segments begin at %v: %v", bases, err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	wantBatches(t, openTestLog(t, spoolOptions(dir)), want)
}

// A restart takes the batches from the spools, and these go once Raft's log has.
func TestSpoolsOutliveAKillAndNotTheirEntries(t *testing.T) {
	t.Parallel()
	dir, want := spooledImage(t)
	l := openTestLog(t, spoolOptions(dir))
	want = append(want, writeLarge(t, l, "new", 20)...)
	proposeN(t, l, 1)
	if err := l.Checkpoint(testContext(t)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the spools are removed", func() bool {
		left, err := os.ReadDir(filepath.Join(dir, "spools"))
		return err == nil && len(left) == 0
	})
	wantBatches(t, l, want)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	wantBatches(t, openTestLog(t, spoolOptions(dir)), want)
}

// A node that was alone sends whole entries to one that joins it.
func TestStubsNeverLeaveTheirNode(t *testing.T) {
	t.Parallel()
	dir, want := spooledImage(t)
	w := newNetwork(t, 2)
	first := w.options(dir, datadir.FirstIdentity(1, 1))
	first.SegmentBytes, first.CheckpointInterval = 7<<19, time.Hour
	logs := openNodes(t, first)
	m := membersOf(t, logs[0])
	r := m.NextReplica(2)
	if err := logs[0].Membership().AddMember(testContext(t), m, r); err != nil {
		t.Fatal(err)
	}
	logs = append(logs, openNodes(t, w.options(t.TempDir(), datadir.JoiningIdentity(r, "")))...)
	want = append(want, writeLarge(t, logs[0], "new", 5)...)
	catchUp(t, logs...)
	for _, l := range logs {
		wantBatches(t, l, want)
	}
	if installed(logs[1]) > 0 {
		t.Error("the new node got a snapshot, not the entries")
	}
	closeNodes(t, logs...)
}

func TestDamagedSpoolIsRefused(t *testing.T) {
	t.Parallel()
	image, _ := spooledImage(t)
	for name, damage := range map[string]func(path string) error{
		"missing": os.Remove,
		"cut off": func(path string) error { return os.Truncate(path, 500_000) },
		"a flipped bit": func(path string) error {
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			data[500_000] ^= 4
			return os.WriteFile(path, data, 0o644)
		},
	} {
		dir := filepath.Join(t.TempDir(), "damaged")
		copyTree(t, image, dir)
		path := filepath.Join(dir, "spools", "0")
		if err := damage(path); err != nil {
			t.Fatal(err)
		}
		l, err := Open(testContext(t), spoolOptions(dir))
		if err == nil {
			err = l.Close()
		}
		if damaged, ok := errors.AsType[*CorruptionError](err); !ok || damaged.Path != path {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// noLinks is a file system without hard links.
type noLinks struct{ vfs.FS }

func (noLinks) Link(string, string) error { return syscall.EPERM }

func TestBatchesNeedNoHardLinks(t *testing.T) {
	t.Parallel()
	o := spoolOptions(t.TempDir())
	o.FS = noLinks{vfs.Default}
	l := openTestLog(t, o)
	wantBatches(t, l, writeLarge(t, l, "b", 30))
	if segments, err := l.Segments(largeBatches); len(segments) != 2 || err != nil {
		t.Errorf("%d segments: %v", len(segments), err)
	}
}

// A writer who gives up may have its entry applied later, when the next one is encoded already.
func TestSpooledEntryOutlivesItsWriter(t *testing.T) {
	t.Parallel()
	o := spoolOptions(t.TempDir())
	fold, _ := o.Fold.(*mapFold)
	l := openTestLog(t, o)
	want := writeLarge(t, l, "first", 3)
	ctx, giveUp := context.WithCancel(testContext(t))
	goOn := make(chan struct{})
	fold.mu.Lock()
	fold.onCommit = func(Checkpoint) error {
		giveUp()
		<-goOn
		return nil
	}
	fold.mu.Unlock()
	_, err := l.Propose(ctx, batchOf(write{largeBatches, largeBatch("late")}))
	close(goOn)
	if !problem.Is(err, problem.Timeout) {
		t.Errorf("cancelled in flight: %v", err)
	}
	wantBatches(t, l, slices.Concat(want, []string{largeBatch("late")}, writeLarge(t, l, "last", 3)))
}

// A spooled entry whose outcome is unknown may be applied later from its buffer, so the sender must
// not encode the next entry there.
func TestBufferOfAnUnansweredSpooledEntryIsNotReused(t *testing.T) {
	t.Parallel()
	l := openTestLog(t, spoolOptions(t.TempDir()))
	writeLarge(t, l, "first", 3)
	p := l.groups()[0].newProposer()
	p.host, p.applies = deafHost{make(chan struct{}, 1)}, func(time.Duration) bool { return false }
	p.limits.timeout, p.limits.senders = time.Millisecond, 0 // the test acts as the sender
	p.start()
	w := &proposal{batch: batchOf(write{largeBatches, largeBatch("late")})}
	if err := p.enqueue(testContext(t), w); err != nil {
		t.Fatal(err)
	}
	var b bundle
	p.take(&b)
	p.encode(&b)
	if _, err := p.deliver(&b); !problem.Is(err, problem.Timeout) || b.entry != nil {
		t.Errorf("%v, and %d bytes are kept for the next entry", err, len(b.entry))
	}
}

// readSpools returns the contents of the spools below a data directory.
func readSpools(t *testing.T, disk vfs.FS, dir string) (all [][]byte) {
	t.Helper()
	names, err := disk.List(disk.PathJoin(dir, "spools"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		data, err := fileio.ReadFile(disk, disk.PathJoin(dir, "spools", name))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, data)
	}
	return all
}

// hasMissedPlace reports whether a spool has a place whose frame header was never written.
func hasMissedPlace(data []byte) bool { return bytes.Contains(data, make([]byte, spool.HeaderRoom)) }
