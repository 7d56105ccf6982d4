package raftstore

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
	"github.com/lni/vfs"
)

// A power loss after an orderly shutdown loses neither the term nor the vote, regardless of how
// many records tan has not synced.
func TestPowerLossAfterAStopInOrder(t *testing.T) {
	t.Parallel()
	for unsynced := range uint64(4) {
		disk := vfs.NewStrictMem()
		if err := disk.MkdirAll("/raft", 0o755); err != nil {
			t.Fatal(err)
		}
		root, err := disk.OpenDir("/")
		if err != nil {
			t.Fatal(err)
		}
		if err := root.Sync(); err != nil {
			t.Fatal(err)
		}
		db := openTan(t, disk)
		want := raftpb.State{Term: 3, Vote: 2}
		saveRaft(t, db, raftpb.Update{State: want})
		for i := uint64(1); i <= 10; i++ {
			want.Commit = i - 1
			saveRaft(t, db, raftpb.Update{EntriesToSave: []raftpb.Entry{{Index: i, Term: 3, Cmd: []byte("x")}}, State: want})
		}
		for range unsynced { // records that only advance the commit index
			want.Commit++
			saveRaft(t, db, raftpb.Update{State: want})
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
		disk.ResetToSyncedState()
		db = openTan(t, disk)
		got, err := db.ReadRaftState(1, 1, 0)
		if err != nil || got.State != want || got.EntryCount != 10 {
			t.Errorf("%d records not synced: %+v, %v; want %+v", unsynced, got, err, want)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func openTan(t *testing.T, disk vfs.FS) raftio.ILogDB {
	t.Helper()
	store := New(Options{Dir: "/raft"})
	store.fs.FS = disk
	c := config.NodeHostConfig{NodeHostDir: "/raft", Expert: config.ExpertConfig{FS: store.fs, LogDB: config.GetTinyMemLogDBConfig()}}
	db, err := logDBFactory{store}.Create(c, nil, []string{"/raft"}, []string{"/raft"})
	if err != nil {
		t.Fatal(err)
	}
	return db
}

func saveRaft(t *testing.T, db raftio.ILogDB, u raftpb.Update) {
	t.Helper()
	u.ShardID, u.ReplicaID = 1, 1
	if err := db.SaveRaftState([]raftpb.Update{u}, 1); err != nil {
		t.Fatal(err)
	}
}

// lostState is a log that has entries and neither term nor vote.
type lostState struct{ raftio.ILogDB }

func (lostState) ReadRaftState(uint64, uint64, uint64) (raftio.RaftState, error) {
	return raftio.RaftState{FirstIndex: 1, EntryCount: 10}, nil
}

func TestRaftLogWithoutTermIsRefused(t *testing.T) {
	t.Parallel()
	if _, err := newLogDB(lostState{}, New(Options{})).ReadRaftState(1, 1, 0); err == nil {
		t.Error("a node that may vote twice in a term starts")
	}
}

// countingDisk counts how often logs are synced.
type countingDisk struct {
	vfs.FS
	syncs atomic.Int64
}

type countedFile struct {
	vfs.File
	disk *countingDisk
}

func (f countedFile) Sync() error {
	f.disk.syncs.Add(1)
	return f.File.Sync()
}

func (d *countingDisk) Create(name string) (vfs.File, error) {
	f, err := d.FS.Create(name)
	if err != nil || !strings.HasSuffix(name, ".log") {
		return f, err
	}
	return countedFile{f, d}, nil
}

// Each write is synced once. The update that follows it only advances the commit index.
func TestOneSyncAWrite(t *testing.T) {
	t.Parallel()
	disk := &countingDisk{FS: vfs.NewMem()}
	if err := disk.MkdirAll("/raft", 0o755); err != nil {
		t.Fatal(err)
	}
	db := openTan(t, disk)
	saveRaft(t, db, raftpb.Update{State: raftpb.State{Term: 3, Vote: 2}})
	before := disk.syncs.Load()
	const writes = 10
	for i := uint64(1); i <= writes; i++ { // as dragonboat does it
		saveRaft(t, db, raftpb.Update{EntriesToSave: []raftpb.Entry{{Index: i, Term: 3, Cmd: []byte("x")}}})
		saveRaft(t, db, raftpb.Update{State: raftpb.State{Term: 3, Vote: 2, Commit: i}})
	}
	if got := disk.syncs.Load() - before; got != writes {
		t.Errorf("%d writes took %d syncs", writes, got)
	}
	saveRaft(t, db, raftpb.Update{State: raftpb.State{Term: 4, Commit: writes}})
	if got := disk.syncs.Load() - before; got != writes+1 {
		t.Errorf("a new term took %d syncs", got-writes)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	db = openTan(t, disk)
	defer db.Close()
	got, err := db.ReadRaftState(1, 1, 0)
	if want := (raftpb.State{Term: 4, Commit: writes}); err != nil || got.State != want || got.EntryCount != writes {
		t.Errorf("%+v, %v; want %+v", got, err, want)
	}
}
