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

// The other nodes go on writing when the disk of a minority is full. Such a node therefore hands
// its groups over, then drops the entries that it is sent, and asks for a replica instead: the
// entries that would free its disk come after those that it cannot store, but the offer of a
// replica tells it at once what it may delete.
const (
	pathRequest = "/peer/v1/replica/request"

	// smallMessage is the most bytes of entries in a message that may pass on a full disk, and
	// smallMessages how many of those bytes pass in all. They let a node that lacks nothing else
	// apply a DROP, or start.
	smallMessage  = 64 << 10
	smallMessages = 1 << 20

	// requestAfter is how long a node applies nothing before it asks for a replica, and asks again.
	requestAfter = 5 * time.Second
	// yieldPause is the least time between two attempts of a full node to hand a group over.
	yieldPause = 2 * time.Second
)

// shortage decides which entries of a group fit on the disk. Safe for concurrent use.
type shortage struct {
	space *space

	dropped   atomic.Bool   // entries were dropped since it was last reset
	committed atomic.Uint64 // the leader's commit index, as far as it is known

	mu      sync.Mutex
	pending []savedPart // taken and not applied, oldest first
	small   int64       // bytes of small messages taken since the disk is full
}

// takes reports whether m may go on to dragonboat, if all entries up to applied are applied.
func (s *shortage) takes(m *raftpb.Message, applied Index) bool {
	size := int64(0)
	for i := range m.Entries {
		if m.Entries[i].Type != raftpb.ConfigChangeEntry {
			size += int64(len(m.Entries[i].Cmd))
		}
	}
	if m.Type == raftpb.Propose {
		return s.space.stores(size) || s.space.othersFull() // the latter: only what frees space comes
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

func (s *shortage) fitsLocked(size int64) bool {
	if s.space.stores(size) {
		s.small = 0
		return true
	}
	if size > smallMessage || !s.space.keeps(s.space.reserve/8) {
		return false
	}
	s.small += size
	return s.small <= smallMessages || s.space.othersFull()
}

// forget is told of entries that dragonboat has rejected or replaced, and that are never applied.
func (s *shortage) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.pending {
		s.space.unapplied.Add(-p.bytes)
	}
	s.pending = nil
}

// starvation is what a follower's watch knows of one group.
type starvation struct {
	applied uint64
	stalled time.Duration // since applied has changed, or a replica was requested
	quiet   time.Duration // since entries were dropped
}

// look reports whether g drops entries, and asks for a replica if that lasts.
func (s *starvation) look(ctx context.Context, g *group) bool {
	if s.quiet += maintenanceTick; g.shortage.dropped.Swap(false) {
		s.quiet = 0
	}
	dropping, applied := s.quiet < 2*time.Second, g.store.applied.Load()
	if s.stalled += maintenanceTick; !dropping || applied != s.applied || g.replica.busy.Load() {
		s.applied, s.stalled = applied, 0
	}
	if s.stalled >= requestAfter {
		s.stalled = 0
		g.shortage.forget()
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

// serveRequest has the maintenance cut the Raft log after the end of a follower's, so that Raft
// sends it a replica.
func (g *group) serveRequest(w http.ResponseWriter, r *http.Request) {
	last, err := strconv.ParseUint(r.URL.Query().Get("index"), 10, 63)
	applied := g.store.applied.Load()
	switch {
	case err != nil:
		http.Error(w, "the index is invalid", http.StatusBadRequest)
	case g.leads() && applied > 0:
		g.followers.giveUp(Index(min(last+1, applied-1)))
	}
}

func (g *group) leads() bool { return g.leader.now().Replica == g.log.options.Identity.Replica }

// cutIfRequested compacts the Raft log if a follower has asked for a replica.
func (m *maintenance) cutIfRequested(ctx context.Context, g *group) {
	if !g.followers.requested.Swap(false) || m.log.space.cramped() || !g.store.replacing.isOpen() {
		return
	}
	if err := g.checkpoint(ctx); err != nil && ctx.Err() == nil {
		m.log.options.Logger.Warn("the Raft log cannot be cut for a follower whose disk is full", "group", g.id, "error", err)
	}
}

// yieldIfFull asks another node to lead g if this one is about to lack the space for the writes
// that the others accept.
func (m *maintenance) yieldIfFull(ctx context.Context, g *group) {
	s := m.log.space
	if g.sinceYield += maintenanceTick; g.sinceYield < yieldPause || !g.hasPeers() || !g.leads() || s.keeps(s.reserve/4*3) || s.othersFull() {
		return
	}
	g.sinceYield = 0
	m.done.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, yieldPause)
		defer cancel()
		next, err := g.nextVoter(ctx, 0, ReplicaID(g.lastAsked.Load()))
		if err != nil || next == 0 {
			return
		}
		g.lastAsked.Store(uint64(next))
		if !g.followers.answers(next) {
			return
		}
		m.log.options.Logger.Warn("the disk is full: another node is asked to lead", "group", g.id, "leader", next.Node())
		_ = m.log.TransferLeader(ctx, g.id, next) // the next attempt asks the next node
	})
}
