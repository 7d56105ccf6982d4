package log

import (
	"testing"

	"github.com/lni/dragonboat/v4/raftpb"
)

func TestNonVoterDropsEntriesThatItCannotApply(t *testing.T) {
	t.Parallel()
	s := savedLog{limit: 100}
	s.open(0)
	entries := func(index uint64) []raftpb.Entry { return []raftpb.Entry{{Index: index, Cmd: make([]byte, 60)}} }
	s.add(&raftpb.Update{EntriesToSave: entries(1)})
	s.add(&raftpb.Update{EntriesToSave: entries(2)})
	next := &raftpb.Message{Type: raftpb.Replicate, LogIndex: 2, Entries: entries(3)}
	if s.hasRoom(next, 0) {
		t.Error("it takes more than its limit")
	}
	if !s.hasRoom(&raftpb.Message{Type: raftpb.Replicate, LogIndex: 0, Entries: entries(1)}, 0) {
		t.Error("a new leader cannot replace uncommitted entries")
	}
	if !s.hasRoom(&raftpb.Message{Type: raftpb.Heartbeat, Commit: 2}, 0) {
		t.Error("it does not learn what is committed")
	}
	if !s.hasRoom(next, 1) {
		t.Error("it takes nothing after it has applied an entry")
	}
}
