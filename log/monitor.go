package log

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
)

// monitor reports why this node lags behind its leaders, including while Open waits for them.
type monitor struct {
	log       *Log
	reporting sync.Mutex     // held while Log.opened is set, or what Open waits for is reported
	stalls    []stallMonitor // one for each group
	dropping  bool           // a group drops entries because the disk is full
}

// start begins the periodic checks, and returns a function that stops them.
func (m *monitor) start() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() {
		for tick := time.Tick(maintenanceTick); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick:
			}
			awaitTurn() // a busy process must read its messages before it counts their absence
			m.reportStart()
			m.checkIsolation()
			m.yieldIfLeaving(ctx)
			m.resumeHeartbeats(ctx)
			m.reportDropping(ctx)
			m.reportExhaustion()
		}
	})
	return func() {
		cancel()
		done.Wait()
		m.log.options.NotReady.Clear("disk")
		m.log.options.NotReady.Clear("space")
	}
}

// reportExhaustion sends clients to other nodes before this one drops entries. If those cannot take
// writes either, it stays ready for reads.
func (m *monitor) reportExhaustion() {
	if m.log.space.IsExhausted() {
		m.log.options.NotReady.Set("space", "the disk is full: less than half of limits.min_free is left")
	} else {
		m.log.options.NotReady.Clear("space")
	}
}

// reportDropping reports when groups start or stop dropping entries because the disk is full.
func (m *monitor) reportDropping(ctx context.Context) {
	dropping := false
	for i, g := range m.log.groups() {
		if i == len(m.stalls) {
			m.stalls = append(m.stalls, stallMonitor{sinceDrop: time.Hour})
		}
		dropping = m.stalls[i].check(ctx, g) || dropping
	}
	const reason = "the disk is full: this node stores no more writes and falls behind until space is freed"
	switch {
	case dropping && !m.dropping:
		m.log.options.NotReady.Set("disk", reason)
		m.log.options.Logger.Error(reason)
	case m.dropping && !dropping:
		m.log.options.NotReady.Clear("disk")
	}
	m.dropping = dropping
}

// reportStart reports what Open is waiting for. It does nothing after Open has returned.
func (m *monitor) reportStart() {
	m.reporting.Lock()
	defer m.reporting.Unlock()
	if m.log.opened.Load() {
		return
	}
	m.log.space.Refresh() // the maintenance goroutine is not running yet
	if reason := m.startReason(); reason != "" {
		m.log.options.NotReady.Set("log", "%s", reason)
	} else {
		m.log.options.NotReady.Clear("log")
	}
}

func (m *monitor) startReason() string {
	if m.log.membership.isLeaving.Load() {
		return "" // MarkLeaving has reported it
	}
	applied, committed := uint64(0), uint64(0)
	for _, g := range m.log.groups().held() {
		if g.leader.now().Replica == 0 {
			return "waiting for a leader: a majority of the nodes must be up"
		}
		at := uint64(g.store.Applied())
		applied, committed = applied+at, committed+max(at, g.diskAdmission.Committed.Load())
	}
	switch {
	case m.log.transfers.Active():
		return "" // transfers report their own progress
	case applied < committed:
		return fmt.Sprintf("catching up with the log: %d of %d entries", applied, committed)
	}
	return "catching up with the log"
}

// endStart ends the reports of reportStart.
func (m *monitor) endStart() {
	m.reporting.Lock()
	defer m.reporting.Unlock()
	m.log.opened.Store(true)
	m.log.options.NotReady.Clear("log")
}

// checkIsolation is called once per maintenanceTick.
func (m *monitor) checkIsolation() {
	began := false
	for _, g := range m.log.groups().held() {
		if g.leads() || !m.log.opened.Load() { // a leader without a majority steps down
			g.silentTicks.Store(0)
			g.neglectedTicks.Store(0)
			continue
		}
		g.neglectedTicks.Add(1)
		ticks := g.silentTicks.Add(1)
		began = began || ticks == isolationTicks && !m.log.placement.Placed().Has(g.id)
		if ticks%probeTicks == 0 {
			// While a leader has reads pending, it sends heartbeats only to voters.
			_, _ = m.log.host.ReadIndex(uint64(g.id), time.Second) // only the response message matters
		}
	}
	why := m.log.Isolated()
	if !began || why == nil {
		return
	}
	m.log.options.Logger.Warn("disconnecting clients until a leader is reachable", "reason", why.Message)
	m.log.onIsolated.mu.Lock()
	defer m.log.onIsolated.mu.Unlock()
	for _, f := range m.log.onIsolated.all {
		f(why)
	}
}

// yieldIfLeaving transfers the groups that a partly removed node leads, because Kafka clients
// connect to the leader.
func (m *monitor) yieldIfLeaving(ctx context.Context) {
	for _, g := range m.log.groups() {
		if m.log.membership.isLeaving.Load() && g.leads() {
			g.yield(ctx, slog.LevelWarn, "this node is being removed")
		}
	}
}

// resumeHeartbeats begins a new term in each group whose only voter has stopped sending heartbeats to its
// learners. dragonboat omits them while a read is pending, and a read that was pending when the last other
// voter was removed remains so until the term ends.
func (m *monitor) resumeHeartbeats(ctx context.Context) {
	for _, g := range m.log.groups().held() {
		leader := g.leader.now()
		if !g.leads() || !g.heartbeats.hasCeased(leader.Term, clock.System{}.Now().Add(-electionTicks*m.log.options.RTT)) {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, 3*m.log.options.RTT)
		s, err := g.readMembers(asking)
		cancel()
		if err != nil || len(s.Nodes) > 1 || len(s.NonVotings) == 0 {
			continue
		}
		for _, kind := range []raftpb.MessageType{raftpb.NoOP, raftpb.TimeoutNow} { // step down, and campaign at once
			m.log.inbox.deliver(raftpb.Message{Type: kind, ShardID: uint64(g.id), From: uint64(g.self), To: uint64(g.self), Term: leader.Term + 1})
		}
	}
}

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
// isolated while a group that is not placed has had no contact with a leader for several seconds. The code
// is ShuttingDown, because clients of all releases reconnect and resume after it.
func (l *Log) Isolated() *problem.Error {
	for _, g := range l.groups().in(^l.placement.Placed()) {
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
	toMember := m.Type == raftpb.Heartbeat || m.Type == raftpb.Replicate
	if toMember {
		g.neglectedTicks.Store(0)
	}
	if toMember || m.Type == raftpb.ReadIndexResp {
		g.silentTicks.Store(0)
	}
}

// Neglected returns the longest time for which a group has received neither entries nor heartbeats.
// This is the only sign of a removal that the replica has missed: the leader still answers its
// reads, which keeps it from starting an election.
func (l *Log) Neglected() time.Duration {
	var ticks int64
	for _, g := range l.groups().in(^l.placement.Placed()) {
		ticks = max(ticks, g.neglectedTicks.Load())
	}
	return time.Duration(ticks) * maintenanceTick
}

// hasLeader reports whether this node knows a leader of g and has heard from it recently.
func (g *group) hasLeader() bool {
	return g.leader.now().Replica != 0 && g.silentTicks.Load() < isolationTicks
}
