package cluster

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// statusTimeout bounds how long a node that does not answer delays the status.
const statusTimeout = 2 * time.Second

// Status describes every member.
func (c *Cluster) Status(ctx context.Context) (wire.ClusterStatus, error) {
	if status := c.left.Load(); status != nil {
		return *status, nil
	}
	status := wire.ClusterStatus{Cluster: c.ID(), Node: uint64(c.o.Identity.Node)}
	status.FeatureVersion = uint32(c.o.Features.Active())
	leader := c.o.Log.Leader()
	status.Leader, status.Term = uint64(leader.Node()), leader.Term
	leaders := c.o.Log.Leaders()
	for i, l := range leaders {
		status.Groups = append(status.Groups, wire.RaftGroup{Group: uint64(i + 1), Leader: uint64(l.Node()), Term: l.Term})
	}
	nodes, err := c.Nodes()
	if err != nil {
		return status, err
	}
	within, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	members, err := c.o.Log.Members(within)
	if err != nil { // without a majority the status is what is known here
		status.Problem = err.Error()
	}
	status.Nodes = make([]wire.ClusterNode, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { status.Nodes[i] = c.describe(within, n, members, leaders) })
	}
	wg.Wait()
	return status, nil
}

func (c *Cluster) describe(ctx context.Context, n Node, members log.Members, leaders []log.Leader) wire.ClusterNode {
	w := wire.ClusterNode{
		Node: uint64(n.ID), Replica: uint64(n.Replica), Raft: n.Raft, HTTP: n.HTTP, Kafka: n.Kafka, Version: n.Version, Role: "unknown",
	}
	for _, l := range leaders {
		if l.Node() == n.ID {
			w.Leads++
		}
	}
	if m, ok := members.Of(n.ID); ok {
		w.Replica = uint64(m.Replica)
		switch {
		case m.Replica == leaders[0].Replica:
			w.Role = "leader"
		case m.Voter:
			w.Role = "follower"
		case n.ReadReplica:
			w.Role = "read_replica"
		default:
			w.Role = "learner"
		}
	} else if len(members.List) > 0 {
		w.Role = "removed"
	}
	st := c.state()
	if n.ID != c.o.Identity.Node {
		st = State{}
		if err := c.ask(ctx, n, &st); err != nil {
			w.Problem = withoutCall(err).Error()
			return w
		}
	}
	switch {
	case st.Cluster != "" && st.Cluster != c.ID():
		w.Problem = "a node of cluster " + st.Cluster + " answers at its address"
		return w
	case st.Node != n.ID:
		w.Problem = fmt.Sprintf("node %d answers at its address", st.Node)
		return w
	case st.Replica == 0:
		w.Problem = "it has no data"
	case !st.Ready && st.Waiting != "":
		w.Problem = "it is starting: " + st.Waiting
	case !st.Ready:
		w.Problem = "it is starting"
	default:
		w.Problem = st.Waiting
	}
	w.Up, w.Position, w.DiskFull = st.Ready, st.Position, st.DiskFull
	w.MaxFeatureVersion = st.MaxFeatureVersion
	if st.Version != "" {
		w.Version = st.Version
	}
	return w
}

func (c *Cluster) ask(ctx context.Context, n Node, st *State) error {
	if c.o.Net == nil {
		return problem.New(problem.Unsupported, "this node has no listener for peers")
	}
	return c.caller.call(ctx, n.Target, pathState, nil, st)
}

// Add makes q.Node a member that is reached at q.Address. It receives everything once it is started,
// and then votes unless it is a read replica.
func (c *Cluster) Add(ctx context.Context, q wire.ClusterChange) error {
	node := log.NodeID(q.Node)
	if err := c.checkNewcomer(ctx, q); err != nil {
		return err
	}
	members, err := c.o.Log.Members(ctx)
	if err != nil {
		return leaderless(err)
	}
	m, ok := members.Of(node)
	if ok && m.Partly { // adding it was cut off
		return leaderless(c.o.Log.AddMember(ctx, members, m.Replica))
	}
	if ok {
		return problem.New(problem.BadRequest, "node %d is a member already, as replica %d", node, m.Replica).
			WithHint("if it has lost its data, replace it")
	}
	nodes, err := c.Nodes()
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if _, member := members.Of(n.ID); member && n.Raft == q.Address {
			return problem.New(problem.BadRequest, "%s is the address of node %d", q.Address, n.ID).
				WithHint("give the new node's address, or remove node %d first", n.ID)
		}
	}
	return c.invite(ctx, members, Node{ID: node, Raft: q.Address, ReadReplica: q.ReadReplica})
}

func (c *Cluster) checkNewcomer(ctx context.Context, q wire.ClusterChange) error {
	if q.Node < 1 || q.Node > log.MaxNodeID {
		return problem.New(problem.BadRequest, "node ids are between 1 and %d", log.MaxNodeID)
	}
	_, port, _ := net.SplitHostPort(q.Address)
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return problem.New(problem.BadRequest, "%q is no address", q.Address).WithHint("give host:port of the node's cluster.raft")
	}
	if c.o.Net == nil {
		return problem.New(problem.Unsupported, "this node has no listener for peers").WithHint("set cluster.raft, restart it, and add the node then")
	}
	if q.ReadReplica {
		return leaderless(c.Require(ctx, feature.ReadReplicas, "a read replica"))
	}
	return nil
}

// invite enters n under a new replica. Its address comes first, or nobody could reach it; a row
// whose replica is no member does no harm.
func (c *Cluster) invite(ctx context.Context, members log.Members, n Node) error {
	n.Replica, n.State, n.Target = members.NextReplica(n.ID), invited, log.TargetOf(n.ID)
	if err := c.put(ctx, n); err != nil {
		return leaderless(err)
	}
	return leaderless(c.o.Log.AddMember(ctx, members, n.Replica))
}

// Remove takes q.Node out of the cluster for good. Its process ends by itself when it hears of it.
// Remove refuses to lose the majority, and the only intact copy of any data unless q accepts that.
func (c *Cluster) Remove(ctx context.Context, q wire.ClusterChange) error {
	node := log.NodeID(q.Node)
	members, err := c.o.Log.Members(ctx)
	if err != nil {
		return leaderless(err)
	}
	if _, known, err := c.node(node); err != nil {
		return err
	} else if _, ok := members.Of(node); !ok && !known {
		return unknownNode(node)
	}
	if node == c.o.Identity.Node { // it would end before it has changed all groups and removed its row
		if other, ok := otherVoter(members, node, c.answering(ctx, members)); ok {
			status := new(wire.ClusterStatus)
			if err := c.caller.callLong(ctx, other.Target, pathRemove, q, status); err != nil {
				return leaderless(err)
			}
			c.left.Store(status)
			return nil
		}
	}
	if err := c.removeReplicas(ctx, q, false); err != nil {
		return err
	}
	return leaderless(c.drop(ctx, node))
}

// serveRemove answers Remove of a node that was asked to remove itself.
func (c *Cluster) serveRemove(ctx context.Context, q wire.ClusterChange) (wire.ClusterStatus, error) {
	if err := c.Remove(ctx, q); err != nil {
		return wire.ClusterStatus{}, err
	}
	return c.Status(ctx)
}

// removeReplicas removes every replica of q.Node, one change at a time. Each change names the list
// of members that was checked, so two commands cannot together lose the majority. lost means that
// the node must not be running with its data.
func (c *Cluster) removeReplicas(ctx context.Context, q wire.ClusterChange, lost bool) error {
	node := log.NodeID(q.Node)
	for {
		members, err := c.o.Log.Members(ctx)
		if err != nil {
			return leaderless(err)
		}
		m, ok := members.Of(node)
		if !ok {
			return nil
		}
		states, err := c.checkNodes(ctx, members, node, lost)
		if err == nil && !q.AcceptDataLoss {
			if err = c.checkCopies(ctx, members, m, states); err == nil {
				states, err = c.checkNodes(ctx, members, node, lost) // reading the files takes time
			}
		}
		if err != nil {
			return err
		}
		if err := c.relieve(ctx, members, node, states); err != nil {
			return err
		}
		if err := c.o.Log.RemoveMember(ctx, members, m.Replica); err != nil {
			return leaderless(err)
		}
	}
}

func errRunning(node log.NodeID) error {
	return problem.New(problem.BadRequest, "node %d is running with its data: it needs no replacement", node).
		WithHint("check the node's number; if its data are damaged, stop it first")
}

// Replace gives q.Node, whose data are lost or damaged, a new replica. The node takes it when it is
// started with an empty data directory. Replace refuses a node that runs, and what Remove refuses.
func (c *Cluster) Replace(ctx context.Context, q wire.ClusterChange) error {
	node := log.NodeID(q.Node)
	if node == c.o.Identity.Node {
		return errRunning(node)
	}
	members, err := c.o.Log.Members(ctx)
	if err != nil {
		return leaderless(err)
	}
	row, known, err := c.node(node)
	if err != nil {
		return err
	}
	if m, member := members.Of(node); !known && !member {
		return unknownNode(node)
	} else if !known { // a first member that has never registered
		row.Raft = c.o.Book.All()[m.Target]
	}
	if err := c.removeReplicas(ctx, q, true); err != nil {
		return err
	}
	if members, err = c.o.Log.Members(ctx); err != nil {
		return leaderless(err)
	}
	return c.invite(ctx, members, Node{ID: node, Raft: row.Raft, ReadReplica: row.ReadReplica})
}

// Transfer makes node the leader of the first Raft group, which is the leader of the cluster. The
// nodes spread the leaders of the other groups by themselves.
func (c *Cluster) Transfer(ctx context.Context, node log.NodeID) error {
	members, err := c.o.Log.Members(ctx)
	if err != nil {
		return leaderless(err)
	}
	m, ok := members.Of(node)
	switch {
	case !ok:
		return unknownNode(node)
	case !m.Voter:
		return problem.New(problem.NotFound, "there is no node %d that votes in the cluster", node).WithHint("only a voter can lead")
	case !c.answering(ctx, members)[node].Ready: // writes would stall while the leader waits for it
		return errDown(node)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return leaderless(c.o.Log.TransferLeader(ctx, 1, m.Replica))
}

func unknownNode(node log.NodeID) error {
	return problem.New(problem.NotFound, "there is no node %d in the cluster", node).WithHint("\"kalam cluster status\" lists the nodes")
}
