package log

import (
	"sync"
	"sync/atomic"
)

// leadership follows the leader of a group.
type leadership struct {
	current atomic.Pointer[Leader]

	mu      sync.Mutex
	elected Leader        // the last one that there was
	next    chan struct{} // closed when another one is elected
}

func (l *leadership) init() { l.next = make(chan struct{}) }

func (l *leadership) now() Leader {
	if c := l.current.Load(); c != nil {
		return *c
	}
	return Leader{}
}

// set notes what Raft says, and reports whether it is a leader that was not known before.
func (l *leadership) set(now Leader) (another bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.current.Store(&now)
	if now.Replica == 0 || now == l.elected {
		return false
	}
	l.elected = now
	close(l.next)
	l.next = make(chan struct{})
	return true
}

// another returns a channel that is closed when a different leader is elected.
func (l *leadership) another() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.next
}

// Leader returns the leader of the first group, which has the catalog. It counts as the leader of
// the cluster.
func (l *Log) Leader() Leader { return l.groups()[0].leader.now() }

// LeaderOf returns the leader of a group.
func (l *Log) LeaderOf(id GroupID) Leader {
	if g := l.groups().get(id); g != nil {
		return g.leader.now()
	}
	return Leader{}
}

// LeadsGroup is Leads for any group.
func (l *Log) LeadsGroup(id GroupID) bool {
	g := l.groups().get(id)
	return g != nil && g.leads()
}

// Leaders returns the leader of each group, from the first.
func (l *Log) Leaders() []Leader {
	groups := l.groups()
	leaders := make([]Leader, len(groups))
	for i, g := range groups {
		if g.self == 0 || g.hasLeader() || !l.placement.Placed().Has(g.id) { // a learner holds no election, and forgets no leader
			leaders[i] = g.leader.now()
		}
	}
	return leaders
}

// Node returns the number of this node.
func (l *Log) Node() NodeID { return l.options.Identity.Replica.Node() }

// Leads reports whether this node leads the first group. It may have been deposed without knowing
// yet: what must be done once is decided by a proposal, not by this.
func (l *Log) Leads() bool { return l.Leader().Replica == l.options.Identity.Replica }
