package lock

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

// Log is the part of *log.Log that a Manager uses.
type Log interface {
	Node() log.NodeID
	LeaderOf(g log.GroupID) log.Leader
	GroupOf(p log.Partition) log.GroupID
	Position() log.Position
	Reach(ctx context.Context, p log.Position) error
	BarrierOf(ctx context.Context, s log.GroupSet) (log.Position, error)
}

// Peers connects a Manager to the Serve methods of the other nodes.
type Peers interface {
	Others() []log.NodeID
	Call(ctx context.Context, node log.NodeID, r Request) (Reply, error)
}

// Epochs keeps an epoch in the state of each Raft group.
type Epochs interface {
	Store(ctx context.Context, in log.GroupSet, epoch string) error
	// Extend stores the epoch in the added groups that have none. Is ignores those groups.
	Extend(ctx context.Context, epoch string) error
	Is(in log.GroupSet, epoch string) bool
	// Of returns the epoch that this node has applied in a group, or "".
	Of(g log.GroupID) string
}

// Options configures a Manager.
type Options struct {
	Log    Log
	Peers  Peers // nil if there can be no other nodes
	Epochs Epochs
	// Witnesses is used only while Spread holds.
	Witnesses Witnesses
	// Related reports whether a table is on either side of a foreign key.
	Related func(log.TableID) bool
	// Enabled reports whether all nodes support locks.
	Enabled func() bool
	// Spread reports whether each Raft group has its own server. Until then, that of the first group has
	// all locks. It never becomes false again, and is false without Peers.
	Spread func() bool
	// Groups returns the number of Raft groups.
	Groups func() int
	// Serves is false if a node is known to lack a group, and so cannot write its rows.
	Serves func(log.NodeID, log.GroupID) bool
}

// Manager is a node's access to the locks. It is safe for concurrent use. Until Start is called,
// writes take no locks.
type Manager struct {
	options atomic.Pointer[Options]
	gate    gate
	pauses  pauses
	settled atomic.Pointer[[]string] // see Settled

	witnesses witnessCache

	mu       sync.Mutex
	owners   map[int64]bool          // those of this node that may have locks
	servers  map[log.GroupID]*server // of the latest terms in which this node has led
	stopped  bool
	watchers sync.WaitGroup
}

// Start connects m. The returned function ends all waits on this node's servers.
func (m *Manager) Start(o Options) (stop func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.owners, m.servers, m.stopped = map[int64]bool{}, map[log.GroupID]*server{}, false
	m.options.Store(&o)
	return func() {
		m.mu.Lock()
		m.stopped = true
		for _, s := range m.servers {
			s.stop()
		}
		m.mu.Unlock()
		m.watchers.Wait()
	}
}

// Serve answers a request of any node.
func (m *Manager) Serve(ctx context.Context, r Request) (Reply, error) {
	o := m.options.Load()
	if o == nil {
		return Reply{}, errNotLeader
	}
	switch r.Op {
	case opPause:
		m.pauses.set(r.Owner.ID, r.Tables, r.Timeout)
		return Reply{}, nil
	case opGuard:
		m.gate.guard(ctx, r.Tables, r.Related || slices.ContainsFunc(r.Tables, o.Related))
		m.mu.Lock()
		defer m.mu.Unlock()
		return Reply{Owners: slices.Collect(maps.Keys(m.owners)), At: Position{o.Log.Position()}}, nil
	case opWaits, opList, opEdges:
		return m.describe(ctx, r.Op), nil
	}
	if s := m.currentServer(o, cmp.Or(r.Group, firstGroup)); s != nil {
		return s.serve(ctx, &r)
	}
	return Reply{}, errNotLeader
}

// leader returns the leader of a group, or the zero value on a node without peers.
func (m *Manager) leader(g log.GroupID) (l log.Leader) {
	if o := m.options.Load(); o.Peers != nil {
		return o.Log.LeaderOf(g)
	}
	return l
}

// currentServer returns the server of a group's current term, or nil if this node does not lead it.
func (m *Manager) currentServer(o *Options, g log.GroupID) *server {
	m.mu.Lock()
	defer m.mu.Unlock()
	leader := m.leader(g)
	if s := m.servers[g]; s != nil {
		if s.leader != leader {
			s.stop()
		}
		select {
		case <-s.done:
		default:
			return s
		}
	}
	if m.stopped || o.Peers != nil && leader.Node() != o.Log.Node() || g != firstGroup && !o.Spread() {
		return nil
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &server{manager: m, Options: o, group: g, leader: leader, table: newTable(), stop: stop, done: ctx.Done(), guarded: map[log.TableID]*guardedTable{}}
	m.servers[g] = s
	m.watchers.Go(func() { s.watch(ctx) })
	m.watchers.Go(func() { s.watchSpanning(ctx) })
	m.watchers.Go(func() { s.watchExcluded(ctx) })
	return s
}

// background runs f in a goroutine for which the stop function of Start waits. It reports false after that.
func (m *Manager) background(f func()) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.stopped {
		m.watchers.Go(f)
	}
	return !m.stopped
}

// concurrently calls f for all items, and returns when all calls have ended.
func concurrently[T any](items []T, f func(i int, item T)) {
	if len(items) == 1 {
		f(0, items[0])
		return
	}
	var calls sync.WaitGroup
	for i, item := range items {
		calls.Go(func() { f(i, item) })
	}
	calls.Wait()
}

func (m *Manager) call(ctx context.Context, node log.NodeID, r Request) (Reply, error) {
	if o := m.options.Load(); o.Peers != nil && node != o.Log.Node() {
		return o.Peers.Call(ctx, node, r)
	}
	return m.Serve(ctx, r)
}

// A request waits for a leader for leaderWait, and looks for a new one every leaderPoll.
const (
	leaderWait = 10 * time.Second
	leaderPoll = 50 * time.Millisecond
)

// ask sends r to the leader of its group, and repeats it while there is none.
func (m *Manager) ask(ctx context.Context, r Request) (Reply, error) {
	var deadline time.Time
	for {
		reply, err := m.askOnce(ctx, r)
		if deadline.IsZero() {
			deadline = now().Add(leaderWait)
		}
		if !problem.Is(err, problem.Overloaded) || m.options.Load().Peers == nil || now().After(deadline) {
			return reply, err
		}
		if !clock.Sleep(ctx, leaderPoll) {
			return reply, context.Cause(ctx)
		}
	}
}

// askOnce sends r to the leader. It fails with Overloaded if that is unreachable or is replaced.
func (m *Manager) askOnce(ctx context.Context, r Request) (reply Reply, err error) {
	o, group := m.options.Load(), cmp.Or(r.Group, firstGroup)
	if leader := m.leader(group); leader.Replica == 0 || leader.Node() == o.Log.Node() {
		reply, err = m.Serve(ctx, r)
	} else {
		calling, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			for clock.Sleep(calling, leaderPoll) {
				if m.leader(group).Node() != leader.Node() {
					cancel()
				}
			}
		}()
		reply, err = o.Peers.Call(calling, leader.Node(), r)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		err = context.Cause(ctx)
	case err != nil && problem.As(err) == nil:
		err = errNotLeader.Because(err)
	}
	return reply, err
}

func (m *Manager) setLive(id int64, live bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if live {
		m.owners[id] = true
	} else {
		delete(m.owners, id)
	}
}
