package log

import (
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/internal/entry"
	"kalamlog.dev/kalam/log/internal/replica"
)

func TestPreviewDescribesEntriesAsApplyDoes(t *testing.T) {
	batches := [][]byte{batchOf(write{p: Partition{Table: 1}, data: "a"})}
	const now = 1_000_000
	reset := entry.Reset(now)
	entries := []entry.Committed{
		{Index: 1, Data: entry.Append(nil, now+(365*24*time.Hour).Microseconds(), batches)},
		{Index: 2, Data: reset},
		{Index: 3, Data: entry.Append(nil, now+1, batches)},
	}
	describe := func(run func(*replica.Replica) error) (all []EntryMeta) {
		r, err := openRig(vfs.NewMem())
		if err != nil {
			t.Fatal(err)
		}
		defer r.close()
		r.fold.onApply = func(m EntryMeta) { all = append(all, m) }
		if err := run(r.replica); err != nil {
			t.Fatal(err)
		}
		return all
	}
	applied := describe(func(r *replica.Replica) error {
		_, err := r.Apply(entries)
		return err
	})
	previewed := describe(func(r *replica.Replica) error { return r.Preview(entries) })
	if len(applied) != 2 || applied[1].Resets.Last() != now {
		t.Fatalf("apply: %+v, want two batches, the second after a reset", applied)
	}
	if !slices.Equal(previewed, applied) {
		t.Errorf("preview: %+v\napply: %+v", previewed, applied)
	}
}
