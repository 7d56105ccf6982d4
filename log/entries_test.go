package log

import (
	"errors"
	"strings"
	"testing"
)

// Spooled entries outlast checkpoints and a restart, until they are released or exceed the limit.
func TestKeptEntries(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	open := func() *Log {
		o := spoolOptions(dir)
		o.KeepBytes = 8 << 20
		return openTestLog(t, o)
	}
	l := open()
	want := writeLarge(t, l, "kept", 20)
	end := l.Position().Part(1).Index
	if err := errors.Join(l.Checkpoint(testContext(t)), l.Close()); err != nil {
		t.Fatal(err)
	}
	l = open()
	checkpoint := func() {
		writeLarge(t, l, "later", 1)
		if err := l.Checkpoint(testContext(t)); err != nil {
			t.Fatal(err)
		}
	}
	checkpoint()
	checkpoint()
	for after := Index(0); after < end; {
		entries, last, err := l.Entries(1, after, end)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			if !strings.Contains(string(e.Data), want[0]) {
				t.Fatalf("entry %d lacks its batch", e.Index)
			}
			want = want[1:]
		}
		after = last
	}
	if len(want) > 0 {
		t.Errorf("%d batches are missing", len(want))
	}
	awaitRemoval := func(index Index) {
		for range 100 {
			if _, _, err := l.Entries(1, index-1, index); errors.Is(err, ErrCompacted) {
				return
			}
			checkpoint()
		}
		t.Fatalf("entry %d is still kept", index)
	}
	l.KeepFrom(PositionOf(Part{Group: 1, Index: end}))
	awaitRemoval(end - 1)
	if _, _, err := l.Entries(1, end-1, end); err != nil {
		t.Error(err)
	}
	awaitRemoval(end)
}
