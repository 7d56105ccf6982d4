package lock

import (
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
	Leader() log.Leader
	GroupOf(p log.Partition) log.GroupID
	Position() log.Position
	Reach(ctx context.Context, p log.Position) error
}

// Peers connects a Manager to the Serve methods of the other nodes.
type Peers interface {
	Others() []log.NodeID
	Call(ctx context.Context, node log.NodeID, r Request) (Reply, error)
}

// Epochs keeps the epoch in the state of every Raft group.
type Epochs interface {
	Store(ctx context.Context, epoch string) error
	// Extend stores the epoch in the added groups that have none. Is ignores those groups.
	Extend(ctx context.Context, epoch string) error
	Is(epoch string) bool
}

// Options configures a Manager.
type Options struct {
	Log    Log
	Peers  Peers // nil if there can be no other nodes
	Epochs Epochs
	// Related reports whether a table is on either side of a foreign key.
	Related func(log.TableID) bool
	// Enabled reports whether all nodes support locks.
	Enabled func() bool
}

// Manager is a node's access to the locks. It is safe for concurrent use. Until Start is called,
// writes take no locks.
type Manager struct {
	options atomic.Pointer[Options]
	gate    gate
	pauses  pauses

	mu       sync.Mutex
	owners   map[int64]bool // those of this node that may have locks
	server   *server        // of the latest term in which this node has led, or nil
	stopped  bool
	watchers sync.WaitGroup
}

// Start connects m. The returned function ends all waits on this node's server.
func (m *Manager) Start(o Options) (stop func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.owners, m.stopped = map[int64]bool{}, false
	m.options.Store(&o)
	return func() {
		m.mu.Lock()
		if m.stopped = true; m.server != nil {
			m.server.stop()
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
	if r.Op == opPause {
		m.pauses.set(r.Owner.ID, r.Tables, r.Timeout)
		return Reply{}, nil
	}
	if r.Op == opGuard {
		m.gate.guard(ctx, r.Tables, r.Related || slices.ContainsFunc(r.Tables, o.Related))
		m.mu.Lock()
		defer m.mu.Unlock()
		return Reply{At: Position{o.Log.Position()}, Owners: slices.Collect(maps.Keys(m.owners))}, nil
	}
	if s := m.currentServer(o); s != nil {
		return s.serve(ctx, &r)
	}
	return Reply{}, errNotLeader
}

// Waits returns the waiting owners of the whole cluster.
func (m *Manager) Waits(ctx context.Context) ([]Wait, error) {
	if !m.options.Load().Enabled() {
		return nil, nil
	}
	reply, err := m.ask(ctx, Request{Op: opWaits})
	return reply.Waits, err
}

// leader returns the cluster's leader, or the zero value on a node without peers.
func (m *Manager) leader() (l log.Leader) {
	if o := m.options.Load(); o.Peers != nil {
		return o.Log.Leader()
	}
	return l
}

// currentServer returns the server of the current term, or nil if this node does not lead.
func (m *Manager) currentServer(o *Options) *server {
	m.mu.Lock()
	defer m.mu.Unlock()
	leader := m.leader()
	if s := m.server; s != nil {
		if s.leader != leader {
			s.stop()
		}
		select {
		case <-s.done:
		default:
			return s
		}
	}
	if m.stopped || o.Peers != nil && leader.Node() != o.Log.Node() {
		return nil
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &server{manager: m, Options: o, leader: leader, table: newTable(), stop: stop, done: ctx.Done(), guarded: map[log.TableID]*guardedTable{}}
	m.server = s
	m.watchers.Go(func() { s.watch(ctx) })
	return s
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

// ask sends r to the leader, and repeats it while there is none.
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
	o, leader := m.options.Load(), m.leader()
	if leader.Replica == 0 || leader.Node() == o.Log.Node() {
		reply, err = m.Serve(ctx, r)
	} else {
		calling, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			for clock.Sleep(calling, leaderPoll) {
				if m.leader() != leader {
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
