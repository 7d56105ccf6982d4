package log

import (
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestPreviewDescribesEntriesAsApplyDoes(t *testing.T) {
	batches := [][]byte{batchOf(write{p: Partition{Table: 1}, data: "a"})}
	const now = 1_000_000
	reset := appendEntry(nil, now, nil)
	reset[0] = resetVersion
	entries := []committed{
		{1, appendEntry(nil, now+(365*24*time.Hour).Microseconds(), batches)},
		{2, reset},
		{3, appendEntry(nil, now+1, batches)},
	}
	describe := func(run func(*replica) error) (all []EntryMeta) {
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
	applied := describe(func(r *replica) error {
		_, err := r.apply(entries)
		return err
	})
	previewed := describe(func(r *replica) error { return (&group{replica: r}).preview(entries) })
	if len(applied) != 2 || applied[1].Resets.Last() != now {
		t.Fatalf("apply: %+v, want two batches, the second after a reset", applied)
	}
	if !slices.Equal(previewed, applied) {
		t.Errorf("preview: %+v\napply: %+v", previewed, applied)
	}
}
