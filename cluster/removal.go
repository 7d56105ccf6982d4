package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

// A leader stops replicating to a replica when it applies the removal, so the replica may never
// learn that the removal is committed. It then asks the other nodes.

// doubtAfter is how long a node receives no entries or heartbeats before it asks whether it is a
// member.
const doubtAfter = 3 * watchEvery

// Removed is closed when the other nodes say that this one is no member any more. Its process has
// nothing left to do.
func (c *Cluster) Removed() <-chan struct{} { return c.removed }

// led reports whether every group that is on all nodes has a leader.
func (c *Cluster) led() bool {
	for i, l := range c.o.Log.Leaders() {
		if l.Replica == 0 && !c.o.Log.Placement().Placed().Has(log.GroupID(i+1)) {
			return false
		}
	}
	return true
}

// wasRemoved asks the other nodes whether all or only some groups have removed the replica of self.
// They respond only with the confirmation of a majority.
func (c *Contacts) wasRemoved(ctx context.Context, self State) (all, some bool) {
	if self.Cluster == "" {
		return false, false
	}
	for _, target := range c.targets() {
		var p Place
		if c.caller.call(ctx, target, pathPlace, self, &p) == nil && p.Cluster == self.Cluster {
			return !p.Known || p.Replica != self.Replica, p.Leaving
		}
	}
	return false, false
}

// WhileMember runs a startup step that waits for Raft leaders. If this node is removed in the
// meantime, it cancels the step and returns log.ErrRemoved. c is nil for a node without peers.
func (c *Contacts) WhileMember(ctx context.Context, step func(context.Context) error) error {
	if c == nil {
		return step(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	removed := false
	var asking sync.WaitGroup
	asking.Go(func() {
		defer cancel()
		for !removed && clock.Sleep(ctx, doubtAfter) {
			removed, _ = c.wasRemoved(ctx, *c.self.Load())
		}
	})
	err := step(ctx)
	cancel()
	asking.Wait()
	if err != nil && removed {
		return log.ErrRemoved
	}
	return err
}

// noteMembers updates c.members, which is nil while all nodes serve clients. Without a majority, it
// keeps the previous list.
func (c *Cluster) noteMembers(ctx context.Context, nodes []Node) {
	if !slices.ContainsFunc(nodes, func(n Node) bool { return c.down(n.ID) }) {
		c.members.Store(nil)
		return
	}
	if !c.led() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, watchEvery)
	defer cancel()
	if members, err := c.o.Log.Members(ctx); err == nil {
		c.members.Store(&members)
	}
}

// departed reports whether a node serves no clients and some or all groups have removed it.
func (c *Cluster) departed(node log.NodeID) bool {
	members := c.members.Load()
	if members == nil || !c.down(node) {
		return false
	}
	m, ok := members.Of(node)
	return !ok || m.Leaving
}

func isLeaving(m log.Member) bool { return m.Leaving }

// membersAfterRemoval returns the members when none is partly removed. It waits up to limit for a
// removal to finish. A partly removed node may apply a flush without being able to fetch its files,
// which would delete rows from the directory that the operator keeps as a fallback.
func (c *Cluster) membersAfterRemoval(ctx context.Context, limit time.Duration) (log.Members, error) {
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		members, err := c.o.Log.Members(ctx)
		i := slices.IndexFunc(members.List, isLeaving)
		if err != nil || i < 0 {
			return members, err
		}
		if !clock.Sleep(waiting, watchEvery) {
			return log.Members{}, errPartial(members.List[i])
		}
	}
}

// errPartial describes a member that only some Raft groups have.
func errPartial(m log.Member) *problem.Error {
	if m.Leaving {
		return problem.New(problem.BadRequest, "the removal of node %d has not finished", m.Replica.Node()).
			WithHint(`keep the node running if you can, because its vote may be needed; repeat "kalam cluster remove %d" or "replace %[1]d"`, m.Replica.Node())
	}
	return problem.New(problem.BadRequest, "the addition of node %d has not finished", m.Replica.Node()).
		WithHint(`repeat "kalam cluster add"`)
}

// describePartial returns the problem of a member that only some Raft groups have.
func describePartial(m log.Member, n wire.ClusterNode) string {
	p := errPartial(m)
	text := p.Message + ": " + p.Hint
	if !n.Up {
		text += "; " + n.Problem
	}
	return text
}

// relieve transfers the groups that m leads before it is removed, so that writes need not wait for
// an election. If m cannot choose its successors, as in release 0.4, this node does.
func (c *Cluster) relieve(ctx context.Context, members log.Members, m log.Member, states map[log.NodeID]State) error {
	node := m.Replica.Node()
	successor, ok := c.otherVoter(members, node, states)
	if !ok {
		return nil // nobody can take over: removing the last voter is refused
	}
	if states[node].Ready && c.leadsAny(node) && c.resign(ctx, m) == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for group, l := range c.o.Log.Leaders() {
		if l.Node() != node || c.o.Log.Placement().Placed().Has(log.GroupID(group+1)) { // it transfers that one itself
			continue
		}
		if err := c.transferLeader(ctx, members, log.GroupID(group+1), successor); err != nil {
			return err
		}
	}
	return nil
}

// otherVoter returns a voter other than node that is ready: if possible a fit one, or else one with
// disk space.
func (c *Cluster) otherVoter(members log.Members, node log.NodeID, states map[log.NodeID]State) (other log.Member, ok bool) {
	for _, m := range members.List {
		st := states[m.Replica.Node()]
		switch {
		case !m.Voter || m.Replica.Node() == node || !st.Ready:
		case !st.DiskFull && c.prefers(m.Replica.Node()):
			return m, true
		case !ok || !st.DiskFull:
			other, ok = m, true
		}
	}
	return other, ok
}

// finishTimeout bounds the steps of a change of the members that follow its checks.
const finishTimeout = 30 * time.Second

// finishing returns the context of those steps. A client that disconnects does not interrupt them.
func finishing(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
}

// unfinished explains an error that has interrupted a change of the members; nil stays nil. done
// is a format that says what has happened to node.
func unfinished(err error, done string, node log.NodeID) error {
	if err == nil {
		return nil
	}
	p := problem.As(leaderless(err))
	cause := p.BareMessage() // only the last step has written nothing
	hint := "repeat the command to complete it"
	if p.Code == problem.DiskFull {
		hint = "free disk space, then " + hint
	}
	return problem.New(p.Code, "%s: %s", fmt.Sprintf(done, node), cause).WithHint("%s", hint).Because(err)
}

// unfinishedRemoval is unfinished for a change that removes the replica of node.
func unfinishedRemoval(err error, done string, node log.NodeID) error {
	p := problem.As(unfinished(err, done, node))
	if p == nil {
		return nil
	}
	return p.WithHint("%s, with --url of a node that remains; keep the data directory of node %d, and restart it if the others have no majority", p.Hint, node)
}
