package simraft

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftpb"
	"github.com/lni/dragonboat/v4/statemachine"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

// These are the times of a server's cluster.
const (
	heartbeatInterval = 200 * time.Millisecond
	electionTimeout   = time.Second
)

// group orders the entries of one Raft group. All methods but sequence need Cluster.mu.
type group struct {
	cluster *Cluster
	id      uint64
	rng     *rand.Rand
	changed chan struct{} // closed and replaced when somebody may have stopped waiting

	replicas []*replica // all that have ever started
	members  dragonboat.Membership
	delayed  map[log.NodeID]time.Time // when a node applies entries again

	base      uint64     // the index before the first entry
	committed []*request // nil for the entry with which a leader begins
	accepted  []*request // by the leader, and not committed yet

	term    uint64
	leader  *replica  // nil until electAt, or for longer if no voter has a majority
	electAt time.Time // likewise
}

// request is a command or a change of members. It implements log.Pending.
type request struct {
	command []byte
	change  *raftpb.ConfigChange

	from   *instance
	ended  chan dragonboat.RequestResult
	result statemachine.Result
	err    error
}

// Ended implements log.Pending.
func (r *request) Ended() <-chan dragonboat.RequestResult { return r.ended }

// Outcome implements log.Pending.
func (r *request) Outcome(dragonboat.RequestResult) (statemachine.Result, error) {
	return r.result, r.err
}

// end answers the request, unless that has happened.
func (r *request) end(result statemachine.Result, err error) {
	if r.from.waiting[r] {
		delete(r.from.waiting, r)
		r.result, r.err = result, err
		r.ended <- dragonboat.RequestResult{}
	}
}

func newGroup(c *Cluster, id uint64) *group {
	return &group{
		cluster: c, id: id, rng: c.random(id), changed: make(chan struct{}), delayed: map[log.NodeID]time.Time{},
		members: dragonboat.Membership{
			Nodes: map[uint64]string{}, NonVotings: map[uint64]string{}, Removed: map[uint64]struct{}{},
		},
	}
}

func (g *group) end() uint64 { return g.base + uint64(len(g.committed)) }

// entries returns the entries after one index, up to another.
func (g *group) entries(after, last uint64) []*request {
	return g.committed[after-g.base : last-g.base]
}

func (g *group) upTo(d time.Duration) time.Duration { return time.Duration(g.rng.Int64N(int64(d))) }

func (g *group) notify() {
	close(g.changed)
	g.changed = make(chan struct{})
}

// await releases Cluster.mu until done reports true or ctx ends.
func (g *group) await(ctx context.Context, done func() bool) bool {
	for ctx.Err() == nil && !done() {
		changed := g.changed
		g.cluster.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		g.cluster.mu.Lock()
	}
	return ctx.Err() == nil
}

// sequence takes a step soon after each change, and at least once for each heartbeat.
func (g *group) sequence() {
	c := g.cluster
	heartbeat := time.Tick(heartbeatInterval)
	for pause := time.Duration(0); clock.Sleep(c.life, pause); {
		c.mu.Lock()
		g.step()
		changed := g.changed
		pause = g.upTo(c.options.Latency)
		c.mu.Unlock()
		select {
		case <-changed:
		case <-heartbeat:
		case <-c.life.Done():
		}
	}
}

func (g *group) step() {
	if g.leader != nil && !g.hasMajority(g.leader) && time.Since(g.leader.running.heard) > electionTimeout {
		g.depose(g.upTo(electionTimeout))
	}
	if g.leader == nil && !time.Now().Before(g.electAt) {
		g.elect()
	}
	for _, r := range g.replicas {
		if r.running != nil {
			r.running.step()
		}
	}
	g.commit()
}

func (g *group) votes(r *replica) bool { return g.members.Nodes[r.id] != "" }

func (g *group) isMember(r *replica) bool { return g.votes(r) || g.members.NonVotings[r.id] != "" }

func (g *group) majority() int { return len(g.members.Nodes)/2 + 1 }

// connected reports whether two replicas can exchange messages.
func (g *group) connected(a, b *replica) bool {
	if a == nil || b == nil || a.running == nil || b.running == nil {
		return false
	}
	return a == b || !g.cluster.isolated[a.node()] && !g.cluster.isolated[b.node()]
}

// votersOf returns the voters that are connected to r, which may include r.
func (g *group) votersOf(r *replica) []*replica {
	return slices.DeleteFunc(slices.Clone(g.replicas), func(v *replica) bool {
		return !g.votes(v) || !g.connected(r, v)
	})
}

func (g *group) hasMajority(r *replica) bool { return len(g.votersOf(r)) >= g.majority() }

func (g *group) canLead(r *replica) bool { return g.votes(r) && r.saved == g.end() && g.hasMajority(r) }

// depose ends the term. The next leader inherits some of the accepted entries.
func (g *group) depose(election time.Duration) {
	kept := g.rng.IntN(len(g.accepted) + 1)
	g.cluster.counts.Lost += len(g.accepted) - kept
	g.accepted = g.accepted[:kept]
	g.leader, g.electAt = nil, time.Now().Add(election)
}

func (g *group) elect() {
	for _, i := range g.rng.Perm(len(g.replicas)) {
		if r := g.replicas[i]; g.canLead(r) {
			g.beginTerm(r)
			return
		}
	}
}

func (g *group) beginTerm(leader *replica) {
	g.term++
	g.cluster.counts.Elections++
	g.leader, g.accepted = leader, append(g.accepted, nil)
	leader.running.hearLeader()
	g.notify()
}

// isLed reports whether a leader with a majority has committed an entry of its term.
func (g *group) isLed() bool { return g.hasMajority(g.leader) && !slices.Contains(g.accepted, nil) }

// commit saves some of the accepted entries on the leader and on no more voters than necessary.
func (g *group) commit() {
	others := slices.DeleteFunc(g.votersOf(g.leader), func(v *replica) bool {
		return v == g.leader || v.saved < g.end()
	})
	if g.leader == nil || len(g.accepted) == 0 || len(others)+1 < g.majority() {
		return
	}
	g.rng.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	quorum := append(others[:g.majority()-1], g.leader)
	for n := 1 + g.rng.IntN(len(g.accepted)); n > 0; n-- {
		r := g.accepted[0]
		g.committed, g.accepted = append(g.committed, r), g.accepted[1:]
		if r != nil && r.change != nil {
			g.changeMembers(r)
			break // later entries need another quorum
		}
	}
	for _, r := range quorum {
		r.saved = g.end()
	}
	g.notify()
}

// changeMembers applies the change that is the last entry.
func (g *group) changeMembers(r *request) {
	m, c := &g.members, r.change
	if _, removed := m.Removed[c.ReplicaID]; removed || c.ConfigChangeId != m.ConfigChangeID {
		r.end(statemachine.Result{}, dragonboat.ErrRejected)
		return
	}
	m.ConfigChangeID = g.end()
	delete(m.Nodes, c.ReplicaID)
	delete(m.NonVotings, c.ReplicaID)
	switch c.Type {
	case raftpb.AddNode:
		m.Nodes[c.ReplicaID] = c.Address
	case raftpb.RemoveNode:
		m.Removed[c.ReplicaID] = struct{}{}
	case raftpb.AddNonVoting, raftpb.AddWitness:
		m.NonVotings[c.ReplicaID] = c.Address
	}
	if !g.votes(g.leader) {
		g.depose(electionTimeout)
	}
}

func (g *group) membership() *dragonboat.Membership {
	m := g.members
	m.Nodes, m.NonVotings, m.Removed = maps.Clone(m.Nodes), maps.Clone(m.NonVotings), maps.Clone(m.Removed)
	return &m
}

// replica returns a replica, with an empty Raft log if it has never started.
func (g *group) replica(id uint64) *replica {
	if i := slices.IndexFunc(g.replicas, func(r *replica) bool { return r.id == id }); i >= 0 {
		return g.replicas[i]
	}
	g.replicas = append(g.replicas, &replica{id: id})
	return g.replicas[len(g.replicas)-1]
}
