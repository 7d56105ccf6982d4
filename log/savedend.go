package log

import (
	"context"
	"fmt"
	"sync"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// savedEnd tracks the durable end of one group's Raft log. Safe for concurrent use.
type savedEnd struct {
	mu      sync.Mutex
	state   raftpb.State  // the current term and the commit index
	index   uint64        // of the last entry
	term    uint64        // of the last entry
	changed chan struct{} // closed by the next save; nil while no message waits
}

// add records an update that was saved.
func (s *savedEnd) add(u *raftpb.Update) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !raftpb.IsEmptyState(u.State) {
		s.state = u.State
	}
	if n := len(u.EntriesToSave); n > 0 {
		s.index, s.term = u.EntriesToSave[n-1].Index, u.EntriesToSave[n-1].Term
	} else if u.Snapshot.Index > 0 {
		s.index, s.term = u.Snapshot.Index, u.Snapshot.Term
	}
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// next returns the index after the last saved entry.
func (s *savedEnd) next() Index {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Index(s.index + 1)
}

// await returns when this node has saved the term of an outgoing message, and the entries that the
// message commits.
func (s *savedEnd) await(ctx context.Context, m *raftpb.Message) error {
	for {
		changed := s.pending(m)
		if changed == nil {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// pending returns nil if m may be sent, and otherwise a channel that the next save closes.
func (s *savedEnd) pending(m *raftpb.Message) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.Term <= s.state.Term && m.Commit <= s.index {
		return nil
	}
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

// conflict returns an error if an incoming message proves that the leader lacks the last entry of
// this log, although this node knows that entry as committed. dragonboat would reject the leader's
// entries forever. The terms of a log never decrease, so any entry of the leader can be the proof.
func (s *savedEnd) conflict(m *raftpb.Message) error {
	if m.Type != raftpb.Replicate {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state.Commit < s.index || m.Term < s.state.Term { // a former leader may have other entries
		return nil
	}
	index, term := m.LogIndex, m.LogTerm
	for i := 0; i < len(m.Entries) && m.Entries[i].Index <= s.index; i++ {
		index, term = m.Entries[i].Index, m.Entries[i].Term
	}
	if index <= s.index && term > s.term || index >= s.index && term < s.term {
		return fmt.Errorf("it has committed entry %d:%d in term %d, which the leader does not have",
			m.ShardID, s.index, s.term)
	}
	return nil
}

// savedFirstLink is a connection that sends no Replicate message before this node has saved what
// the message relies on. dragonboat sends these messages before it saves, and all others afterward.
//
// That is safe with several voters, because commits and elections need the response to an earlier
// message, so their messages never wait here. A sole voter commits an entry, and elects itself,
// within one step. After a crash, it could reuse an index that another node has applied, or a term
// in which another node has received different entries.
type savedFirstLink struct {
	raftio.IConnection
	ctx    context.Context // ends when the transport closes; SendMessageBatch takes none
	groups func() groups
}

// SendMessageBatch implements raftio.IConnection.
func (l savedFirstLink) SendMessageBatch(b raftpb.MessageBatch) error {
	for i := range b.Requests {
		m := &b.Requests[i]
		g := l.groups()[m.ShardID-1]
		g.reigns.observe(m, true)
		if m.Type != raftpb.Replicate || ReplicaID(m.From) != g.self {
			continue
		}
		if err := g.saved.end.await(l.ctx, m); err != nil {
			return err
		}
	}
	return l.IConnection.SendMessageBatch(b)
}
