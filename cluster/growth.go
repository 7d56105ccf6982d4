package cluster

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cluster/placement"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// AddGroups adds Raft groups until the cluster has a group with the number last, or one group if last is 0.
// It returns when they accept writes and have all members. nodes, if there are any, have the new groups.
func (c *Cluster) AddGroups(ctx context.Context, last uint64, nodes ...uint64) error {
	if err := c.Require(ctx, feature.Growth, "adding a Raft group"); err != nil {
		return leaderless(err)
	}
	if _, err := c.o.Log.BarrierOf(ctx, log.CatalogGroup); err != nil {
		return leaderless(err)
	}
	have := uint64(c.o.State.Catalog().Groups())
	if last == 0 {
		last = have + 1
	}
	if last > log.MaxGroups {
		return problem.New(problem.BadRequest, "a cluster has at most %d Raft groups", log.MaxGroups)
	}
	if last <= have {
		if err := c.Groups().manager().CheckNodes(log.GroupID(last), nodes); err != nil {
			return err
		}
	}
	ctx, cancel := finishing(ctx)
	defer cancel()
	var err error
	if last > have {
		if err = c.Groups().add(ctx, log.GroupID(have+1), log.GroupID(last), nodes); err != nil && !problem.Is(err, problem.Timeout) {
			return err
		}
	}
	if err == nil {
		err = c.Groups().addReadReplicas(ctx)
	}
	if err == nil {
		err = c.Groups().awaitLeaders(ctx, log.GroupID(have+1), log.GroupID(last))
	}
	if err != nil {
		p := problem.As(leaderless(err))
		return problem.New(p.Code, "Raft group %d may have been added: %s", last, p.BareMessage()).
			WithHint(`run "kalam cluster add-group %d" to complete it`, last).Because(err)
	}
	return nil
}

// add adds the groups from first to last, on some nodes or on all.
func (g Groups) add(ctx context.Context, first, last log.GroupID, nodes []uint64) error {
	places, err := g.manager().Places(nodes)
	switch {
	case err != nil:
		return err
	case places:
		return g.command(ctx, func(ctx context.Context, m *placement.Manager) error { return m.AddGroups(ctx, last, nodes) })
	}
	return g.cluster.proposeGroups(ctx, first, last)
}

// awaitLeaders returns when this node knows the leaders of the placed groups from first to last, and all
// their nodes serve them.
func (g Groups) awaitLeaders(ctx context.Context, first, last log.GroupID) error {
	idle := func(r wire.GroupReplica) bool { return r.State == string(log.Active) && !r.Serves }
	for id := first; id <= last; id++ {
		for g.cluster.o.Log.LeaderOf(id).Replica == 0 || slices.ContainsFunc(g.manager().Describe(id), idle) {
			if !clock.Sleep(ctx, leaderPoll) || g.refresh(ctx) != nil && ctx.Err() != nil {
				return problem.New(problem.Timeout, "not all of its nodes have started it")
			}
		}
	}
	return nil
}

// proposeGroups writes the entry at which every node creates the groups from first to last. Changes of the
// members write to system.nodes, so the entry is rejected if one has overtaken it.
func (c *Cluster) proposeGroups(ctx context.Context, first, last log.GroupID) error {
	nodes := log.Partition{Table: catalog.SystemNodes}
	b := &mutation.Batch{Caller: identity.Root.Name, Mutations: []mutation.Mutation{catalog.ExpectEnd(nodes, c.o.Log.End(nodes))}}
	voters, err := c.initialVoters(ctx)
	if err != nil {
		return err
	}
	for g := first; g <= last; g++ {
		m, err := c.o.State.Catalog().GroupMutation(catalog.AddedGroup{ID: g, Voters: voters})
		if err != nil {
			return err
		}
		b.Mutations = append(b.Mutations, m)
	}
	_, err = c.o.Writer.Write(ctx, b)
	if problem.Is(err, problem.VersionConflict) || problem.Is(err, problem.DuplicateKey) || problem.Is(err, problem.Serialization) {
		return problem.New(problem.VersionConflict, "the cluster was changed at the same time").WithHint("look at the cluster's status and repeat the command").Because(err)
	}
	return err
}

// initialVoters returns the voters of a new group. It refuses while a node is being added or removed.
func (c *Cluster) initialVoters(ctx context.Context) (map[log.ReplicaID]string, error) {
	members, err := c.o.Log.Members(ctx)
	if err != nil {
		return nil, leaderless(err)
	}
	nodes, err := c.Nodes()
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if _, ok := members.Of(n.ID); !ok {
			return nil, problem.New(problem.BadRequest, "node %d is listed, but is not a member", n.ID).WithHint(`repeat the "kalam cluster" command that was interrupted`)
		}
	}
	voters := map[log.ReplicaID]string{}
	for _, m := range members.List {
		switch {
		case m.Voter:
			voters[m.Replica] = m.Target
		case m.Leaving:
			return nil, errPartial(m)
		case !isReadReplica(nodes, m):
			return nil, problem.New(problem.BadRequest, "node %d does not vote yet", m.Replica.Node()).WithHint("start it and wait until it has caught up, or remove it")
		}
	}
	return voters, nil
}

func isReadReplica(nodes []Node, m log.Member) bool {
	return slices.ContainsFunc(nodes, func(n Node) bool { return n.Replica == m.Replica && n.ReadReplica })
}

// addReadReplicas makes the read replicas members of the added groups, which begin with voters only.
func (g Groups) addReadReplicas(ctx context.Context) error {
	c := g.cluster
	for {
		members, err := c.o.Log.Members(ctx)
		if err != nil {
			return err
		}
		nodes, err := c.Nodes()
		i := slices.IndexFunc(members.List, func(m log.Member) bool { return m.Partly && !m.Leaving && isReadReplica(nodes, m) })
		if i < 0 || err != nil {
			return err
		}
		if err := c.o.Log.AddMember(ctx, members, members.List[i].Replica); err != nil && !problem.Is(err, problem.VersionConflict) {
			return err
		}
	}
}

// complete does on the leader what an interrupted AddGroups has left. completed and the result are the
// number of groups that are known to have all members.
func (g Groups) complete(ctx context.Context, completed int) int {
	c := g.cluster
	groups := c.o.State.Catalog().Groups()
	if groups == completed || !c.o.Log.Leads() {
		return completed
	}
	ctx, cancel := context.WithTimeout(ctx, 2*watchEvery)
	defer cancel()
	if g.addReadReplicas(ctx) != nil {
		return completed
	}
	return groups
}
