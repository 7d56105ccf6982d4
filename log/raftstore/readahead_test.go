package raftstore

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lni/dragonboat/v4/raftpb"
	"github.com/lni/vfs"
)

// openingDisk counts how often logs are opened for reading.
type openingDisk struct {
	vfs.FS

	opens atomic.Int64
}

func (d *openingDisk) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if strings.HasSuffix(name, raftLogSuffix) {
		d.opens.Add(1)
	}
	return d.FS.Open(name, opts...)
}

func TestRaftLogIsNotOpenedForEachRecord(t *testing.T) {
	t.Parallel()
	disk := &openingDisk{FS: vfs.NewMem()}
	if err := disk.MkdirAll("/raft", 0o755); err != nil {
		t.Fatal(err)
	}
	const count = 3000
	rng := rand.New(rand.NewPCG(1, 2))
	want := make([][]byte, count+1)
	db := openTan(t, disk)
	for i := uint64(1); i <= count; i++ {
		size := 200 + rng.IntN(800)
		if i%500 == 250 {
			size = readAheadBytes + rng.IntN(tanBlock)
		}
		want[i] = bytes.Repeat([]byte{byte(i)}, size)
		saveRaft(t, db, raftpb.Update{
			EntriesToSave: []raftpb.Entry{{Index: i, Term: 1, Cmd: want[i]}}, State: raftpb.State{Term: 1, Vote: 1, Commit: i - 1},
		})
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	db = openTan(t, disk)
	defer db.Close()
	for next := uint64(1); next <= count; {
		entries, _, err := db.IterateEntries(nil, 0, 1, 1, next, count+1, 64<<20)
		if err != nil || len(entries) == 0 {
			t.Fatalf("from %d: %d entries, %v", next, len(entries), err)
		}
		for _, e := range entries {
			if e.Index != next || !bytes.Equal(e.Cmd, want[next]) {
				t.Fatalf("entry %d has index %d and %d bytes", next, e.Index, len(e.Cmd))
			}
			next++
		}
		saveRaft(t, db, raftpb.Update{State: raftpb.State{Term: 1, Vote: 1, Commit: count}}) // ends the step
	}
	if opens := disk.opens.Load(); opens > count/20 {
		t.Errorf("the log was opened %d times for %d records", opens, count)
	}
}
