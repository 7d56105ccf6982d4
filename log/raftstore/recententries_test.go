package raftstore

import (
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/lni/dragonboat/v4/raftpb"
)

// The cache returns the same entries as tan, including after a new leader replaces entries and
// after compaction.
func TestRecentEntriesAreThoseOfTheLog(t *testing.T) {
	t.Parallel()
	db := openTanIn(t, filepath.Join(t.TempDir(), "host", "1"))
	defer db.Close()
	l := db.(*logDB)
	l.store.options.Peers = true
	rnd := rand.New(rand.NewPCG(1, 2))
	next, term, removed := uint64(1), uint64(1), uint64(0)
	fromMemory := 0
	for range 600 {
		switch draw := rnd.IntN(20); {
		case draw == 0 && next > removed+20: // another leader replaces the last ones
			term++
			next -= 1 + rnd.Uint64N(10)
		case draw == 1 && next > removed+40:
			removed = next - 30
			if err := l.ILogDB.RemoveEntriesTo(1, 1, removed); err != nil {
				t.Fatal(err)
			}
			l.recentOf(1).removeTo(removed)
		}
		u := raftpb.Update{State: raftpb.State{Term: term, Vote: 1, Commit: removed}}
		for range 1 + rnd.IntN(5) {
			u.EntriesToSave = append(u.EntriesToSave, raftpb.Entry{Index: next, Term: term, Type: raftpb.EncodedEntry, Key: next, Cmd: make([]byte, 1+rnd.IntN(30_000))})
			next++
		}
		saveRaft(t, db, u)
		low := removed + 1 + rnd.Uint64N(next-removed-1)
		high, maxSize := low+1+rnd.Uint64N(next-low), 1+rnd.Uint64N(200_000)
		got, size, known := l.recentOf(1).read(nil, 0, low, high, maxSize)
		want, wantSize, err := l.ILogDB.IterateEntries(nil, 0, 1, 1, low, high, maxSize)
		if err != nil {
			t.Fatal(err)
		}
		if known {
			fromMemory++
		}
		if known && (size != wantSize || !reflect.DeepEqual(got, want)) {
			t.Fatalf("%d to %d, at most %d bytes: %d entries, %d bytes; tan has %d, %d bytes", low, high, maxSize, len(got), size, len(want), wantSize)
		}
	}
	if fromMemory < 300 {
		t.Errorf("%d of 600 reads were from memory", fromMemory)
	}
	if r := l.recentOf(1); r.bytes > recentBytes {
		t.Errorf("%d bytes are kept", r.bytes)
	}
}
