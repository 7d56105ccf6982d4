package log

import (
	"context"
	"errors"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
)

// tailOf returns what a tail of table 1 gives from a position to the end.
func tailOf(t *testing.T, l *Log, from Position) []Record {
	t.Helper()
	tail, err := l.Tail(1, 2, from)
	if err != nil {
		t.Fatalf("tail from %s: %v", from, err)
	}
	defer tail.Close()
	ended, cancel := context.WithCancel(testContext(t))
	cancel()
	var all []Record
	for {
		records, err := tail.Next(ended, 1<<20)
		if errors.Is(err, context.Canceled) {
			return all
		}
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, records...)
	}
}

func TestPositionsOfMoments(t *testing.T) {
	t.Parallel()
	o := testOptions(t.TempDir())
	o.SegmentBytes = 2 << 10
	l := openTestLog(t, o)
	a, b := Partition{Table: 1, ID: 0}, Partition{Table: 1, ID: 1}
	for i := range 60 {
		writes := []write{{a, strings.Repeat("x", 200)}, {Partition{Table: 2, ID: 0}, "another table's"}}
		if i%7 == 0 {
			writes = append(writes, write{b, "y"}, write{b, "z"})
		}
		if _, err := l.Propose(testContext(t), batchOf(writes...)); err != nil {
			t.Fatal(err)
		}
	}
	since := func(micros int64) Position {
		t.Helper()
		at, err := l.PositionAtTime(1, 2, micros)
		if err != nil {
			t.Fatal(err)
		}
		return at
	}
	all := tailOf(t, l, Position{})
	if len(all) != 78 {
		t.Fatalf("%d changes", len(all))
	}
	for _, r := range all {
		want := 0
		for _, x := range all {
			if x.Timestamp >= r.Timestamp {
				want++
			}
		}
		if got := tailOf(t, l, since(r.Timestamp)); len(got) != want || got[0].Timestamp != r.Timestamp {
			t.Fatalf("%d changes from %d on, want %d", len(got), r.Timestamp, want)
		}
	}
	if got := tailOf(t, l, since(all[len(all)-1].Timestamp+1)); len(got) != 0 {
		t.Errorf("%d changes of the future", len(got))
	}
	if at, err := l.Earliest(1, 2); err != nil || !at.IsZero() {
		t.Errorf("a whole log begins at %s, %v", at, err)
	}

	deleteBefore(t, l, a, 20)
	at, err := l.Earliest(1, 2)
	if err != nil {
		t.Fatal(err)
	}
	kept := tailOf(t, l, at)
	if kept[0].Partition != a || kept[0].Offset != 20 {
		t.Errorf("the earliest change is %d of partition %d", kept[0].Offset, kept[0].Partition.ID)
	}
	if _, err := l.Tail(1, 2, since(all[3].Timestamp)); !problem.Is(err, problem.Trimmed) {
		t.Errorf("from a time whose changes are gone: %v", err)
	}
	if late := kept[5].Timestamp; tailOf(t, l, since(late))[0].Timestamp != late {
		t.Error("a time behind the start is not found")
	}
}
