package log

import (
	"sync"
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

func TestTimeoutNowIsRepeatedDuringLeaderTransfer(t *testing.T) {
	t.Parallel()
	var s timeoutNowRepeater
	for i, step := range []struct {
		m        raftpb.Message
		repeated bool
	}{
		{raftpb.Message{Type: raftpb.Heartbeat, Term: 5}, false},
		{raftpb.Message{Type: raftpb.TimeoutNow, Term: 5}, false},
		{raftpb.Message{Type: raftpb.Replicate, Term: 5}, false}, // carries only the commit index
		{raftpb.Message{Type: raftpb.Heartbeat, Term: 4}, false},
		{raftpb.Message{Type: raftpb.Heartbeat, Term: 5}, true},
		{raftpb.Message{Type: raftpb.Heartbeat, Term: 5}, true},
		{raftpb.Message{Type: raftpb.Replicate, Term: 5, Entries: make([]raftpb.Entry, 1)}, false},
		{raftpb.Message{Type: raftpb.Heartbeat, Term: 5}, false},
		{raftpb.Message{Type: raftpb.TimeoutNow, Term: 5}, false},
		{raftpb.Message{Type: raftpb.Heartbeat, Term: 6}, false},
		{raftpb.Message{Type: raftpb.Heartbeat, Term: 5}, false},
	} {
		if got := s.observe(&step.m); (got != nil) != step.repeated || got != nil && got.Type != raftpb.TimeoutNow {
			t.Errorf("message %d, %v of term %d: %+v is repeated", i, step.m.Type, step.m.Term, got)
		}
	}
}

// A node that receives TimeoutNow while it applies an entry starts an election afterward, without a
// second request.
func TestBusySuccessorStandsForElection(t *testing.T) {
	t.Parallel()
	logs := openThree(t, newNetwork(t, 3))
	writeTo(t, logs[0], 1)
	catchUp(t, logs...)
	first := leaderOf(t, logs)
	leader, successor := logs[first], logs[(first+1)%3]
	applying, goOn := make(chan struct{}), make(chan struct{})
	begin, release := sync.OnceFunc(func() { close(applying) }), sync.OnceFunc(func() { close(goOn) })
	defer release()
	fold := successor.options.Fold.(*mapFold)
	fold.mu.Lock()
	fold.onCommit = func(Checkpoint) error { begin(); <-goOn; return nil }
	fold.mu.Unlock()
	writeTo(t, leader, 1)
	<-applying

	var term uint64
	eventually(t, "the successor is asked", func() bool {
		_ = leader.host.RequestLeaderTransfer(uint64(firstGroup), uint64(successor.options.Identity.Replica)) // retried by the loop
		s := &successor.groups()[0].timeoutNow
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.pending != nil {
			term = s.pending.Term
		}
		return s.pending != nil
	})
	if _, err := leader.Barrier(testContext(t)); err != nil { // the successor ignores TimeoutNow meanwhile
		t.Fatal(err)
	}
	release()
	eventually(t, "a new leader is elected", func() bool { return successor.Leader().Term > term })
	closeNodes(t, logs...)
}
