package raftstore

import (
	"math"
	"testing"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// evenLog has an entry of the same size at every index. Like tan, it stops after the entry that
// exceeds the limit.
type evenLog struct {
	raftio.ILogDB
	bytes uint64
}

func (e evenLog) IterateEntries(entries []raftpb.Entry, size, _, _, low, high, maxSize uint64) ([]raftpb.Entry, uint64, error) {
	for i := low; i < high && (maxSize == 0 || size <= maxSize); i++ {
		entries, size = append(entries, raftpb.Entry{Index: i}), size+e.bytes
	}
	return entries, size, nil
}

// Reads are limited regardless of how far a follower lags. dragonboat is told that more entries
// exist if and only if they do.
func TestRaftLogIsReadInParts(t *testing.T) {
	t.Parallel()
	const maxSize = 64 << 20
	for _, c := range []struct {
		bytes, high, maxSize uint64
		entries              int
		more                 bool
	}{
		{bytes: 512 << 10, high: 100, maxSize: maxSize, entries: 5, more: true},
		{bytes: 512 << 10, high: 4, maxSize: maxSize, entries: 3},
		{bytes: 512 << 10, high: 100, maxSize: 1 << 20, entries: 3, more: true},
		{bytes: 512 << 10, high: 2, maxSize: 0, entries: 1},
		{bytes: 100, high: 5000, maxSize: maxSize, entries: maxReadEntries, more: true},
		{bytes: 100, high: 1 + maxReadEntries, maxSize: maxSize, entries: maxReadEntries},
		{bytes: 100, high: 5000, maxSize: math.MaxUint64, entries: 4999},
	} {
		entries, size, err := newLogDB(evenLog{bytes: c.bytes}, New(Options{})).IterateEntries(nil, 0, 1, 1, 1, c.high, c.maxSize)
		if err != nil || len(entries) != c.entries || c.maxSize > 0 && size > c.maxSize != c.more {
			t.Errorf("up to %d, at most %d bytes: %d entries, %d bytes, %v", c.high, c.maxSize, len(entries), size, err)
		}
	}
}

func (evenLog) SaveRaftState([]raftpb.Update, uint64) error { return nil }

// A leader must not read a follower's whole backlog in one step, because it sends no heartbeats meanwhile.
func TestOneLongReadInEachStep(t *testing.T) {
	t.Parallel()
	const maxSize = 64 << 20
	db := newLogDB(evenLog{bytes: 100}, New(Options{}))
	read := func(group, high uint64, want int, more bool) {
		t.Helper()
		entries, size, err := db.IterateEntries(nil, 0, group, 1, 1, high, maxSize)
		if err != nil || len(entries) != want || size > maxSize != more {
			t.Errorf("got %d entries, %d bytes, %v; want %d entries", len(entries), size, err, want)
		}
	}
	read(1, 5000, maxReadEntries, true)
	read(1, 5000, maxRepeatEntries, true)
	read(1, 1+maxRepeatEntries, maxRepeatEntries, false)
	read(2, 5000, maxReadEntries, true)
	if err := db.SaveRaftState([]raftpb.Update{{ShardID: 1}}, 0); err != nil {
		t.Fatal(err)
	}
	read(1, 5000, maxReadEntries, true)
	read(2, 5000, maxRepeatEntries, true)
}
