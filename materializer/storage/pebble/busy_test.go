package pebble

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/materializer/storage"
)

// Partitions that get much have files of their own, also in a small flush that follows, and share
// them again once they are quiet. However many files a flush writes, it calls the hook once.
func TestBusyPartitionsHaveFilesOfTheirOwn(t *testing.T) {
	var hooked atomic.Int32
	b, err := Open(Options{Dir: "state", FS: vfs.NewMem(), BeforeDurable: func() error {
		hooked.Add(1)
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	partitions := []storage.PartitionName{"a", "b", "c", "d", "e"}
	for _, p := range partitions {
		if err := b.CreatePartition(p); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Sync(); err != nil {
		t.Fatal(err)
	}
	const much = 3 * busyBytes / 1000
	next, known := uint64(0), fileSpans(t, b)
	for i, round := range []struct {
		rows []int // of each partition
		want []string
	}{
		{[]int{1, much, much, 1, 1}, []string{"-a", "b-b", "c-c", "d-e"}},
		{[]int{1, 1, 1, 1, 1}, []string{"-a", "b-b", "c-c", "d-e"}},
		{[]int{1, 1, 1, 1, 1}, []string{"-e"}},
	} {
		hooked.Store(0)
		batch := b.NewBatch()
		for j, p := range partitions {
			for range round.rows[j] {
				next++
				batch.Put(p, binary.BigEndian.AppendUint64(nil, next), make([]byte, 1000))
			}
		}
		if err := errors.Join(batch.Commit(), b.Sync()); err != nil {
			t.Fatal(err)
		}
		var got []string
		for file, span := range fileSpans(t, b) {
			if known[file] == "" {
				got, known[file] = append(got, span), span
			}
		}
		if slices.Sort(got); !slices.Equal(got, round.want) || hooked.Load() != 1 {
			t.Errorf("round %d: files with the partitions %q after %d calls of the hook, want %q after one", i, got, hooked.Load(), round.want)
		}
	}
}

// Deletions that take turns among partitions, as those of TRUNCATE do, must not overlap the remaining rows.
func TestDeletionsMakePartitionsBusy(t *testing.T) {
	b, err := Open(Options{Dir: "state", FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	if err := errors.Join(b.CreatePartition("a"), b.CreatePartition("b"), b.Sync()); err != nil {
		t.Fatal(err)
	}
	batch := b.NewBatch()
	for i := range uint64(20_000) {
		batch.Delete("a", binary.BigEndian.AppendUint64(nil, i))
		batch.Delete("b", binary.BigEndian.AppendUint64(nil, i))
	}
	if err := errors.Join(batch.Commit(), b.Sync()); err != nil {
		t.Fatal(err)
	}
	if _, end, _ := b.busy.span(appendKey(nil, "a", nil)); end == nil || bytes.Compare(end, appendKey(nil, "b", nil)) > 0 {
		t.Errorf("a file with deletions of a ends at %q", end)
	}
}

// fileSpans returns the first and the last partition of each file, by its number.
func fileSpans(t *testing.T, b *Backend) map[uint64]string {
	t.Helper()
	levels, err := b.db.SSTables()
	if err != nil {
		t.Fatal(err)
	}
	spans := map[uint64]string{}
	for _, file := range slices.Concat(levels...) {
		first, _, _ := bytes.Cut(file.Smallest.UserKey, []byte{0})
		last, _, _ := bytes.Cut(file.Largest.UserKey, []byte{0})
		spans[uint64(file.FileNum)] = string(first) + "-" + string(last)
	}
	return spans
}
