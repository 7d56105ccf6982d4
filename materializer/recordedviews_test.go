package materializer

import (
	"compress/gzip"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// recordedViews reads a log that query.TestEveryOperator has written. Never record a file again:
// add another for a new plan version.
func recordedViews(t *testing.T) [][][]byte { return recordedLog(t, "testdata/views-1.log.gz") }

func recordedLog(t *testing.T, name string) (entries [][][]byte) {
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := io.ReadAll(z)
	if err != nil {
		t.Fatal(err)
	}
	for d := (codec.Decoder{Src: raw}); len(d.Src) > 0; {
		entries = append(entries, [][]byte{d.Bytes()})
	}
	return entries
}

// userDigest hashes the changes and the feature state of all tables that users have created.
func (l *ledger) userDigest() string {
	h := sha256.New()
	for _, t := range l.m.Catalog().Tables() {
		for p := 0; t.ID >= catalog.FirstUserTable && p < t.Partitions; p++ {
			for _, r := range l.all[log.Partition{Table: t.ID, ID: log.PartitionID(p)}] {
				fmt.Fprintf(h, "%d %d %d %d %x\n", t.ID, p, r.Offset, r.Index, r.Data)
			}
		}
		for _, name := range featurePartitions(t) {
			for e, err := range l.m.backend.Scan(name, storage.Range{}) {
				fmt.Fprintf(h, "%s %x %x %v\n", name, e.Key, e.Value, err)
			}
		}
	}
	return fmt.Sprintf("%d derived tables, %x", len(l.m.Catalog().DerivedTables()), h.Sum(nil)[:16])
}

// TestRecordedViews requires the same bytes in every release, and for any division into steps.
func TestRecordedViews(t *testing.T) {
	for name, want := range map[string]string{
		"testdata/views-1.log.gz": "30 derived tables, 0faecfbb9dce13375a82e767722c8d1b",
		"testdata/views-2.log.gz": "36 derived tables, bed77243b3b1a04f67f3a794a49e9571",
	} {
		entries := recordedLog(t, name)
		for _, size := range []int{1, 7, len(entries)} {
			if got := replayInSteps(t, entries, size).userDigest(); got != want {
				t.Errorf("%s in steps of %d entries: %s", name, size, got)
			}
		}
	}
}

func replayInSteps(t *testing.T, entries [][][]byte, size int) *ledger {
	l := newLedger(t)
	for step := range slices.Chunk(entries, size) {
		s := l.begin()
		for _, e := range step {
			s.entry(e...)
		}
		s.commit()
	}
	return l
}

// TestLookupsDoNotDependOnSteps replays a log of query.TestRandomLookupJoins. In a large step, the joins
// read rows and index entries that are not committed.
func TestLookupsDoNotDependOnSteps(t *testing.T) {
	entries := recordedLog(t, "testdata/lookups.log.gz")
	want := replayInSteps(t, entries, 1).userDigest()
	for _, size := range []int{7, 100, len(entries)} {
		if got := replayInSteps(t, entries, size).userDigest(); got != want || !strings.HasPrefix(got, "11 derived") {
			t.Errorf("steps of %d entries: %s, want %s", size, got, want)
		}
	}
}

// TestViewsAcrossCrashes crashes again and again, and continues from what has survived.
func TestViewsAcrossCrashes(t *testing.T) {
	suite.Long(t)
	entries, rng := recordedViews(t), rand.New(rand.NewPCG(5, 6))
	whole, r := openRig(t, vfs.NewCrashableMem()), openRig(t, vfs.NewCrashableMem())
	whole.run(entries, 0, func(int) {})
	for done := 0; done < len(entries); {
		if rng.IntN(2) == 0 {
			r.m.Sync()
		}
		crashed := r.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rng})
		r.m.Close()
		r, done = openRig(t, crashed), min(len(entries), done+1+rng.IntN(8))
		r.run(entries[:done], int(r.index), func(int) {})
	}
	if !slices.Equal(dumpState(t, r.m), dumpState(t, whole.m)) {
		t.Error("the crashes have changed the state")
	}
}

func TestVerifyFindsAWrongView(t *testing.T) {
	r := openRig(t, vfs.NewCrashableMem())
	r.run(recordedViews(t), 0, func(int) {})
	view, err := r.m.Catalog().Table(catalog.DefaultNamespace, "m4") // it always has one row
	if err != nil {
		t.Fatal(err)
	}
	differences := func() string {
		v, err := r.m.View()
		if err != nil {
			t.Fatal(err)
		}
		defer v.Close()
		_, diffs, err := Verify(t.Context(), v, r.ledger, nil)
		return fmt.Sprint(diffs, err)
	}
	if got := differences(); got != "[] <nil>" {
		t.Fatal(got)
	}
	for p := range log.PartitionID(view.Partitions) {
		r.m.backend.DropPartition(view.StatePartition(p))
		r.m.backend.CreatePartition(view.StatePartition(p))
	}
	if got := differences(); !strings.Contains(got, "its 0 rows differ from the 1 rows of its query") {
		t.Error(got)
	}
}

// TestViewBacklogDelaysWrites magnifies the backlogs that occur in a recorded log.
func TestViewBacklogDelaysWrites(t *testing.T) {
	l := newLedger(t)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	seen := map[bool]bool{}
	for _, e := range recordedViews(t) {
		s := l.begin()
		s.entry(e...)
		s.commit()
		w := &Writer{throttle: admission.NewThrottle(nil, func(id log.TableID) admission.Debt {
			debt := l.m.debt(id, func(*catalog.Table) admission.Debt { return admission.Debt{} })
			debt.Ratio *= 1e12
			return debt
		})}
		for _, table := range l.m.Catalog().Tables() {
			write := func(op mutation.Op) error {
				return w.awaitBackgroundWork(ended, []*mutation.Batch{{Mutations: []mutation.Mutation{{Op: op, Partition: log.Partition{Table: table.ID}}}}})
			}
			behind := l.m.readiness.Backlog(table.ID) > 0
			if problem.Is(write(mutation.Insert), problem.Cancelled) != behind || write(mutation.Advance) != nil {
				t.Fatalf("%s: only rows must wait, and only for a backlog; it has one: %t", table.QualifiedName(), behind)
			}
			seen[behind] = true
		}
		if len(seen) == 2 {
			return
		}
	}
	t.Error("no table had a backlog")
}
