package log

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftpb"
)

// Writes continue when the disks of a minority of nodes are full. A node with a full disk first
// transfers leadership of its groups, then drops incoming entries, and finally requests a replica.
// The entries that would free its disk come after entries that it cannot store, whereas the offer
// of a replica shows immediately which files it may delete.
const (
	pathRequest = "/peer/v1/replica/request"

	// maxSmallMessage is the maximum size of the entries in a message that is admitted on a full
	// disk, and smallMessageQuota is the total size of such messages, in bytes. They allow a node
	// that is otherwise up to date to apply a DROP or to start.
	maxSmallMessage   = 64 << 10
	smallMessageQuota = 1 << 20

	// requestAfter is how long a node applies no entries before it requests a replica. It is also
	// the interval between requests.
	requestAfter = 5 * time.Second
	// yieldPause is the minimum interval between leadership transfers by a node with a full disk.
	yieldPause = 2 * time.Second
)

// diskAdmission decides which incoming entries of a group fit on the disk. It is safe for
// concurrent use.
type diskAdmission struct {
	space *space

	dropped   atomic.Bool   // entries were dropped since the last reset
	committed atomic.Uint64 // the last known commit index of the leader

	mu      sync.Mutex
	pending []savedPart // admitted but not applied, oldest first
	small   int64       // bytes of small messages admitted since the disk became full
}

// admits reports whether m may be passed to dragonboat. applied is the group's applied index.
func (s *diskAdmission) admits(m *raftpb.Message, applied Index) bool {
	size := int64(0)
	for i := range m.Entries {
		if m.Entries[i].Type != raftpb.ConfigChangeEntry {
			size += int64(len(m.Entries[i].Cmd))
		}
	}
	if m.Type == raftpb.Propose {
		return s.space.canStore(size) || s.space.arePeersFull() // if peers are full, only writes that free space arrive
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.pending) > 0 && s.pending[0].last <= applied {
		s.space.unapplied.Add(-s.pending[0].bytes)
		s.pending = s.pending[1:]
	}
	if m.Type != raftpb.Replicate {
		return true
	}
	s.committed.Store(m.Commit)
	if size == 0 {
		return true
	}
	if !s.fitsLocked(size) {
		s.dropped.Store(true)
		return false
	}
	last := Index(m.LogIndex) + Index(len(m.Entries))
	if n := len(s.pending); last > applied && (n == 0 || last > s.pending[n-1].last) {
		s.pending = append(s.pending, savedPart{last: last, bytes: size})
		s.space.unapplied.Add(size)
	}
	return true
}

func (s *diskAdmission) fitsLocked(size int64) bool {
	if s.space.canStore(size) {
		s.small = 0
		return true
	}
	if size > maxSmallMessage || !s.space.hasFree(s.space.reserve/8) {
		return false
	}
	s.small += size
	return s.small <= smallMessageQuota || s.space.arePeersFull()
}

// clearPending releases the space counted for pending entries, because entries that dragonboat has
// rejected or replaced are never applied.
func (s *diskAdmission) clearPending() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.pending {
		s.space.unapplied.Add(-p.bytes)
	}
	s.pending = nil
}

// stallMonitor detects that a group makes no progress because it drops entries.
type stallMonitor struct {
	applied   uint64
	stalled   time.Duration // time since applied changed or a replica was requested
	sinceDrop time.Duration // time since entries were last dropped
}

// check reports whether g is dropping entries, and requests a replica if that persists. It is
// called once per maintenanceTick.
func (s *stallMonitor) check(ctx context.Context, g *group) bool {
	if s.sinceDrop += maintenanceTick; g.diskAdmission.dropped.Swap(false) {
		s.sinceDrop = 0
	}
	dropping, applied := s.sinceDrop < 2*time.Second, g.store.applied.Load()
	if s.stalled += maintenanceTick; !dropping || applied != s.applied || g.replica.busy.Load() {
		s.applied, s.stalled = applied, 0
	}
	if s.stalled >= requestAfter {
		s.stalled = 0
		g.diskAdmission.clearPending()
		if err := g.requestReplica(ctx); err != nil && ctx.Err() == nil {
			g.log.options.Logger.Warn("the leader cannot be asked for a replica", "group", g.id, "error", err)
		}
	}
	return dropping
}

// requestReplica asks the leader to send a replica in place of the entries that this node lacks.
func (g *group) requestReplica(ctx context.Context) error {
	leader := g.leader.now()
	if leader.Replica == 0 {
		return nil
	}
	target := TargetOf(leader.Node())
	for _, info := range g.log.host.GetNodeHostInfo(dragonboat.NodeHostInfoOption{SkipLogInfo: true}).ShardInfoList {
		if known, ok := info.Replicas[uint64(leader.Replica)]; ok {
			target = known
		}
	}
	ctx, cancel := context.WithTimeout(ctx, requestAfter)
	defer cancel()
	client := g.log.options.Network.Client()
	defer client.CloseIdleConnections()
	return post(ctx, client, replicaURL(target, pathRequest, g.id, g.saved.last()), nil, nil)
}

// serveRequest schedules a compaction of the Raft log past the end of a follower's log, so that
// Raft sends that follower a replica.
func (g *group) serveRequest(w http.ResponseWriter, r *http.Request) {
	last, err := strconv.ParseUint(r.URL.Query().Get("index"), 10, 63)
	applied := g.store.applied.Load()
	switch {
	case err != nil:
		http.Error(w, "the index is invalid", http.StatusBadRequest)
	case g.leads() && applied > 0:
		g.followers.forceCompaction(Index(min(last+1, applied-1)))
	}
}

func (g *group) leads() bool { return g.leader.now().Replica == g.log.options.Identity.Replica }

// compactIfRequested compacts the Raft log if a follower has requested a replica.
func (m *maintenance) compactIfRequested(ctx context.Context, g *group) {
	if !g.followers.requested.Swap(false) || m.log.space.lacksCheckpointRoom() || !g.store.replacing.isOpen() {
		return
	}
	if err := g.checkpoint(ctx); err != nil && ctx.Err() == nil {
		m.log.options.Logger.Warn("the Raft log cannot be cut for a follower whose disk is full", "group", g.id, "error", err)
	}
}

// yieldIfFull transfers leadership of g if this node is about to run out of space for writes that
// the other nodes accept.
func (m *maintenance) yieldIfFull(ctx context.Context, g *group) {
	s := m.log.space
	if g.sinceYield += maintenanceTick; g.sinceYield < yieldPause || !g.hasPeers() || !g.leads() || s.hasFree(s.reserve/4*3) || s.arePeersFull() {
		return
	}
	g.sinceYield = 0
	m.done.Go(func() { g.yield(ctx, "the disk is full") })
}
