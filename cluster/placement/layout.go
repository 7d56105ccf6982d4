package placement

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// ids returns the placed groups in ascending order.
func (l *layout) ids() []log.GroupID { return slices.Sorted(maps.Keys(l.placed)) }

// nodeIDs returns the nodes in ascending order.
func (l *layout) nodeIDs() []log.NodeID { return slices.Sorted(maps.Keys(l.nodes)) }

// replica returns a planned replica for a node.
func (l *layout) replica(node log.NodeID) log.Assigned {
	return log.Assigned{Owner: l.nodes[node].Replica, Target: l.nodes[node].Target, State: log.Planned}
}

// pin returns the assignment of a group. If the group is on all nodes, it gets one that lists them.
func (l *layout) pin(g log.GroupID) (*log.Assignment, error) {
	switch {
	case g == 1:
		return nil, problem.New(problem.BadRequest, "the first Raft group has the catalog, and stays on every node")
	case g < 1 || int(g) > l.groups:
		return nil, problem.New(problem.NotFound, "there is no Raft group %d: the last one is %d", g, l.groups)
	case l.placed[g] != nil:
		return l.placed[g], nil
	}
	members, err := l.settledMembers()
	if err != nil {
		return nil, err
	}
	a := &log.Assignment{Cluster: l.cluster}
	for _, m := range members {
		a.Replicas = append(a.Replicas, log.Assigned{ID: m.Replica, Owner: m.Replica, Target: m.Target, State: log.Active, ReadOnly: !m.Voter})
	}
	l.placed[g] = a
	return a, nil
}

// settledMembers returns the members of the cluster, unless one is being added, promoted or removed.
func (l *layout) settledMembers() ([]log.Member, error) {
	members, err := l.members()
	if err != nil {
		return nil, err
	}
	l.members = func() (log.Members, error) { return members, nil }
	for _, id := range l.nodeIDs() {
		if _, ok := members.Of(id); !ok {
			return nil, problem.New(problem.BadRequest, "node %d is listed, but is not a member", id).
				WithHint(`repeat the "kalam cluster" command that was interrupted`)
		}
	}
	for _, m := range members.List {
		n := l.nodes[m.Replica.Node()]
		switch {
		case m.Leaving || m.Partly && !n.ReadReplica:
			return nil, problem.New(problem.BadRequest, "node %d is being added or removed", m.Replica.Node()).
				WithHint(`repeat the "kalam cluster" command that was interrupted`)
		case n.Replica != m.Replica || !m.Voter && !n.ReadReplica:
			return nil, problem.New(problem.BadRequest, "node %d does not vote yet", m.Replica.Node()).
				WithHint("start it and wait until it has caught up, or remove it")
		}
	}
	return members.List, nil
}

// checkTaker refuses a node that cannot get a new replica.
func (l *layout) checkTaker(node log.NodeID, votes bool) error {
	n, ok := l.nodes[node]
	switch {
	case !ok:
		return errNoNode(node)
	case n.ReadReplica && votes:
		return problem.New(problem.BadRequest, "node %d is a read replica, and cannot vote", node).
			WithHint(`use --read-replica, or run "kalam cluster promote %d" first`, node)
	case n.Down:
		return problem.New(problem.BadRequest, "node %d is down or still starting", node).WithHint("start it and wait until it is ready")
	case n.Full:
		return problem.New(problem.DiskFull, "the disk of node %d is full; nothing was changed", node).WithHint("free space on it first")
	}
	return nil
}

func errNoNode(node log.NodeID) error {
	return problem.New(problem.NotFound, "there is no node %d in the cluster", node).WithHint(`"kalam cluster status" lists the nodes`)
}

// remove makes the replica of a node leave a group, unless the other voters would lack a majority.
func (l *layout) remove(g log.GroupID, node log.NodeID) error {
	a := l.placed[g]
	r := a.On(node)
	var up int
	var down []string
	for _, other := range a.Replicas {
		switch {
		case !other.Votes() || other.ID == r.ID:
		case l.nodes[other.Node()].Down:
			down = append(down, fmt.Sprint(other.Node()))
		default:
			up++
		}
	}
	if r.State == log.Active {
		l.shrunk = l.shrunk.With(g)
	}
	switch {
	case !r.Votes():
		leave(a, r.ID)
		return nil
	case up > len(down):
		err := l.checkMajority(g)
		leave(a, r.ID)
		return err
	case len(down) == 0:
		return problem.New(problem.BadRequest, "node %d has the last voter of Raft group %d", node, g).WithHint("name its next node with --to")
	}
	return problem.New(problem.BadRequest, "without node %d, Raft group %d would have no majority: node %s is down", node, g, strings.Join(down, " and node ")).
		WithHint("start the nodes that are down, or move their replicas first")
}

// checkMajority refuses a change of the members of a group that could not commit it.
func (l *layout) checkMajority(g log.GroupID) error {
	if l.hasMajority(l.placed[g]) {
		return nil
	}
	return problem.New(problem.BadRequest, "Raft group %d cannot move, because too many of its nodes are down", g).
		WithHint(`start them; if they are lost, use "kalam cluster recover --with"`)
}

// leave begins the removal of a replica. One that is only planned disappears at once.
func leave(a *log.Assignment, id log.ReplicaID) {
	r := a.ByID(id)
	for i := range a.Replicas {
		if a.Replicas[i].Replaces == r.Node() {
			a.Replicas[i].Replaces = 0
		}
	}
	if r.State == log.Planned {
		a.Replicas = slices.DeleteFunc(a.Replicas, func(other log.Assigned) bool { return other.ID == id })
		return
	}
	r.State, r.Replaces = log.Leaving, 0
}

// activate completes the copy of a replica, and begins the removal of the one that it replaces.
func activate(a *log.Assignment, id log.ReplicaID) {
	r := a.ByID(id)
	if r == nil || r.State != log.Copying {
		return
	}
	former := a.On(r.Replaces)
	r.State, r.Replaces = log.Active, 0
	if former != nil {
		leave(a, former.ID)
	}
}

// isMoving reports whether a has a replica that is not active.
func isMoving(a *log.Assignment) bool {
	return slices.ContainsFunc(a.Replicas, func(r log.Assigned) bool { return r.State != log.Active })
}

// isReplaced reports whether a replica of a node will leave when another one is active.
func isReplaced(a *log.Assignment, node log.NodeID) bool {
	return slices.ContainsFunc(a.Replicas, func(r log.Assigned) bool { return r.Replaces == node })
}

// voters returns the nodes that vote in a group when its moves have ended.
func voters(a *log.Assignment) (nodes []log.NodeID) {
	for _, r := range a.Replicas {
		if r.State != log.Leaving && !r.ReadOnly && !isReplaced(a, r.Node()) {
			nodes = append(nodes, r.Node())
		}
	}
	return nodes
}

// add plans a replica on a node, which replaces that of the node from unless that is 0. A read replica that
// the node has already becomes a voter without another copy.
func (l *layout) add(g log.GroupID, node, from log.NodeID, readOnly bool) {
	a := l.placed[g]
	r := a.On(node)
	if r == nil {
		r = a.ByID(a.Add(l.replica(node)))
	} else if r.State == log.Active && (r.ReadOnly != readOnly || from != 0) {
		r.State = log.Copying
	}
	r.ReadOnly, r.Implied, r.Replaces = readOnly, false, from
}
