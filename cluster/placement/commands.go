package placement

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// command is change for an operator.
func (m *Manager) command(ctx context.Context, modify func(*layout) error) error {
	if err := m.o.Require(ctx); err != nil {
		return err
	}
	return m.change(ctx, modify)
}

// Places reports whether new groups are placed: on the given nodes, or because the cluster has more voters
// than cluster.replicas.
func (m *Manager) Places(nodes []uint64) (bool, error) {
	all, err := m.o.Nodes()
	return len(nodes) > 0 || m.o.Replicas > 0 && countVoters(all) > m.o.Replicas, err
}

func countVoters(nodes map[log.NodeID]Node) (n int) {
	for _, node := range nodes {
		if !node.ReadReplica {
			n++
		}
	}
	return n
}

// AddGroups adds placed groups until the cluster has the one with the number last. Without nodes, it chooses
// cluster.replicas nodes for each.
func (m *Manager) AddGroups(ctx context.Context, last log.GroupID, nodes []uint64) error {
	return m.command(ctx, func(l *layout) error {
		named, err := l.founders(nodes)
		for g := log.GroupID(l.groups + 1); g <= last && err == nil; g++ {
			founders := named
			if named == nil {
				founders = newBalance(l, nil).choose(m.o.Replicas)
			}
			if len(founders) == 0 || named == nil && len(founders) < m.o.Replicas {
				return problem.New(problem.BadRequest, "a new Raft group needs %d nodes, but only %d are ready and have disk space", m.o.Replicas, len(founders)).
					WithHint("start the nodes that are down, or name the nodes with --nodes")
			}
			err = l.found(m.o.State.Catalog(), g, founders)
		}
		return err
	})
}

// founders checks the nodes that an operator has named for a new group.
func (l *layout) founders(nodes []uint64) (named []log.NodeID, _ error) {
	if _, err := l.settledMembers(); err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if slices.Contains(named, log.NodeID(n)) {
			return nil, problem.New(problem.BadRequest, "node %d is named twice", n)
		}
		if err := l.checkTaker(log.NodeID(n), true); err != nil {
			return nil, err
		}
		named = append(named, log.NodeID(n))
	}
	return named, nil
}

// found adds a group whose initial voters are on some nodes.
func (l *layout) found(c *catalog.Catalog, g log.GroupID, nodes []log.NodeID) error {
	a := &log.Assignment{Cluster: l.cluster, Founders: map[log.ReplicaID]string{}}
	for _, node := range nodes {
		r := l.replica(node)
		r.State = log.Active
		a.Founders[a.Add(r)] = r.Target
	}
	added, err := c.GroupMutation(catalog.AddedGroup{ID: g, Voters: a.Founders})
	l.placed[g], l.also = a, append(l.also, added)
	return err
}

// Move plans a replica of q.Group on the node q.To, which replaces the one on q.From. Without q.From it only
// adds one, and without q.To it only removes one. It does nothing if that is done or planned already.
// The error can be an *UncheckedError.
func (m *Manager) Move(ctx context.Context, q wire.ClusterChange, checked Check) error {
	g, from, to := log.GroupID(q.Group), log.NodeID(q.From), log.NodeID(q.To)
	if from == to {
		return problem.New(problem.BadRequest, "a move needs --from, --to, or two different nodes for both")
	}
	if q.ReadReplica && to == 0 {
		return problem.New(problem.BadRequest, "--read-replica needs --to").WithHint("to demote a voter, remove its replica and add a read replica")
	}
	return m.shrink(ctx, checked, q.AcceptDataLoss, func(l *layout) error {
		a, err := l.pin(g)
		if err != nil {
			return err
		}
		if _, known := l.nodes[from]; from != 0 && !known {
			return errNoNode(from)
		}
		old := a.On(from)
		switch present := a.On(to); {
		case old != nil && old.Implied && present != nil && !present.Implied: // the move has ended
		case old != nil && old.Implied:
			return problem.New(problem.BadRequest, "node %d has a copy of Raft group %d because a view or a policy in another of its groups reads it", from, g).
				WithHint("move that group instead, or recreate the view in this group; system.table_groups shows the groups of the views")
		case to != 0:
			return l.move(g, from, to, q.ReadReplica)
		case old != nil:
			return l.remove(g, from)
		}
		return nil
	})
}

func (l *layout) move(g log.GroupID, from, to log.NodeID, readOnly bool) error {
	a := l.placed[g]
	old, present := a.On(from), a.On(to)
	if old != nil && readOnly && !old.ReadOnly {
		return problem.New(problem.BadRequest, "a read replica cannot replace the voter on node %d", from).WithHint("omit --from or --read-replica")
	}
	readOnly = readOnly || old != nil && old.ReadOnly
	suffices := present != nil && !present.Implied && (readOnly || !present.ReadOnly || from != 0 && old == nil)
	switch {
	case suffices && (old == nil || present.Replaces == from):
		return nil
	case suffices:
		return problem.New(problem.BadRequest, "node %d has Raft group %d already", to, g).WithHint("to remove the replica of node %d, omit --to", from)
	case from != 0 && old == nil:
		return problem.New(problem.NotFound, "node %d does not have Raft group %d", from, g).WithHint(`"kalam cluster status" shows the nodes of each group`)
	case old != nil && (old.State != log.Active || isReplaced(a, from)):
		return problem.New(problem.BadRequest, "the replica of Raft group %d on node %d is being moved", g, from).
			WithHint("wait for that move, or cancel it with --from and the node that it goes to")
	}
	if err := cmp.Or(l.checkMajority(g), l.checkTaker(to, !readOnly)); err != nil {
		return err
	}
	l.add(g, to, from, readOnly)
	return nil
}

// Rebalance plans the moves that spread the voters evenly over the nodes and their zones, except for the
// nodes q.Without. With q.Replicas or cluster.replicas, it gives every group but the first that many voters.
// It leaves alone the groups that are being moved. The error can be an *UncheckedError.
func (m *Manager) Rebalance(ctx context.Context, q wire.ClusterChange, checked Check) error {
	replicas := cmp.Or(q.Replicas, m.o.Replicas)
	if replicas < 0 {
		return problem.New(problem.BadRequest, "a Raft group cannot have %d replicas", replicas)
	}
	return m.shrink(ctx, checked, q.AcceptDataLoss, func(l *layout) error {
		var without []log.NodeID
		for _, n := range q.Without {
			if _, known := l.nodes[log.NodeID(n)]; !known {
				return errNoNode(log.NodeID(n))
			}
			without = append(without, log.NodeID(n))
		}
		available := countVoters(l.nodes)
		if q.Replicas > available {
			return problem.New(problem.BadRequest, "a Raft group cannot have %d voters in a cluster with %d", replicas, available)
		}
		if replicas > 0 && available > replicas {
			if err := l.pinAll(); err != nil {
				return err
			}
		}
		return l.rebalance(replicas, without)
	})
}

func (l *layout) pinAll() error {
	for g := log.GroupID(2); int(g) <= l.groups; g++ {
		if _, err := l.pin(g); err != nil {
			return err
		}
	}
	return nil
}

// BeforeAdding precedes the addition of a voter. If the cluster has cluster.replicas voters already, it keeps
// the groups on their present nodes, so that the new one need not copy them all.
func (m *Manager) BeforeAdding(ctx context.Context) error {
	nodes, err := m.o.Nodes()
	if c := m.o.State.Catalog(); err != nil || m.o.Replicas == 0 || countVoters(nodes) < m.o.Replicas || c.Placed().Len() == c.Groups()-1 {
		return err
	}
	return m.command(ctx, (*layout).pinAll)
}

// CheckNodes refuses to take the addition of a group that exists for a repetition, unless it is on some nodes.
func (m *Manager) CheckNodes(g log.GroupID, nodes []uint64) error {
	a, _ := m.o.Log.Placement().Assignment(g)
	on := voters(&a)
	if len(nodes) == 0 || len(on) == len(nodes) && !slices.ContainsFunc(nodes, func(n uint64) bool { return !slices.Contains(on, log.NodeID(n)) }) {
		return nil
	}
	return problem.New(problem.BadRequest, "Raft group %d exists, and is on other nodes", g).WithHint(`use "kalam cluster move-group" to move it`)
}

// CheckRemovable refuses the removal of a node that votes in a placed group.
func (m *Manager) CheckRemovable(node log.NodeID) error {
	var groups log.GroupSet
	p := m.o.Log.Placement()
	for g := range p.Placed().All() {
		a, _ := p.Assignment(g)
		if slices.ContainsFunc(a.Replicas, func(r log.Assigned) bool { return r.Node() == node && !r.ReadOnly }) {
			groups = groups.With(g)
		}
	}
	if groups == 0 {
		return nil
	}
	return problem.New(problem.BadRequest, "node %d still has a replica of %s", node, groups).
		WithHint(`run "kalam cluster rebalance --without %d" first; if the node is lost with data that no other has, `+
			`run "kalam cluster move-group GROUP --from %[1]d --accept-data-loss" for each group`, node)
}

// Describe returns the replicas of a group, or nil if it is on all nodes.
func (m *Manager) Describe(g log.GroupID) (all []wire.GroupReplica) {
	p := m.o.Log.Placement()
	a, _ := p.Assignment(g)
	for _, r := range a.Replicas {
		report, responds := p.ReportOf(r.Node(), g)
		one := wire.GroupReplica{Node: uint64(r.Node()), State: string(r.State), ReadReplica: r.ReadOnly, Implied: r.Implied, Replaces: uint64(r.Replaces)}
		one.Serves = report.Replica == r.ID && report.Served
		switch {
		case !responds:
			one.Progress = "the node does not answer"
		case r.State == log.Copying && one.Serves:
			one.Progress = "fetching data files"
		case r.State != log.Leaving && report.Replica == r.ID:
			one.Progress = report.Progress
		}
		all = append(all, one)
	}
	slices.SortStableFunc(all, func(a, b wire.GroupReplica) int { return cmp.Compare(a.Node, b.Node) })
	return all
}
