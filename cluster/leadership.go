package cluster

import (
	"context"
	"log/slog"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// balancer spreads the leaders of the Raft groups over the nodes. Each node looks for itself and
// gives away only what it leads, one group at a time. Writes to a group stand still for a moment
// while it is handed over, so nothing is done before all has been calm for a while, nor for a
// difference of one.
type balancer struct {
	self   log.NodeID
	log    Log
	logger *slog.Logger

	leaders []log.NodeID // of each group, at the last look
	live    []log.NodeID // likewise, ascending
	calm    int          // looks since either has changed
}

// calmLooks is for how many looks nothing may have changed before a group is handed over.
const calmLooks = 5

// movesPerLook limits the time for which a look delays the next one.
const movesPerLook = 8

// look takes in how the nodes are, and hands groups over if that is due.
func (b *balancer) look(ctx context.Context, states map[log.NodeID]State) {
	var leaders []log.NodeID
	for _, l := range b.log.Leaders() {
		leaders = append(leaders, l.Node())
	}
	if len(leaders) == 1 {
		return
	}
	maps.DeleteFunc(states, func(_ log.NodeID, st State) bool { return !st.Ready || st.DiskFull || st.Waiting != "" })
	live := slices.Sorted(maps.Keys(states))
	if !slices.Equal(leaders, b.leaders) || !slices.Equal(live, b.live) {
		b.leaders, b.live, b.calm = leaders, live, 0
		return
	}
	if b.calm++; b.calm < calmLooks {
		return
	}
	for range movesPerLook {
		group, to := surplus(b.leaders, live, b.self)
		if to == 0 || !b.handOver(ctx, group, to) {
			b.calm = 0 // a failed attempt is repeated as late
			return
		}
		b.leaders[group-1] = to
	}
}

// surplus returns a group that self leads and the node that it should go to, or 0: from the node
// that leads most groups to the one that leads fewest, if that makes the difference smaller. Of
// equals the lowest number counts, so all nodes come to the same. Leaders are by group, from the
// first.
func surplus(leaders, live []log.NodeID, self log.NodeID) (group log.GroupID, to log.NodeID) {
	if slices.Contains(leaders, 0) || len(live) == 0 {
		return 0, 0
	}
	leads := map[log.NodeID]int{}
	for _, node := range leaders {
		leads[node]++
	}
	most, least := live[0], live[0]
	for _, node := range live {
		if leads[node] > leads[most] {
			most = node
		}
		if leads[node] < leads[least] {
			least = node
		}
	}
	if most != self || leads[most]-leads[least] < 2 {
		return 0, 0
	}
	// the first group goes last: its leader is the cluster's
	for i, node := range slices.Backward(leaders) {
		if node == self {
			return log.GroupID(i + 1), least
		}
	}
	return 0, 0
}

func (b *balancer) handOver(ctx context.Context, group log.GroupID, to log.NodeID) (done bool) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	members, err := b.log.Members(ctx)
	if err != nil {
		return false
	}
	m, ok := members.Of(to)
	if !ok || !m.Voter {
		return false
	}
	if err := b.log.TransferLeader(ctx, group, m.Replica); err != nil {
		b.logger.Info("a Raft group was not handed over, trying again later", "group", group, "to", to, "error", err)
		return false
	}
	b.logger.Info("a Raft group was handed over, to spread the leaders", "group", group, "to", to)
	return true
}

// transferLeader makes to the leader of group. Raft ignores such a request from a node that does
// not vote, so that node has the new leader make it.
func (c *Cluster) transferLeader(ctx context.Context, members log.Members, group log.GroupID, to log.Member) error {
	if slices.Contains(members.Voters()[group-1], c.o.Identity.Replica) {
		return leaderless(c.o.Log.TransferLeader(ctx, group, to.Replica))
	}
	return leaderless(c.caller.call(ctx, to.Target, pathLead, group, new(struct{})))
}

// serveLead makes this node the leader of group.
func (c *Cluster) serveLead(ctx context.Context, group log.GroupID) (struct{}, error) {
	if group < 1 || int(group) > len(c.o.Log.Leaders()) {
		return struct{}{}, problem.New(problem.NotFound, "there is no Raft group %d", group)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return struct{}{}, c.o.Log.TransferLeader(ctx, group, c.o.Identity.Replica)
}
