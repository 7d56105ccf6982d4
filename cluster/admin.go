package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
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
	status.Groups = c.Groups().describe(leaders)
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
	within, cancel = context.WithTimeout(ctx, statusTimeout) // the first may have expired
	defer cancel()
	status.Nodes = make([]wire.ClusterNode, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			status.Nodes[i] = c.describe(within, n, members, leaders)
			if m, _ := members.Of(n.ID); m.Partly {
				status.Nodes[i].Problem = describePartial(m, status.Nodes[i])
			} else if status.Nodes[i].Role == "removed" {
				status.Nodes[i].Problem = `it is listed but not a member: repeat the interrupted "kalam cluster" command`
			}
		})
	}
	wg.Wait()
	return status, nil
}

func (c *Cluster) describe(ctx context.Context, n Node, members log.Members, leaders []log.Leader) wire.ClusterNode {
	w := wire.ClusterNode{
		Node: uint64(n.ID), Replica: uint64(n.Replica), Raft: n.Raft, HTTP: n.HTTP, Kafka: n.Kafka, Version: n.Version, Role: "unknown",
		Drained: c.isDrained(n.ID),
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
		case m.Voter, m.Leaving && slices.Contains(members.Voters()[0], m.Replica):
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
		w.Problem = cmp.Or(st.Waiting, st.Diverged)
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
	if m.Leaving {
		return errPartial(m)
	}
	if ok && m.Partly { // adding it was cut off
		return unfinished(c.o.Log.AddMember(ctx, members, m.Replica), "node %d has been added in part", node)
	}
	if ok {
		return problem.New(problem.BadRequest, "node %d is a member already, as replica %d", node, m.Replica).
			WithHint("if it has lost its data, replace it; if it was added by mistake, remove it and add it again")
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
	ctx, cancel := finishing(ctx)
	defer cancel()
	if !q.ReadReplica && c.o.Replicas > 0 {
		if err := c.Groups().manager().BeforeAdding(ctx); err != nil {
			c.o.Logger.Warn(`the new node gets all Raft groups that are on every node, until "kalam cluster rebalance"`, "node", node, "reason", err)
		}
		if members, err = c.o.Log.Members(ctx); err != nil {
			return leaderless(err)
		}
	}
	replica, err := c.invite(ctx, members, Node{ID: node, Raft: q.Address, ReadReplica: q.ReadReplica})
	if err != nil {
		return leaderless(err)
	}
	return unfinished(c.o.Log.AddMember(ctx, members, replica), "node %d may have been added", node)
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

// invite records n under a new replica, which the caller then adds. Its address comes first, or
// nobody could reach it; a row whose replica is no member does no harm.
func (c *Cluster) invite(ctx context.Context, members log.Members, n Node) (log.ReplicaID, error) {
	n.Replica, n.State, n.Target = members.NextReplica(n.ID), invited, datadir.TargetOf(n.ID)
	return n.Replica, c.put(ctx, n, useReserve)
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
	if err := c.Groups().manager().CheckRemovable(node); err != nil {
		return err
	}
	if node == c.o.Identity.Node { // it would end before it has changed all groups and removed its row
		if other, ok := c.otherVoter(members, node, c.answering(ctx, members)); ok {
			return c.leave(ctx, q, other)
		}
	}
	return c.removeReplica(ctx, q, false, func(ctx context.Context, _ log.Members) error {
		return unfinishedRemoval(c.drop(ctx, node), "node %d has been removed, but may still be listed", node)
	})
}

// leave has another voter remove this node.
func (c *Cluster) leave(ctx context.Context, q wire.ClusterChange, other log.Member) error {
	status := new(wire.ClusterStatus)
	err := c.caller.callLong(ctx, other.Target, pathRemove, q, status)
	if err == nil {
		c.left.Store(status)
	} else if problem.As(err) == nil {
		err = problem.New(problem.Timeout, "node %d, which was asked to remove it, has not answered", other.Replica.Node()).Because(err)
		return unfinishedRemoval(err, "node %d may have been removed", c.o.Identity.Node)
	}
	return err
}

// serveRemove answers Remove of a node that was asked to remove itself.
func (c *Cluster) serveRemove(ctx context.Context, q wire.ClusterChange) (wire.ClusterStatus, error) {
	if err := c.Remove(ctx, q); err != nil {
		return wire.ClusterStatus{}, err
	}
	return c.Status(ctx)
}

// removeReplica removes the replica of q.Node, if it has one, and calls finish with the members that
// remain. The change names the list of members that was checked, so two commands cannot together
// lose the majority. lost means that the node must not be running with its data.
func (c *Cluster) removeReplica(ctx context.Context, q wire.ClusterChange, lost bool, finish func(context.Context, log.Members) error) error {
	node := log.NodeID(q.Node)
	members, err := c.o.Log.Members(ctx)
	if err != nil {
		return leaderless(err)
	}
	m, member := members.Of(node)
	if member {
		if err := c.prepareRemoval(ctx, members, m, lost, q.AcceptDataLoss); err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	ctx, cancel := finishing(ctx)
	defer cancel()
	if !member {
		return finish(ctx, members)
	}
	if err := c.o.Log.RemoveMember(ctx, members, m.Replica); err != nil {
		return unfinishedRemoval(err, "node %d may have been removed", node)
	}
	members, err = c.o.Log.Members(ctx)
	if _, again := members.Of(node); again {
		err = problem.New(problem.VersionConflict, "it has another replica now")
	}
	if err != nil {
		return unfinishedRemoval(err, "node %d has been removed, but the command has not finished", node)
	}
	return finish(ctx, members)
}

// prepareRemoval runs the checks for the removal of m, and moves its leaders to another voter.
func (c *Cluster) prepareRemoval(ctx context.Context, members log.Members, m log.Member, lost, acceptLoss bool) error {
	node := m.Replica.Node()
	states, err := c.checker().checkNodes(ctx, members, node, lost)
	if err == nil && !acceptLoss {
		if err = c.checker().checkCopies(ctx, members, m, states); err == nil {
			states, err = c.checker().checkNodes(ctx, members, node, lost) // reading the files takes time
		}
	}
	if err != nil {
		return err
	}
	return c.relieve(ctx, members, m, states)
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
		row = Node{ID: node, Replica: m.Replica, State: invited, Target: m.Target, Raft: c.o.Book.All()[m.Target]}
		if _, err := c.checker().checkNodes(ctx, members, node, true); err != nil {
			return err
		}
		// Without a row, a repeated command would not know the node once its replica is removed.
		if err := c.put(ctx, row, useReserve); err != nil {
			return leaderless(err)
		}
	}
	return c.replaceReplica(ctx, q, row, true)
}

// replaceReplica is removeReplica, followed by the addition of a new replica for the node of row.
func (c *Cluster) replaceReplica(ctx context.Context, q wire.ClusterChange, row Node, lost bool) error {
	node := row.ID
	return c.removeReplica(ctx, q, lost, func(ctx context.Context, members log.Members) error {
		replica, err := c.invite(ctx, members, Node{ID: node, Raft: row.Raft, ReadReplica: row.ReadReplica})
		if err == nil {
			err = c.o.Log.AddMember(ctx, members, replica)
		}
		return unfinishedRemoval(err, "node %d has been removed, but may not have been added again", node)
	})
}

// Transfer makes node the leader of the first Raft group, which is the leader of the cluster. The
// nodes spread the leaders of the other groups by themselves.
func (c *Cluster) Transfer(ctx context.Context, node log.NodeID) error {
	members, err := c.o.Log.Members(ctx)
	if err != nil {
		return leaderless(err)
	}
	m, ok := members.Of(node)
	states := c.answering(ctx, members)
	switch {
	case !ok:
		return unknownNode(node)
	case m.Partly:
		return errPartial(m)
	case !m.Voter:
		return problem.New(problem.NotFound, "there is no node %d that votes in the cluster", node).WithHint("only a voter can lead")
	case c.isDrained(node):
		return problem.New(problem.BadRequest, "node %d is drained", node).WithHint(`run "kalam cluster undrain %d" first`, node)
	case !states[node].Ready: // writes would stall while the leader waits for it
		return errDown(node)
	case states[node].DiskFull && !states[c.o.Log.Leader().Node()].DiskFull:
		return errFull(node)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return c.transferLeader(ctx, members, 1, m)
}

func unknownNode(node log.NodeID) error {
	return problem.New(problem.NotFound, "there is no node %d in the cluster", node).WithHint("\"kalam cluster status\" lists the nodes")
}
