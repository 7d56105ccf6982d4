package node

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/log"
)

// The partitions of a table are led by the leader of its Raft group. Until all nodes know this rule,
// they are led by the leader of the first group, because clients must get one epoch from all brokers.

// groupOf returns the group whose leader leads the partitions of a table.
func (n *Node) groupOf(table log.TableID) log.GroupID {
	if g := n.GroupOf(table); g > 1 && n.o.Spreads() {
		return g
	}
	return 1
}

// LeadsPartitions reports whether clients are sent to this node for the partitions of any group.
func (n *Node) LeadsPartitions(brokers []Broker) bool {
	for g := log.GroupID(2); int(g) <= n.o.Log.Groups() && n.o.Spreads(); g++ {
		if n.brokerOf(brokers, g, n.leaderOf(g)) == n.o.NodeID {
			return true
		}
	}
	return n.Leader(brokers) == n.o.NodeID
}

// LeadsLogOf reports whether this node leads the first Raft group and the groups of some tables.
func (n *Node) LeadsLogOf(tables ...log.TableID) bool {
	return n.LogLeader() == n.o.NodeID && !slices.ContainsFunc(tables, func(t log.TableID) bool {
		g := n.GroupOf(t)
		return g > 1 && int32(n.o.Log.LeaderOf(g).Node()) != n.o.NodeID
	})
}

// PartitionEpoch returns the leader epoch of the partitions of a table. Outside the first group, it adds
// the elections of the table's group to LeaderEpoch, so that it is never below that of earlier releases.
func (n *Node) PartitionEpoch(table log.TableID) int32 {
	if g := n.groupOf(table); g > 1 {
		return n.epochOf(g, n.leaderOf(g))
	}
	return n.LeaderEpoch()
}

func (n *Node) epochOf(g log.GroupID, leader log.Leader) int32 {
	if g == 1 {
		return n.LeaderEpoch()
	}
	return (n.LeaderEpoch() + int32(leader.Term&(1<<eraBits-1))) & (1<<epochBits - 1)
}

// CatchUp waits until this node can read every acknowledged write to the catalog, the system tables of
// the coordinator, and some tables. If that fails, it returns a code on which clients try another node.
// It ignores the tables that this node does not serve.
func (n *Node) CatchUp(ctx context.Context, tables ...log.TableID) errcode.Code {
	groups := log.CatalogGroup
	for _, t := range tables {
		groups = groups.With(n.GroupOf(t))
	}
	if _, err := n.barrier(ctx, groups); err != nil {
		return errcode.NotLeaderOrFollower
	}
	return errcode.None
}

func (n *Node) barrier(ctx context.Context, groups log.GroupSet) (log.Position, error) {
	ctx, cancel := context.WithTimeout(ctx, CatchUpTimeout)
	defer cancel()
	return n.o.Log.BarrierOf(ctx, groups)
}

// Ends catches up with some groups, and returns a position that covers their acknowledged writes. It
// includes the groups that this node does not serve.
func (n *Node) Ends(ctx context.Context, groups log.GroupSet) (log.Position, error) {
	if err := n.requireLeaders(groups); err != nil {
		return log.Position{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, CatchUpTimeout)
	defer cancel()
	return n.o.Log.Placement().Ends(ctx, groups)
}
