package space

import (
	"sync"
	"sync/atomic"

	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/log/internal/types"
)

const (
	// maxSmallMessage is the maximum size of the entries in a message that is admitted on a full
	// disk, and smallMessageQuota is the total size of such messages, in bytes. They allow a node
	// that is otherwise up to date to apply a DROP or to start.
	maxSmallMessage   = 64 << 10
	smallMessageQuota = 1 << 20
)

// admitted describes the entries of one message.
type admitted struct {
	last  types.Index
	bytes int64
}

// Admission decides which incoming entries of a group fit on the disk. It is safe for
// concurrent use.
type Admission struct {
	Space *Space

	Dropped   atomic.Bool   // entries were dropped since the last reset
	Committed atomic.Uint64 // the last known commit index of the leader

	mu      sync.Mutex
	pending []admitted // admitted but not applied, oldest first
	small   int64      // bytes of small messages admitted since the disk became full
}

// Admits reports whether m may be passed to dragonboat. applied is the group's applied index.
func (s *Admission) Admits(m *raftpb.Message, applied types.Index) bool {
	size := int64(0)
	for i := range m.Entries {
		if m.Entries[i].Type != raftpb.ConfigChangeEntry {
			size += int64(len(m.Entries[i].Cmd))
		}
	}
	if m.Type == raftpb.Propose {
		return s.Space.canStore(size) || s.Space.arePeersFull() // if peers are full, only writes that free space arrive
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.pending) > 0 && s.pending[0].last <= applied {
		s.Space.unapplied.Add(-s.pending[0].bytes)
		s.pending = s.pending[1:]
	}
	if m.Type != raftpb.Replicate {
		return true
	}
	s.Committed.Store(m.Commit)
	if size == 0 {
		return true
	}
	if !s.fitsLocked(size) {
		s.Dropped.Store(true)
		return false
	}
	last := types.Index(m.LogIndex) + types.Index(len(m.Entries))
	if n := len(s.pending); last > applied && (n == 0 || last > s.pending[n-1].last) {
		s.pending = append(s.pending, admitted{last: last, bytes: size})
		s.Space.unapplied.Add(size)
	}
	return true
}

func (s *Admission) fitsLocked(size int64) bool {
	if s.Space.canStore(size) {
		s.small = 0
		return true
	}
	if size > maxSmallMessage || !s.Space.hasFree(s.Space.reserve/8) {
		return false
	}
	s.small += size
	return s.small <= smallMessageQuota || s.Space.arePeersFull()
}

// ClearPending releases the space counted for pending entries, because entries that dragonboat has
// rejected or replaced are never applied.
func (s *Admission) ClearPending() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.pending {
		s.Space.unapplied.Add(-p.bytes)
	}
	s.pending = nil
}
