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
	if g := n.o.Log.GroupOf(log.Partition{Table: table}); g > 1 && n.o.Spreads() {
		return g
	}
	return 1
}

// PartitionLeader returns the broker that leads the partitions of a table, or -1 if there is none.
func (n *Node) PartitionLeader(brokers []Broker, table log.TableID) int32 {
	return n.groupLeader(brokers, n.groupOf(table))
}

func (n *Node) groupLeader(brokers []Broker, g log.GroupID) int32 {
	if g == 1 {
		return n.Leader(brokers)
	}
	return brokerFor(brokers, int32(n.o.Log.LeaderOf(g).Node()))
}

// LeadsPartitions reports whether clients are sent to this node for the partitions of any group.
func (n *Node) LeadsPartitions(brokers []Broker) bool {
	for g := log.GroupID(2); int(g) <= n.o.Log.Groups() && n.o.Spreads(); g++ {
		if n.groupLeader(brokers, g) == n.o.NodeID {
			return true
		}
	}
	return n.Leader(brokers) == n.o.NodeID
}

// LeadsLogOf reports whether this node leads the first Raft group and the groups of some tables.
func (n *Node) LeadsLogOf(tables ...log.TableID) bool {
	return n.LogLeader() == n.o.NodeID && !slices.ContainsFunc(tables, func(t log.TableID) bool {
		g := n.o.Log.GroupOf(log.Partition{Table: t})
		return g > 1 && int32(n.o.Log.LeaderOf(g).Node()) != n.o.NodeID
	})
}

// PartitionEpoch returns the leader epoch of the partitions of a table. Outside the first group, it adds
// the elections of the table's group to LeaderEpoch, so that it is never below that of earlier releases.
func (n *Node) PartitionEpoch(table log.TableID) int32 {
	epoch := n.LeaderEpoch()
	if g := n.groupOf(table); g > 1 {
		return (epoch + int32(n.o.Log.LeaderOf(g).Term&(1<<eraBits-1))) & (1<<epochBits - 1)
	}
	return epoch
}

// CatchUp waits until this node can read every acknowledged write to the catalog, the system tables of
// the coordinator, and some tables. If that fails, it returns a code on which clients try another node.
func (n *Node) CatchUp(ctx context.Context, tables ...log.TableID) errcode.Code {
	groups := log.CatalogGroup
	for _, t := range tables {
		groups = groups.With(n.o.Log.GroupOf(log.Partition{Table: t}))
	}
	return n.catchUp(ctx, groups)
}

// CatchUpFully is CatchUp for all tables.
func (n *Node) CatchUpFully(ctx context.Context) errcode.Code { return n.catchUp(ctx, log.AllGroups) }

func (n *Node) catchUp(ctx context.Context, groups log.GroupSet) errcode.Code {
	ctx, cancel := context.WithTimeout(ctx, CatchUpTimeout)
	defer cancel()
	if _, err := n.o.Log.BarrierOf(ctx, groups); err != nil {
		return errcode.NotLeaderOrFollower
	}
	return errcode.None
}
