package raftstore

import (
	"path/filepath"
	"testing"

	"github.com/lni/dragonboat/v4/raftpb"
)

// This test fails if a new release of dragonboat moves its buffers, which would slow down large
// writes.
func TestTanEncodesInLentBuffers(t *testing.T) {
	t.Parallel()
	db, _ := openTanIn(t, filepath.Join(t.TempDir(), "host", "1")).(*logDB)
	defer db.Close()
	if len(db.buffers) < engineWorkers {
		t.Fatalf("tan has %d buffers", len(db.buffers))
	}
	own := len(db.buffers[0])
	updates := []raftpb.Update{{ShardID: 1, ReplicaID: 1, EntriesToSave: []raftpb.Entry{{Index: 1, Term: 1, Cmd: make([]byte, own+1)}}}}
	updates[0].EntriesToSave[0].Cmd[own] = 7
	back := db.buffers.lend(1, updates)
	lent := db.buffers[0]
	clear(lent)
	if err := db.ILogDB.SaveRaftState(updates, 1); err != nil || len(lent) <= own || isZero(lent) {
		t.Errorf("tan has not used a buffer of %d bytes, %v", len(lent), err)
	}
	if back(); len(db.buffers[0]) != own {
		t.Errorf("tan keeps %d bytes", len(db.buffers[0]))
	}
}
