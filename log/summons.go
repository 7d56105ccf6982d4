package log

import (
	"sync"

	"github.com/lni/dragonboat/v4/raftpb"
)

// summons is a leader's request that this node stand for election at once. dragonboat ignores it while
// the node has a committed entry to apply, which under load it mostly has, and the leader takes no
// writes for an election time all the same. So the request is repeated with each heartbeat of that
// leader, until it sends new entries: then it has given up.
type summons struct {
	mu      sync.Mutex
	pending *raftpb.Message
}

// hear notes a message for this node. It returns the request if dragonboat is to get it before m, else
// nil.
func (s *summons) hear(m *raftpb.Message) *raftpb.Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case m.Type == raftpb.TimeoutNow:
		s.pending = new(*m)
	case s.pending == nil || m.Term < s.pending.Term:
	case m.Term > s.pending.Term || m.Type == raftpb.Replicate && len(m.Entries) > 0:
		s.pending = nil
	case m.Type == raftpb.Heartbeat:
		return s.pending
	}
	return nil
}
