package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// fitNodes returns the nodes of states that should lead, in ascending order: they are ready, have
// disk space, are not drained, and have applied everything up to a recent position. Whether their
// disks and links keep up is tested by the leader before each transfer.
func fitNodes(states map[log.NodeID]State, recent log.Position, isDrained func(log.NodeID) bool) (fit []log.NodeID) {
	for node, st := range states {
		applied, err := log.ParsePosition(st.Position)
		if err == nil && applied.Covers(recent) && st.Ready && !st.DiskFull && st.Waiting == "" && !isDrained(node) {
			fit = append(fit, node)
		}
	}
	slices.Sort(fit)
	return fit
}

// prefers reports whether node was fit at the last look, and has not been drained since.
func (c *Cluster) prefers(node log.NodeID) bool {
	fit := c.fit.Load()
	return (fit == nil || slices.Contains(*fit, node)) && !c.isDrained(node)
}

// balancer spreads the leaders of the Raft groups over the fit nodes. Each node looks for itself and
// gives away only what it leads, one group at a time. Writes to a group stand still for a moment
// while it is handed over, so nothing is done before all has been calm for a while, nor for a
// difference of one. A drained node gives away all of its groups without waiting.
type balancer struct {
	self   log.NodeID
	log    Log
	logger *slog.Logger

	leaders []log.NodeID // of each group, at the last look
	fit     []log.NodeID // likewise, ascending
	calm    int          // looks since either has changed
	backoff backoff
}

// calmLooks is for how many looks nothing may have changed before a group is handed over.
const calmLooks = 5

// balancingProbes is the number of probes that a node must pass to get a group that could also stay.
const balancingProbes = 3

// movesPerLook limits the time for which a look delays the next one.
const movesPerLook = 8

// look takes in which nodes are fit, and hands groups over if that is due.
func (b *balancer) look(ctx context.Context, fit []log.NodeID, drained bool) {
	var leaders []log.NodeID
	for _, l := range b.log.Leaders() {
		leaders = append(leaders, l.Node())
	}
	b.backoff.look(leaders, fit)
	b.calm++
	if !slices.Equal(leaders, b.leaders) || !slices.Equal(fit, b.fit) {
		b.leaders, b.fit, b.calm = leaders, fit, 0
	}
	choose, probes := surplus, balancingProbes
	if drained {
		choose, probes = anyGroup, 1
	} else if b.calm < calmLooks {
		return
	}
	takers := slices.DeleteFunc(slices.Clone(fit), b.backoff.holds)
	for range movesPerLook {
		group, to := choose(b.leaders, takers, b.self)
		if b.log.Placement().Placed() != 0 {
			group, to = placedSurplus(b.leaders, takers, b.self, b.votes, drained)
		}
		if to == 0 {
			return
		}
		if err := b.handOver(ctx, group, to, probes); err != nil {
			pause := b.backoff.failed(to)
			b.logger.Info("a Raft group was not handed over, and the node is passed over for a while", "group", group, "to", to, "for", pause, "error", err)
			b.calm = 0
			return
		}
		b.logger.Info("a Raft group was handed over", "group", group, "to", to, "drained", drained)
		b.backoff.gave(group, to)
		b.leaders[group-1] = to
	}
}

func countLeads(leaders []log.NodeID) map[log.NodeID]int {
	leads := map[log.NodeID]int{}
	for _, node := range leaders {
		leads[node]++
	}
	return leads
}

// anyGroup returns a group that self leads and the one of takers that leads fewest, or 0.
func anyGroup(leaders, takers []log.NodeID, self log.NodeID) (group log.GroupID, to log.NodeID) {
	i := slices.Index(leaders, self)
	if i < 0 || len(takers) == 0 {
		return 0, 0
	}
	leads := countLeads(leaders)
	return log.GroupID(i + 1), slices.MinFunc(takers, func(a, b log.NodeID) int { return leads[a] - leads[b] })
}

// surplus returns a group that self leads and the node that it should go to, or 0: from the node
// that leads most groups to the one that leads fewest, if that makes the difference smaller. Of
// equals the lowest number counts, so all nodes come to the same. Leaders are by group, from the
// first.
func surplus(leaders, live []log.NodeID, self log.NodeID) (group log.GroupID, to log.NodeID) {
	if slices.Contains(leaders, 0) || len(live) == 0 {
		return 0, 0
	}
	leads := countLeads(leaders)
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

// votes reports whether a node that votes in the first group does so in another one.
func (b *balancer) votes(group log.GroupID, node log.NodeID) bool {
	a, placed := b.log.Placement().Assignment(group)
	report, _ := b.log.Placement().ReportOf(node, group)
	r := a.On(node)
	return !placed || r != nil && r.Votes() && report.Served && !slices.ContainsFunc(a.Replicas, func(r log.Assigned) bool { return r.Replaces == node })
}

// placedSurplus is surplus, or anyGroup for a drained node, if not every node can lead every group. The node
// that leads most groups may then be unable to give any away, so each node compares only itself with the
// voters of its groups.
func placedSurplus(leaders, takers []log.NodeID, self log.NodeID, votes func(log.GroupID, log.NodeID) bool, drained bool) (log.GroupID, log.NodeID) {
	leads := countLeads(leaders)
	for i, leader := range slices.Backward(leaders) {
		group := log.GroupID(i + 1)
		able := slices.DeleteFunc(slices.Clone(takers), func(node log.NodeID) bool { return node == self || !votes(group, node) })
		if leader != self || len(able) == 0 {
			continue
		}
		if to := slices.MinFunc(able, func(a, b log.NodeID) int { return leads[a] - leads[b] }); drained || leads[self]-leads[to] >= 2 {
			return group, to
		}
	}
	return 0, 0
}

func (b *balancer) handOver(ctx context.Context, group log.GroupID, to log.NodeID, probes int) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	members, err := b.log.Members(ctx)
	if err != nil {
		return err
	}
	m, ok := members.Of(to)
	if !ok || !m.Voter {
		return fmt.Errorf("node %d does not vote", to)
	}
	return b.log.HandOver(ctx, group, m.Replica, probes)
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

// resign asks a member to transfer its groups. Only a leader knows which followers keep up.
func (c *Cluster) resign(ctx context.Context, m log.Member) error {
	if m.Replica == c.o.Identity.Replica {
		return c.o.Log.Resign(ctx)
	}
	return c.caller.call(ctx, m.Target, pathResign, struct{}{}, new(struct{}))
}

func (c *Cluster) serveResign(ctx context.Context, _ struct{}) (struct{}, error) {
	return struct{}{}, c.o.Log.Resign(ctx)
}
