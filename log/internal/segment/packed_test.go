package segment

import (
	"bytes"
	"context"
	"fmt"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/internal/types"
)

// A batch is read as it was appended, and by readers of rows record by record: at once, or when
// something else refers to it much later.
func TestBatches(t *testing.T) {
	s := New(vfs.NewMem(), "segments", 700, FileLimits{Idle: 3, Max: 100}, lineBatches{})
	defer s.Close()
	a := NewAppender(s)
	entry := func(index types.Index, write func()) {
		a.Begin(index, int64(index), nil)
		write()
		a.FinishEntry()
		if _, err := a.Write(map[types.Partition]types.Offset{}); err != nil {
			t.Fatal(err)
		}
		a.Publish(&Cleaner{})
		a.Wake()
	}
	rows, batches := types.Partition{Table: 7, ID: 0}, types.Partition{Table: 7, ID: types.FirstBatches + 3}
	entry(1, func() {
		if o := a.AppendBatch(batches, 3, []byte("a\nb\nc")); o != 0 {
			t.Errorf("the first batch begins at %d", o)
		}
		a.AppendUnpacked(rows, types.BatchAt{Partition: batches.ID, Offset: 0, Count: 3})
		a.AppendBatch(batches, 2, []byte("later\nstill"))
		if a.changes != 3 { // or a stream of small records has a checkpoint made all the time
			t.Errorf("two batches and a reference count as %d changes", a.changes)
		}
	})
	entry(2, func() {
		a.Append(rows, []byte("plain"))
		a.AppendBatch(batches, 1, []byte("end"))
		if o := a.AppendUnpacked(rows, types.BatchAt{Partition: batches.ID, Offset: 3, Count: 2}); o != 4 {
			t.Errorf("the second batch's rows begin at %d", o)
		}
	})
	text := func(p types.Partition, from types.Offset) string {
		part, err := s.Partition(p)
		if err != nil {
			t.Fatal(err)
		}
		records, err := part.read(from, part.End(), 1<<20)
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
		if got := text(rows, types.Offset(from)); got != want {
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
	s := New(vfs.NewMem(), "segments", 700, FileLimits{Idle: 3, Max: 100}, lineBatches{})
	defer s.Close()
	id := types.Partition{Table: 7, ID: types.FirstBatches}
	rows, err := s.Partition(types.Partition{Table: 7, ID: 0})
	if err != nil {
		t.Fatal(err)
	}
	batches, err := s.Partition(id)
	if err != nil {
		t.Fatal(err)
	}
	a := NewAppender(s)
	a.Begin(1, 1, nil)
	a.Append(rows.id, []byte("first"))
	a.AppendUnpacked(rows.id, types.BatchAt{Partition: id.ID, Offset: a.AppendBatch(id, 1, []byte("a record")), Count: 1})
	a.FinishEntry()
	if _, err := a.Write(map[types.Partition]types.Offset{}); err != nil {
		t.Fatal(err)
	}
	var publishing sync.WaitGroup
	defer publishing.Wait()
	rows.mu.Lock() // nobody gets to see them
	defer rows.mu.Unlock()
	publishing.Go(func() { a.Publish(&Cleaner{}) })
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if err := batches.grown.wait(ctx, func() bool { return batches.end.Load() == 1 }); err != nil {
		t.Error("the batch has to wait for its rows")
	}
}

// Sequential reads return every record once and unpack every batch once, although they end inside
// batches and the batches are in different partitions.
func TestReadsThatEndInsideBatches(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection discards the remainder
	state := &countedBatches{}
	s := New(vfs.NewMem(), "segments", 1<<20, FileLimits{Idle: 3, Max: 100}, state)
	defer s.Close()
	const batches = 20
	a, rows := NewAppender(s), types.Partition{Table: 7}
	a.Begin(1, 1, nil)
	var want []string
	for i := range batches {
		first, id := len(want), types.Partition{Table: 7, ID: types.FirstBatches + types.PartitionID(i/2%3)}
		for range 1 + i*i*10 {
			want = append(want, fmt.Sprint("record ", len(want)))
		}
		count := uint32(len(want) - first)
		at := a.AppendBatch(id, count, []byte(strings.Join(want[first:], "\n")))
		a.AppendUnpacked(rows, types.BatchAt{Partition: id.ID, Offset: at, Count: count})
	}
	a.FinishEntry()
	if _, err := a.Write(map[types.Partition]types.Offset{}); err != nil {
		t.Fatal(err)
	}
	a.Publish(&Cleaner{})
	part, err := s.Partition(rows)
	if err != nil {
		t.Fatal(err)
	}
	for _, maxBytes := range []int{1, 1000, 50_000} {
		var all []Record
		for state.unpacked = 0; len(all) < len(want); {
			records, err := part.Read(types.Offset(len(all)), maxBytes)
			if n, _ := fitting(records, 0, maxBytes); err != nil || n == 0 || n < len(records) {
				t.Fatalf("a read of %d bytes has %d records: %v", maxBytes, len(records), err)
			}
			_ = append(records, Record{}) // it must not overwrite the remainder
			all = append(all, records...)
		}
		for i, r := range all {
			if r.Offset != types.Offset(i) || string(r.Data) != want[i] {
				t.Fatalf("record %d is %q at offset %d", i, r.Data, r.Offset)
			}
		}
		if state.unpacked != batches {
			t.Errorf("reads of %d bytes unpacked %d batches %d times", maxBytes, batches, state.unpacked)
		}
	}
	for _, from := range []types.Offset{500, 500, 502, 503} {
		if records, err := part.Read(from, 1); err != nil || string(records[0].Data) != want[from] {
			t.Errorf("offset %d has %v: %v", from, records, err)
		}
	}
}

// countedBatches counts the calls of Unpack.
type countedBatches struct {
	lineBatches
	unpacked int
}

func (c *countedBatches) Unpack(p types.Partition, batch []byte) ([][]byte, error) {
	c.unpacked++
	return c.lineBatches.Unpack(p, batch)
}

// lineBatches is an empty state whose batches have one record per line.
type lineBatches struct{ noBounds }

func (lineBatches) Unpack(_ types.Partition, batch []byte) ([][]byte, error) {
	return bytes.Split(bytes.Clone(batch), []byte("\n")), nil
}
