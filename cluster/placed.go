package cluster

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cluster/placement"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

// Groups changes which nodes have the Raft groups. It is safe for concurrent use.
type Groups struct{ cluster *Cluster }

// Groups returns the Groups of the cluster.
func (c *Cluster) Groups() Groups { return Groups{c} }

// manager returns the placement.Manager of this node, which has no state of its own.
func (g Groups) manager() *placement.Manager {
	c := g.cluster
	o := placement.Options{
		Self: c.o.Identity.Replica, Replicas: c.o.Replicas, Log: c.o.Log, State: c.o.State, Writer: c.o.Writer, Logger: c.o.Logger,
		Nodes: g.nodes, Needs: c.o.Needs,
		Require:    func(ctx context.Context) error { return c.Require(ctx, feature.Conversions, "placing a Raft group") },
		FetchFiles: c.files.fetchMissing, CheckFiles: c.checker().checkGroupFiles,
	}
	if id := c.id.Load(); id != nil {
		o.Cluster = *id
	}
	return placement.New(o)
}

func (g Groups) nodes() (map[log.NodeID]placement.Node, error) {
	c := g.cluster
	rows, err := c.Nodes()
	nodes := map[log.NodeID]placement.Node{}
	for _, n := range rows {
		one := placement.Node{Replica: n.Replica, Target: n.Target, Zone: c.rack(n.ID), ReadReplica: n.ReadReplica, Down: c.down(n.ID)}
		if answered := c.answered.Load(); answered != nil {
			one.Full = (*answered)[n.ID].DiskFull
		}
		nodes[n.ID] = one
	}
	return nodes, err
}

// refresh asks the nodes how they are, because a command may follow the start of one at once.
func (g Groups) refresh(ctx context.Context) error {
	c := g.cluster
	if c.o.Net == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if _, err := c.o.Log.BarrierOf(ctx, log.CatalogGroup); err != nil {
		return errNoMajority(err)
	}
	nodes, err := c.Nodes()
	if err == nil {
		c.answered.Store(new(c.states(ctx, nodes)))
	}
	return err
}

// command runs an operator's change of the placement.
func (g Groups) command(ctx context.Context, change func(context.Context, *placement.Manager) error) error {
	if g.cluster.o.Net == nil {
		return problem.New(problem.Unsupported, "this node has no listener for peers, and keeps all Raft groups").WithHint("set cluster.raft, and add nodes first")
	}
	if err := g.refresh(ctx); err != nil {
		return err
	}
	ctx, cancel := finishing(ctx)
	defer cancel()
	return leaderless(change(ctx, g.manager()))
}

// Move is placement.Manager.Move. It returns before the move has ended.
func (g Groups) Move(ctx context.Context, q wire.ClusterChange) error {
	return g.shrink(ctx, q, (*placement.Manager).Move)
}

// Rebalance is placement.Manager.Rebalance. It returns before the moves have ended.
func (g Groups) Rebalance(ctx context.Context, q wire.ClusterChange) error {
	return g.shrink(ctx, q, (*placement.Manager).Rebalance)
}

// shrink is command for a change that can remove replicas. It first has the remaining voters check their data.
func (g Groups) shrink(ctx context.Context, q wire.ClusterChange, change func(*placement.Manager, context.Context, wire.ClusterChange, placement.Check) error) error {
	for checked := (placement.Check{}); ; {
		var unchecked *placement.UncheckedError
		err := g.command(ctx, func(ctx context.Context, m *placement.Manager) error {
			if err := change(m, ctx, q, checked); !errors.As(err, &unchecked) {
				return err
			}
			return nil
		})
		if unchecked == nil {
			return err
		}
		checked = unchecked.Check
		if err := g.cluster.checker().checkLeavers(ctx, checked.Leavers); err != nil {
			return err
		}
	}
}

// placeInitial applies cluster.replicas to the groups of a cluster that this node has just founded. It waits
// until all founders are up, so that it knows their zones. Their replicas are new, and need no check.
func (g Groups) placeInitial(ctx context.Context) {
	c := g.cluster
	for clock.Sleep(ctx, leaderPoll) && c.o.State.Catalog().Placed() == 0 {
		if answered := c.answered.Load(); answered != nil && len(*answered) >= len(c.o.Identity.Members) && c.o.Log.Leads() {
			if err := g.Rebalance(ctx, wire.ClusterChange{AcceptDataLoss: true}); err != nil {
				clock.Sleep(ctx, watchEvery)
			}
		}
	}
}

// describe returns the groups for the status.
func (g Groups) describe(leaders []log.Leader) (all []wire.RaftGroup) {
	m := g.manager()
	for i, l := range leaders {
		all = append(all, wire.RaftGroup{Group: uint64(i + 1), Leader: uint64(l.Node()), Term: l.Term, Replicas: m.Describe(log.GroupID(i + 1))})
	}
	return all
}

func errNoMajority(cause error) error {
	return problem.New(problem.Timeout, "the cluster did not answer in time").WithHint("a majority of its nodes must be up and reachable").Because(cause)
}
