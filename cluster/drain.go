package cluster

import (
	"context"
	"slices"
	"strconv"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// drainTimeout is how long Drain waits for the node to give away its groups.
const drainTimeout = 30 * time.Second

// drainedProperty returns the name of the row in system.cluster that marks node as drained. Its
// value is the cluster's ID, so that it does not apply to the nodes of a restored cluster.
func drainedProperty(node log.NodeID) string { return "drained/" + strconv.Itoa(int(node)) }

// isDrained reports whether node is drained, as far as this node has applied the log.
func (c *Cluster) isDrained(node log.NodeID) bool {
	cluster, err := c.property(drainedProperty(node)) // it fails only while the state is replaced or closed
	return err == nil && cluster == c.ID()
}

func (c *Cluster) leadsAny(node log.NodeID) bool {
	return slices.ContainsFunc(c.o.Log.Leaders(), func(l log.Leader) bool { return l.Node() == node })
}

// Drain keeps the leaders of all Raft groups off node until Undrain, and waits until it leads none.
// The node still votes, and still leads while no other node can.
func (c *Cluster) Drain(ctx context.Context, node log.NodeID) error {
	members, err := c.membersWith(ctx, node)
	if err != nil {
		return err
	}
	succeeds := func(m log.Member) bool { return m.Voter && m.Replica.Node() != node && !c.isDrained(m.Replica.Node()) }
	if !slices.ContainsFunc(members.List, succeeds) {
		return problem.New(problem.BadRequest, "node %d cannot be drained, because no other node could lead", node).
			WithHint("undrain or add another voter first")
	}
	for g := range c.checker().groupsOf(members, node, true).All() {
		if !slices.ContainsFunc(members.In(g), succeeds) {
			return problem.New(problem.BadRequest, "node %d cannot be drained, because no other node could lead Raft group %d", node, g).
				WithHint(`undrain another of its voters, or add one with "kalam cluster move-group %d --to"`, g)
		}
	}
	if err := c.Require(ctx, feature.Conversions, "draining a node"); err != nil {
		return leaderless(err)
	}
	m, err := c.table(catalog.SystemCluster).RowMutation(mutation.Upsert, []datum.Value{datum.TextOf(drainedProperty(node)), datum.TextOf(c.ID())})
	if err == nil {
		err = c.writeDrained(ctx, m)
	}
	if err != nil {
		return unfinished(err, "node %d may have been drained", node)
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	for c.leadsAny(node) || !c.led() {
		if !clock.Sleep(ctx, leaderPoll) {
			return problem.New(problem.Timeout, "node %d is drained, but no other node has taken over all of its Raft groups yet", node).
				WithHint("it transfers them as soon as another voter is ready and keeps up; repeat the command to wait for that")
		}
	}
	return nil
}

// Undrain lets node lead again.
func (c *Cluster) Undrain(ctx context.Context, node log.NodeID) error {
	if _, err := c.membersWith(ctx, node); err != nil {
		return err
	}
	m, err := c.undrainMutation(node)
	if err == nil {
		err = c.writeDrained(ctx, m)
	}
	return unfinished(err, "node %d may still be drained", node)
}

func (c *Cluster) undrainMutation(node log.NodeID) (mutation.Mutation, error) {
	m, err := c.table(catalog.SystemCluster).KeyMutation(mutation.Remove, []datum.Value{datum.TextOf(drainedProperty(node))})
	m.Miss = mutation.Skip
	return m, err
}

func (c *Cluster) writeDrained(ctx context.Context, m mutation.Mutation) error {
	ctx, cancel := finishing(ctx)
	defer cancel()
	return c.writeWith(ctx, useReserve, m)
}

// membersWith returns the members if node is one of them. It is also a read barrier.
func (c *Cluster) membersWith(ctx context.Context, node log.NodeID) (log.Members, error) {
	members, err := c.o.Log.Members(ctx)
	if err != nil {
		return members, leaderless(err)
	}
	if _, ok := members.Of(node); !ok {
		return members, unknownNode(node)
	}
	return members, nil
}
