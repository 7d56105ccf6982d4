package log

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/internal/system/clock"
)

// followers tracks how much of a group's Raft log the other replicas have, based on their responses
// while this node is the leader. The log retains the entries that they lack. Sending and installing
// a large replica takes a long time, and without the entries written in the meantime, the follower
// would immediately need another one.
type followers struct {
	clock clock.Clock

	mu        sync.Mutex
	known     map[ReplicaID]follower
	sentIndex Index // index of the most recent transfers; 0 once all followers have reached it
	sendCount int   // number of transfers in progress

	forcedIndex atomic.Uint64 // compaction index for a follower that has requested a replica
	requested   atomic.Bool   // a compaction is due now
}

type follower struct {
	matchIndex  Index // index of the last entry that it has acknowledged
	lastContact time.Time
}

// followerTimeout is the time without a response after which the log no longer retains entries for
// a follower.
const followerTimeout = 5 * time.Second

// observe records a follower's response.
func (f *followers) observe(m *raftpb.Message) {
	if m.Type != raftpb.HeartbeatResp && m.Type != raftpb.ReplicateResp {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known == nil {
		f.known = make(map[ReplicaID]follower)
	}
	one := f.known[ReplicaID(m.From)]
	if m.Type == raftpb.ReplicateResp && !m.Reject {
		one.matchIndex = Index(m.LogIndex)
	}
	one.lastContact = f.clock.Now()
	f.known[ReplicaID(m.From)] = one
}

// isResponsive reports whether a follower has responded within followerTimeout.
func (f *followers) isResponsive(r ReplicaID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	one, known := f.known[r]
	return known && f.clock.Now().Sub(one.lastContact) < followerTimeout
}

// forceCompaction requests compaction up to index, even if followers lack those entries.
func (f *followers) forceCompaction(index Index) {
	f.forcedIndex.Store(uint64(index))
	f.requested.Store(true)
}

// sending records the start of the transfer of a replica that ends at index. The caller must call
// sent when the transfer ends.
func (f *followers) sending(index Index) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.sendCount == 0 || index < f.sentIndex {
		f.sentIndex = index
	}
	f.sendCount++
}

func (f *followers) sent() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sendCount--
}

// minIndex returns the last index that all responsive followers have, or will have when the
// transfers in progress complete.
func (f *followers) minIndex() Index {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.sendCount > 0 { // even for an unresponsive follower, because the transfer resumes
		return f.sentIndex
	}
	least, now := Index(math.MaxUint64), f.clock.Now()
	for _, one := range f.known {
		if now.Sub(one.lastContact) < followerTimeout {
			least = min(least, one.matchIndex)
		}
	}
	if least >= f.sentIndex {
		f.sentIndex = 0
	}
	return max(least, f.sentIndex)
}

// compactTo returns the index up to which the Raft log may be compacted so that at least keep
// entries remain. Entries that a follower lacks also remain, unless they would occupy more than a
// quarter of the free disk space.
func (g *group) compactTo(keep uint64) Index {
	applied := uint64(g.store.Applied())
	to := Index(applied - min(keep, applied))
	least := min(g.followers.minIndex(), to)
	free := g.log.space.Free()
	if free >= 0 && int64((applied-uint64(least))*g.averageEntry()) > free/4 {
		least = to
	}
	return max(least, Index(g.followers.forcedIndex.Load()))
}

// compaction returns the option that makes dragonboat compact the Raft log up to an index.
func compaction(to Index) dragonboat.SnapshotOption {
	o := dragonboat.SnapshotOption{OverrideCompactionOverhead: true, CompactionIndex: uint64(to)}
	if to == 0 { // dragonboat would interpret 0 as the whole log
		o.CompactionOverhead = math.MaxUint64
	}
	return o
}
