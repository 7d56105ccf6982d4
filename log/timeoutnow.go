package log

import (
	"sync"

	"github.com/lni/dragonboat/v4/raftpb"
)

// timeoutNowRepeater repeats a leader's TimeoutNow message, which asks this node to start an
// election immediately. dragonboat ignores the message while the node has a committed entry to
// apply, which is usually the case under load, but the leader still rejects writes for one election
// timeout. The message is therefore delivered again with each heartbeat of that leader. When the
// leader sends new entries, it has abandoned the transfer, and the repetition stops.
type timeoutNowRepeater struct {
	mu      sync.Mutex
	pending *raftpb.Message
}

// observe records a message addressed to this node. It returns the TimeoutNow message to deliver to
// dragonboat before m, or nil.
func (s *timeoutNowRepeater) observe(m *raftpb.Message) *raftpb.Message {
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
