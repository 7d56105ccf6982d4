package log

import (
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A batch is read as it was appended, and by readers of rows record by record: at once, or when
// something else refers to it much later.
func TestBatches(t *testing.T) {
	r, err := openRig(vfs.NewMem())
	if err != nil {
		t.Fatal(err)
	}
	defer r.close()
	a := newAppender(r.store)
	entry := func(index Index, write func()) {
		a.begin(index, int64(index), nil)
		write()
		a.finishEntry()
		if _, err := a.write(map[Partition]Offset{}); err != nil {
			t.Fatal(err)
		}
		a.publish()
		a.wake()
	}
	rows, batches := Partition{7, 0}, Partition{7, FirstBatches + 3}
	entry(1, func() {
		if o := a.AppendBatch(batches, 3, []byte("a\nb\nc")); o != 0 {
			t.Errorf("the first batch begins at %d", o)
		}
		a.AppendUnpacked(rows, BatchAt{batches.ID, 0, 3})
		a.AppendBatch(batches, 2, []byte("later\nstill"))
		if a.changes != 3 { // or a stream of small records has a checkpoint made all the time
			t.Errorf("two batches and a reference count as %d changes", a.changes)
		}
	})
	entry(2, func() {
		a.Append(rows, []byte("plain"))
		a.AppendBatch(batches, 1, []byte("end"))
		if o := a.AppendUnpacked(rows, BatchAt{batches.ID, 3, 2}); o != 4 {
			t.Errorf("the second batch's rows begin at %d", o)
		}
	})
	text := func(p Partition, from Offset) string {
		part, err := r.store.partition(p)
		if err != nil {
			t.Fatal(err)
		}
		records, err := part.read(from, Offset(part.end.Load()), 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		var all []string
		for _, rec := range records {
			all = append(all, string(rec.Data))
		}
		return strings.Join(all, " ")
	}
	for from, want := range []string{"a b c plain later still", "b c plain later still", "c plain later still", "plain later still", "later still", "still"} {
		if got := text(rows, Offset(from)); got != want {
			t.Errorf("rows from %d: %q, want %q", from, got, want)
		}
	}
	if got := text(batches, 4); got != "later\nstill end" {
		t.Errorf("batches from 4: %q", got)
	}
}

// Rows are not seen before the batches that they lie in, although an entry may write rows of an
// older batch before it appends the next.
func TestBatchesAreSeenBeforeTheirRows(t *testing.T) {
	t.Parallel()
	r, err := openRig(vfs.NewMem())
	if err != nil {
		t.Fatal(err)
	}
	defer r.close()
	id := Partition{7, FirstBatches}
	rows, err := r.store.partition(Partition{7, 0})
	if err != nil {
		t.Fatal(err)
	}
	batches, err := r.store.partition(id)
	if err != nil {
		t.Fatal(err)
	}
	a := newAppender(r.store)
	a.begin(1, 1, nil)
	a.Append(rows.id, []byte("first"))
	a.AppendUnpacked(rows.id, BatchAt{id.ID, a.AppendBatch(id, 1, []byte("a record")), 1})
	a.finishEntry()
	if _, err := a.write(map[Partition]Offset{}); err != nil {
		t.Fatal(err)
	}
	var publishing sync.WaitGroup
	defer publishing.Wait()
	rows.mu.Lock() // nobody gets to see them
	defer rows.mu.Unlock()
	publishing.Go(func() { a.publish() })
	if err := batches.grown.wait(testContext(t), func() bool { return batches.end.Load() == 1 }); err != nil {
		t.Error("the batch has to wait for its rows")
	}
}
