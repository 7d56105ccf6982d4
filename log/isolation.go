package log

import (
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/internal/problem"
)

// Raft's view of the leader does not show whether a node is isolated: a replica that does not vote
// never starts an election, so it names its last leader indefinitely. Each group therefore counts
// the maintenance ticks since the last message from a leader.
const (
	// isolationTime is longer than an election that has to be repeated once.
	isolationTime  = 5 * time.Second
	isolationTicks = int64(isolationTime / maintenanceTick)
	// probeTicks is the interval at which a group without messages requests one.
	probeTicks = int64(time.Second / maintenanceTick)
)

// isolationHooks holds the functions passed to OnIsolated.
type isolationHooks struct {
	mu  sync.Mutex
	all []func(*problem.Error)
}

// Isolated returns the error for clients that should move to another node, or nil. A node is
// isolated while one of its groups has had no contact with a leader for several seconds. The code
// is ShuttingDown, because clients of all releases reconnect and resume after it.
func (l *Log) Isolated() *problem.Error {
	for _, g := range l.groups {
		if g.silentTicks.Load() >= isolationTicks {
			return problem.New(problem.ShuttingDown, "this node has had no leader of Raft group %d for more than %s", g.id, isolationTime).
				WithHint("connect to another node, and resume live queries after their last positions")
		}
	}
	return nil
}

// OnIsolated calls f with the result of Isolated whenever the node has become isolated. f must not
// block.
func (l *Log) OnIsolated(f func(*problem.Error)) {
	l.onIsolated.mu.Lock()
	defer l.onIsolated.mu.Unlock()
	l.onIsolated.all = append(l.onIsolated.all, f)
}

// observeLeader records m if only a leader can have sent it.
func (g *group) observeLeader(m *raftpb.Message) {
	if m.Type == raftpb.Heartbeat || m.Type == raftpb.Replicate || m.Type == raftpb.ReadIndexResp {
		g.silentTicks.Store(0)
	}
}

// hasLeader reports whether this node knows a leader of g and has heard from it recently.
func (g *group) hasLeader() bool {
	return g.leader.now().Replica != 0 && g.silentTicks.Load() < isolationTicks
}

// checkIsolation is called once per maintenanceTick.
func (l *Log) checkIsolation() {
	began := false
	for _, g := range l.groups {
		if g.leads() || !l.opened.Load() { // a leader without a majority steps down
			g.silentTicks.Store(0)
			continue
		}
		ticks := g.silentTicks.Add(1)
		began = began || ticks == isolationTicks
		if ticks%probeTicks == 0 {
			// While a leader has reads pending, it sends heartbeats only to voters.
			_, _ = l.host.ReadIndex(uint64(g.id), time.Second) // only the response message matters
		}
	}
	why := l.Isolated()
	if !began || why == nil {
		return
	}
	l.options.Logger.Warn("disconnecting clients until a leader is reachable", "reason", why.Message)
	l.onIsolated.mu.Lock()
	defer l.onIsolated.mu.Unlock()
	for _, f := range l.onIsolated.all {
		f(why)
	}
}
