package simraft

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
	"github.com/lni/dragonboat/v4/statemachine"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

// replica is what a node has on its disk of one group's Raft log.
type replica struct {
	id        uint64
	compacted uint64 // the log has the entries after this index
	saved     uint64 // and up to this one, all of which are committed
	snapshot  snapshot
	receiving bool      // a leader is sending it a snapshot
	running   *instance // nil while the node is down
}

func (r *replica) node() log.NodeID { return log.ReplicaID(r.id).Node() }

// instance is a replica in one Process.
type instance struct {
	*replica
	group   *group
	process *Process
	machine statemachine.IOnDiskStateMachine
	life    context.Context
	cancel  context.CancelFunc
	owned   sync.WaitGroup

	// applying holds a token while the machine changes. It is not a mutex, because time stands still
	// in a bubble while a goroutine waits for a mutex.
	applying chan struct{}

	applied uint64 // including Raft's own entries
	updated uint64 // the last command in the machine

	leader  raftio.LeaderInfo // as the node was last told
	heard   time.Time         // from a leader with a majority
	outbox  []*request        // on their way to the leader
	waiting map[*request]bool // not answered yet
}

// run calls f in a goroutine that both the instance and its process own.
func (in *instance) run(f func()) {
	in.owned.Add(1)
	in.process.owned.Go(func() {
		defer in.owned.Done()
		f()
	})
}

// stop ends the instance at once. Its goroutines no longer change anything but its state machine.
func (in *instance) stop() {
	if in.running != in {
		return
	}
	in.running = nil
	in.cancel()
	for r := range in.waiting {
		r.end(statemachine.Result{}, dragonboat.ErrShardClosed)
	}
	if g := in.group; g.leader == in.replica {
		g.depose(electionTimeout + g.upTo(electionTimeout))
	}
}

// submit sends a request to the leader that this node knows, which may be a former one.
func (in *instance) submit(r *request) {
	g := in.group
	r.from, r.ended, in.waiting[r] = in, make(chan dragonboat.RequestResult, 1), true
	switch {
	case in.leader.LeaderID == 0:
		r.end(statemachine.Result{}, dragonboat.ErrShardNotReady)
	case g.leader == in.replica:
		g.accepted = append(append(g.accepted, in.outbox...), r)
		in.outbox = nil
	case g.connected(g.leader, in.replica) || g.rng.IntN(2) == 0:
		in.outbox = append(in.outbox, r) // it arrives when there is a connection, however late
	default:
		g.cluster.counts.Lost++
	}
	g.notify()
}

// step exchanges messages with the leader.
func (in *instance) step() {
	g := in.group
	if _, removed := g.members.Removed[in.id]; removed && g.connected(g.leader, in.replica) {
		in.stop()
		in.process.config.SystemEventListener.NodeUnloaded(raftio.NodeInfo{ShardID: g.id, ReplicaID: in.id})
		return
	}
	if g.connected(g.leader, in.replica) && g.isMember(in.replica) && g.hasMajority(g.leader) {
		in.hearLeader()
		in.replicate()
		if len(in.outbox) > 0 {
			g.accepted, in.outbox = append(g.accepted, in.outbox...), nil
		}
	} else if g.votes(in.replica) && time.Since(in.heard) > electionTimeout {
		in.tell(0, in.leader.Term) // a replica that does not vote keeps its last leader
	}
}

// hearLeader delivers a heartbeat and its response.
func (in *instance) hearLeader() {
	g := in.group
	in.heard = time.Now()
	if g.leader != in.replica {
		in.process.deliver(raftpb.Message{Type: raftpb.Heartbeat, ShardID: g.id, From: g.leader.id, To: in.id, Term: g.term})
		g.leader.running.process.deliver(raftpb.Message{
			Type: raftpb.ReplicateResp, ShardID: g.id, From: in.id, To: g.leader.id, Term: g.term, LogIndex: in.saved,
		})
	}
	in.tell(g.leader.id, g.term)
}

func (in *instance) tell(leader, term uint64) {
	now := raftio.LeaderInfo{ShardID: in.group.id, ReplicaID: in.id, LeaderID: leader, Term: term}
	if now != in.leader {
		in.leader = now
		in.process.config.RaftEventListener.LeaderUpdated(now)
		in.group.notify()
	}
}

// replicate saves some of the entries that the replica lacks, or has the leader send a snapshot.
func (in *instance) replicate() {
	g, leader := in.group, in.group.leader.running
	switch {
	case in.saved >= leader.compacted && in.saved < g.end():
		in.saved = min(g.end(), in.saved+1+g.rng.Uint64N(2*(g.end()-in.saved)))
		g.notify()
	case in.saved < leader.compacted && !in.receiving && leader.applied >= leader.compacted:
		in.receiving = true
		leader.run(func() { leader.send(in.replica) })
	}
}

// apply passes the saved entries and the received snapshots to the state machine.
func (in *instance) apply(rng *rand.Rand) {
	c := in.group.cluster
	for {
		c.mu.Lock()
		running := in.group.await(in.life, func() bool { return in.applied < in.saved })
		pause := time.Until(in.group.delayed[in.node()])
		c.mu.Unlock()
		if !running || !clock.Sleep(in.life, max(pause, time.Duration(rng.Int64N(int64(c.options.Latency))))) {
			return
		}
		in.applying <- struct{}{}
		err := in.install()
		if err == nil {
			in.update(rng)
		}
		<-in.applying
		if err != nil {
			return
		}
	}
}

// update applies any number of the saved entries in one call, and answers their requests.
func (in *instance) update(rng *rand.Rand) {
	c := in.group.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if in.applied == in.saved || in.applied < in.snapshot.index {
		return
	}
	requests := in.group.entries(in.applied, in.applied+1+rng.Uint64N(in.saved-in.applied))
	var entries []statemachine.Entry
	for i, r := range requests {
		if index := in.applied + 1 + uint64(i); r != nil && r.change == nil && index > in.updated {
			entries = append(entries, statemachine.Entry{Index: index, Cmd: r.command})
		}
	}
	results := map[uint64]statemachine.Result{}
	if len(entries) > 0 {
		c.mu.Unlock()
		entries, _ = in.machine.Update(entries) // the log reports its failures itself
		c.mu.Lock()
	}
	for _, e := range entries {
		results[e.Index], in.updated = e.Result, e.Index
	}
	for _, r := range requests {
		in.applied++
		switch {
		case !in.waiting[r]:
		case rng.IntN(100) < c.options.HiddenPercent:
			c.counts.Hidden++
			r.end(statemachine.Result{}, dragonboat.ErrTimeout)
		default:
			r.end(results[in.applied], nil)
		}
	}
	in.group.notify()
}

// read returns when the instance has applied all that was committed before the call.
func (in *instance) read(ctx context.Context) error {
	if in.leader.LeaderID == 0 {
		return dragonboat.ErrShardNotReady
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(in.life, cancel)()
	g := in.group
	g.cluster.mu.Unlock()
	clock.Sleep(ctx, g.cluster.options.Latency/2)
	g.cluster.mu.Lock()
	if g.await(ctx, func() bool { return g.connected(g.leader, in.replica) && g.isLed() }) {
		if index := g.end(); g.await(ctx, func() bool { return in.applied >= index }) {
			return nil
		}
	}
	if in.life.Err() != nil {
		return dragonboat.ErrShardClosed
	}
	return dragonboat.ErrTimeout
}
