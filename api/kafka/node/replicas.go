package node

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/log"
)

// Leadership says where the partitions of a table are. All nodes list the replicas in the same order. The
// leader comes first, because tools take that one for the preferred leader.
type Leadership struct {
	Leader   int32 // -1 if there is none
	Epoch    int32 // -1 if this node does not know it
	Replicas []int32
	InSync   []int32 // the replicas that serve requests
}

// Leadership returns where the partitions of a table are among some brokers.
func (n *Node) Leadership(brokers []Broker, table log.TableID) Leadership {
	g := n.groupOf(table)
	leader := n.leaderOf(g)
	l := Leadership{Leader: n.brokerOf(brokers, g, leader), Epoch: n.epochOf(g, leader), InSync: []int32{}}
	a, placed := n.o.Log.Placement().Assignment(g)
	if placed && leader.Term == 0 { // the epoch would be lower than one from before this node's start
		l.Epoch = -1
	}
	for _, b := range brokers {
		r := a.On(log.NodeID(b.Node))
		switch {
		case !placed || b.Node == l.Leader || n.isInSync(g, r):
			l.Replicas, l.InSync = append(l.Replicas, b.Node), append(l.InSync, b.Node)
		case r != nil && r.State != log.Planned:
			l.Replicas = append(l.Replicas, b.Node)
		}
	}
	leaderFirst := func(a, b int32) int {
		switch l.Leader {
		case a:
			return -1
		case b:
			return 1
		}
		return cmp.Compare(a, b)
	}
	slices.SortFunc(l.Replicas, leaderFirst)
	slices.SortFunc(l.InSync, leaderFirst)
	return l
}

// isInSync reports whether a replica of a placed group serves requests. r may be nil.
func (n *Node) isInSync(g log.GroupID, r *log.Assigned) bool {
	if r == nil {
		return false
	}
	report, _ := n.o.Log.Placement().ReportOf(r.Node(), g)
	return report.Served
}

// brokerOf returns the broker that stands for the leader of a group, or -1 if there is none.
func (n *Node) brokerOf(brokers []Broker, g log.GroupID, leader log.Leader) int32 {
	if g == 1 {
		return n.Leader(brokers)
	}
	node := int32(leader.Node())
	if a, placed := n.o.Log.Placement().Assignment(g); placed { // a substitute must have the group
		brokers = slices.DeleteFunc(slices.Clone(brokers), func(b Broker) bool {
			r := a.On(log.NodeID(b.Node))
			return b.Node != node && (r == nil || r.State != log.Active)
		})
	}
	return brokerFor(brokers, node)
}

// leaderOf returns the leader of a group. The term of a placed group is the highest in which this node has
// seen a leader, because the log forgets it when its replica leaves or no other node reports one.
func (n *Node) leaderOf(g log.GroupID) log.Leader {
	p, leader := n.o.Log.Placement(), n.o.Log.LeaderOf(g)
	a, placed := p.Assignment(g)
	if placed && !p.Served().Has(g) { // a replica that is being copied or removed does not follow the elections
		leader = log.Leader{}
		for _, r := range a.Replicas {
			if report, _ := p.ReportOf(r.Node(), g); report.Leader.Term > leader.Term {
				leader = report.Leader
			}
		}
	}
	seen := &n.terms[g]
	for old := seen.Load(); leader.Replica != 0 && leader.Term > old; old = seen.Load() {
		seen.CompareAndSwap(old, leader.Term)
	}
	if term := seen.Load(); placed && leader.Term != term {
		return log.Leader{Term: term}
	}
	return leader
}
