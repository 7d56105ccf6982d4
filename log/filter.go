package log

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/log/raftstore"
)

// savedLog tracks what this node has saved in the Raft log of one group, so that two kinds of
// message from the leader can be kept from dragonboat. Safe for concurrent use.
type savedLog struct {
	end savedEnd

	mu      sync.Mutex
	opened  bool
	highest Index       // that the log has had since it was opened
	pending []savedPart // saved and not applied, oldest first; only while limit > 0
	bytes   int64       // of pending
	limit   int64       // of bytes; 0: none
}

type savedPart struct {
	last  Index
	bytes int64
}

// open records where the log ends at the start.
func (s *savedLog) open(last Index) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.opened, s.highest = true, max(s.highest, last)
}

// last returns the highest index that the log has had.
func (s *savedLog) last() Index {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.highest
}

// add records an update that was saved.
func (s *savedLog) add(u *raftpb.Update) {
	defer s.end.add(u) // last, because it releases messages
	part := savedPart{last: Index(u.Snapshot.Index)}
	for i := range u.EntriesToSave {
		e := &u.EntriesToSave[i]
		part.last, part.bytes = Index(e.Index), part.bytes+int64(len(e.Cmd))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.highest = max(s.highest, part.last)
	if s.limit > 0 && part.bytes > 0 {
		s.pending, s.bytes = append(s.pending, part), s.bytes+part.bytes
	}
}

// rolledBack returns an error if m shows that the log lacks entries that this replica has
// acknowledged: a heartbeat commits only those. dragonboat would panic.
func (s *savedLog) rolledBack(m *raftpb.Message) error {
	if m.Type != raftpb.Heartbeat {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.opened || Index(m.Commit) <= s.highest {
		return nil
	}
	return fmt.Errorf("the data directory is older than this node's last run, as after a disk snapshot was put back: the raft log of group %d ends at "+
		"index %d, but the node has acknowledged index %d; run \"kalam cluster replace %d\" against another node, "+
		"move the directory aside, and start again with an empty one",
		m.ShardID, s.highest, m.Commit, ReplicaID(m.To).Node())
}

// hasRoom reports whether the entries of m may be taken, if all up to applied are applied. When a
// replica has too many unapplied entries, dragonboat makes the leader refuse writes. A replica that
// does not vote must not cause that, so it drops new entries, and the leader sends them again.
func (s *savedLog) hasRoom(m *raftpb.Message, applied Index) bool {
	if m.Type != raftpb.Replicate || len(m.Entries) == 0 {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.pending) > 0 && s.pending[0].last <= applied {
		s.pending, s.bytes = s.pending[1:], s.bytes-s.pending[0].bytes
	}
	return s.bytes <= s.limit || Index(m.LogIndex) < s.highest // these may replace uncommitted ones
}

// admits reports whether a message may go on to dragonboat, as far as the saved log and the
// disk are concerned.
func (g *group) admits(m *raftpb.Message) bool {
	if ReplicaID(m.To) != g.self {
		return true // dragonboat ignores it
	}
	if err := g.saved.rolledBack(m); err != nil {
		g.rolledBack.Store(true)
		g.log.failure.Fail(err)
	}
	if err := g.saved.end.conflict(m); err != nil {
		g.log.MarkDiverged(err.Error())
		return false
	}
	applied := g.store.Applied()
	return !g.rolledBack.Load() && g.saved.hasRoom(m, applied) && g.diskAdmission.Admits(m, applied)
}

// installLimiter limits the entries that a node accepts while it installs a replica. dragonboat
// holds those entries in memory, and makes the leader reject all writes if there are too many. The
// node therefore drops the excess, and the leader sends it again after the installation.
type installLimiter struct {
	limit      int64 // bytes
	installing atomic.Bool
	admitted   atomic.Int64 // bytes since the installation began
}

func (i *installLimiter) begin() {
	i.admitted.Store(0)
	i.installing.Store(true)
}

func (i *installLimiter) end() { i.installing.Store(false) }

// admits reports whether m may be passed to dragonboat.
func (i *installLimiter) admits(m *raftpb.Message) bool {
	if m.Type != raftpb.Replicate || !i.installing.Load() {
		return true
	}
	size := int64(0)
	for _, e := range m.Entries {
		size += int64(len(e.Cmd)) + raftstore.EntryOverhead
	}
	return i.admitted.Load() <= i.limit && i.admitted.Add(size) <= i.limit
}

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
