package cluster

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/log"
)

// Raft tells a replica that it was removed only as long as its leader still talks to it. Of two
// nodes the one that stays needs no answer any more, so the other may never hear that its removal
// is committed. It then waits for a leader, and asks.

// doubtAfter is for how many looks a node has no leader before it asks whether it is a member.
const doubtAfter = 3

// Removed is closed when the other nodes say that this one is no member any more. Its process has
// nothing left to do.
func (c *Cluster) Removed() <-chan struct{} { return c.removed }

// led reports whether every group has a leader.
func (c *Cluster) led() bool {
	return !slices.ContainsFunc(c.o.Log.Leaders(), func(l log.Leader) bool { return l.Replica == 0 })
}

// wasRemoved asks the others under which replica this node belongs to the cluster. They answer as a
// majority knows it, or not at all.
func (c *Cluster) wasRemoved(ctx context.Context, nodes []Node) bool {
	self := State{Node: c.o.Identity.Node, Replica: c.o.Identity.Replica, Cluster: c.ID()}
	for _, n := range nodes {
		var p Place
		if n.ID == self.Node || c.caller.call(ctx, n.Target, pathPlace, self, &p) != nil || p.Cluster != self.Cluster {
			continue
		}
		return !p.Known || p.Replica != self.Replica
	}
	return false
}

// relieve hands over what node leads before it is removed. If the leader of two nodes removed
// itself, the other might not know that its vote is enough.
func (c *Cluster) relieve(ctx context.Context, members log.Members, node log.NodeID, states map[log.NodeID]State) error {
	successor, ok := otherVoter(members, node, states)
	if !ok {
		return nil // nobody can take over: removing the last voter is refused
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for group, l := range c.o.Log.Leaders() {
		if l.Node() != node {
			continue
		}
		if err := c.o.Log.TransferLeader(ctx, log.GroupID(group+1), successor.Replica); err != nil {
			return leaderless(err)
		}
	}
	return nil
}

// otherVoter returns a voter other than node that is ready, if possible one with disk space.
func otherVoter(members log.Members, node log.NodeID, states map[log.NodeID]State) (other log.Member, ok bool) {
	for _, m := range members.List {
		if st := states[m.Replica.Node()]; m.Voter && m.Replica.Node() != node && st.Ready {
			if !st.DiskFull {
				return m, true
			}
			other, ok = m, true
		}
	}
	return other, ok
}
