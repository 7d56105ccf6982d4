package log

import (
	"context"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"github.com/lni/dragonboat/v4"

	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/transfer"
)

// Writes continue when the disks of a minority of nodes are full. A node with a full disk first
// transfers leadership of its groups, then drops incoming entries, and finally requests a replica.
// The entries that would free its disk come after entries that it cannot store, whereas the offer
// of a replica shows immediately which files it may delete.
// yieldPause is the minimum interval between leadership transfers by a node with a full disk.
const yieldPause = 2 * time.Second

// stallMonitor detects that a group makes no progress because it drops entries.
type stallMonitor struct {
	applied   Index
	stalled   time.Duration // time since applied changed or a replica was requested
	sinceDrop time.Duration // time since entries were last dropped
}

// check reports whether g is dropping entries, and requests a replica if that persists. It is
// called once per maintenanceTick.
func (s *stallMonitor) check(ctx context.Context, g *group) bool {
	s.sinceDrop += maintenanceTick
	if g.diskAdmission.Dropped.Swap(false) {
		s.sinceDrop = 0
	}
	dropping, applied := s.sinceDrop < 2*time.Second, g.store.Applied()
	s.stalled += maintenanceTick
	if !dropping || applied != s.applied || g.replica.Busy() {
		s.applied, s.stalled = applied, 0
	}
	if s.stalled >= transfer.RequestAfter {
		s.stalled = 0
		g.diskAdmission.ClearPending()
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
	target := datadir.TargetOf(leader.Node())
	for _, info := range g.log.host.GetNodeHostInfo(dragonboat.NodeHostInfoOption{SkipLogInfo: true}).ShardInfoList {
		if known, ok := info.Replicas[uint64(leader.Replica)]; ok {
			target = known
		}
	}
	return g.incoming.Request(ctx, target, g.saved.last())
}

// serveRequest schedules a compaction of the Raft log past the end of a follower's log, so that
// Raft sends that follower a replica.
func (g *group) serveRequest(w http.ResponseWriter, r *http.Request) {
	last, err := strconv.ParseUint(r.URL.Query().Get("index"), 10, 63)
	applied := g.store.Applied()
	switch {
	case err != nil:
		http.Error(w, "the index is invalid", http.StatusBadRequest)
	case g.leads() && applied > 0:
		g.followers.forceCompaction(min(Index(last)+1, applied-1))
	}
}

func (g *group) leads() bool { return g.self != 0 && g.leader.now().Replica == g.self }

// compactIfRequested compacts the Raft log if a follower has requested a replica.
func (m *maintenance) compactIfRequested(ctx context.Context, g *group) {
	if !g.followers.requested.Swap(false) || m.log.space.LacksCheckpointRoom() || !g.store.Readable() {
		return
	}
	if err := g.checkpoint(ctx); err != nil && ctx.Err() == nil {
		m.log.options.Logger.Warn("the Raft log cannot be cut for a follower whose disk is full", "group", g.id, "error", err)
	}
}

// yieldIfFull transfers leadership of g if this node is about to run out of space for writes that
// the other nodes accept.
func (m *maintenance) yieldIfFull(ctx context.Context, g *group) {
	if g.sinceYield += maintenanceTick; g.sinceYield < yieldPause || !g.hasPeers() || !g.leads() || !m.log.space.ShouldYield() {
		return
	}
	g.sinceYield = 0
	m.done.Go(func() { g.yield(ctx, slog.LevelWarn, "the disk is full") })
}
