package cluster

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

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
