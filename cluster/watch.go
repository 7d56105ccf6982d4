package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
)

// watchEvery is how often a node asks the others how they are.
const watchEvery = time.Second

// watch looks at the other nodes until ctx ends.
func (c *Cluster) watch(ctx context.Context) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	balance := balancer{self: c.o.Identity.Node, log: c.o.Log, logger: c.o.Logger}
	completed := c.o.Identity.InitialGroups()
	applied := c.o.Log.Position() // at the previous look
	if nodes, err := c.Nodes(); err == nil && c.o.Log.Placement().Placed() != 0 {
		c.states(ctx, nodes) // learns the leaders of the groups that are elsewhere
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		nodes, err := c.Nodes()
		if err != nil {
			continue // the state is closing
		}
		now := c.o.Log.Position()
		states := c.states(ctx, nodes)
		c.answered.Store(new(maps.Clone(states)))
		c.noteMembers(ctx, nodes)
		voters := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return n.ReadReplica || n.State != running || states[n.ID].Learner })
		maps.DeleteFunc(states, func(id log.NodeID, _ State) bool {
			return !slices.ContainsFunc(voters, func(n Node) bool { return n.ID == id })
		})
		c.noteFull(voters, states)
		if c.o.Log.Neglected() >= doubtAfter {
			if all, some := c.o.Contacts.wasRemoved(ctx, c.state()); all {
				close(c.removed)
				return
			} else if some {
				c.o.Log.MarkLeaving()
			}
		}
		fit := fitNodes(states, (^c.o.Log.Placement().Placed()).Of(applied), c.isDrained)
		c.fit.Store(&fit)
		applied = now
		balance.look(ctx, fit, c.isDrained(c.o.Identity.Node))
		completed = c.Groups().complete(ctx, completed)
	}
}

// down reports whether a node did not answer at the last look.
func (c *Cluster) down(node log.NodeID) bool {
	answered := c.answered.Load()
	if answered == nil || node == c.o.Identity.Node {
		return false
	}
	_, up := (*answered)[node]
	return !up
}

// rack returns the cluster.rack of a node, "" if it did not answer at the last look.
func (c *Cluster) rack(node log.NodeID) string {
	if node == c.o.Identity.Node {
		return c.o.Rack
	}
	if answered := c.answered.Load(); answered != nil {
		return (*answered)[node].Rack
	}
	return ""
}

// noteFull keeps FullPeers and ShortPeers up to date: a majority cannot be reached without a node whose disk is
// nearly full. Such a node soon stores no more entries, and writes would time out. states are those
// of the nodes that answer.
func (c *Cluster) noteFull(nodes []Node, states map[log.NodeID]State) {
	_, short := needsOneOf(nodes, states, func(st State) bool { return st.Short })
	c.o.ShortPeers.Store(short)
	full, tight := needsOneOf(nodes, states, func(st State) bool { return st.DiskFull })
	c.fullVoter.Store(full > 0)
	if tight != c.o.FullPeers.Swap(tight) {
		c.o.Logger.Warn("nodes of the cluster are short of disk space", "writes_refused", tight, "full", full, "nodes", len(nodes))
	}
}

// needsOneOf counts the matching states, and reports whether every majority includes one of them.
func needsOneOf(nodes []Node, states map[log.NodeID]State, matches func(State) bool) (n int, _ bool) {
	for _, st := range states {
		if matches(st) {
			n++
		}
	}
	return n, n > 0 && len(states)-n < len(nodes)/2+1
}

// states returns the states of the nodes that serve clients. The others are called too: an empty
// one learns from that that the cluster exists.
func (c *Cluster) states(ctx context.Context, nodes []Node) map[log.NodeID]State {
	nodes = slices.Clone(nodes)
	for _, l := range c.o.Log.Leaders() { // it may have been added while this node was cut off
		if l.Replica != 0 && !slices.ContainsFunc(nodes, func(n Node) bool { return n.ID == l.Node() }) {
			nodes = append(nodes, Node{ID: l.Node(), Replica: l.Replica, Target: datadir.TargetOf(l.Node())})
		}
	}
	states := c.o.Contacts.poll(ctx, c.state(), nodes)
	reports := map[log.NodeID][]log.Report{}
	for id, st := range states {
		reports[id] = st.Placed
	}
	c.o.Log.Placement().Observe(reports)
	maps.DeleteFunc(states, func(_ log.NodeID, st State) bool { return !st.Ready || st.Leaving })
	states[c.o.Identity.Node] = c.state()
	return states
}

// AnyDiskFull reports whether a voter had a full disk at the last look.
func (c *Cluster) AnyDiskFull() bool { return c.fullVoter.Load() }
