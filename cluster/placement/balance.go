package placement

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// balance chooses the voters of groups. It prefers different zones to an even number of replicas on each
// node, and that to few moves.
type balance struct {
	*layout
	takers []log.NodeID // the nodes that can get a voter, ascending
	load   map[log.NodeID]int
}

func newBalance(l *layout, without []log.NodeID) *balance {
	b := &balance{layout: l, load: map[log.NodeID]int{}}
	for _, node := range l.nodeIDs() {
		if l.checkTaker(node, true) == nil && !slices.Contains(without, node) {
			b.takers = append(b.takers, node)
		}
	}
	for _, a := range l.placed {
		for _, node := range voters(a) {
			b.load[node]++
		}
	}
	return b
}

// neighbors returns how many of some nodes share the zone of another one.
func (b *balance) neighbors(nodes []log.NodeID, node log.NodeID) (n int) {
	for _, other := range nodes {
		if zone := b.nodes[node].Zone; other != node && zone != "" && zone == b.nodes[other].Zone {
			n++
		}
	}
	return n
}

// compare orders two nodes by how well they suit a group whose other voters are on some nodes.
func (b *balance) compare(nodes []log.NodeID) func(x, y log.NodeID) int {
	return func(x, y log.NodeID) int {
		return cmp.Or(b.neighbors(nodes, x)-b.neighbors(nodes, y), b.load[x]-b.load[y], cmp.Compare(x, y))
	}
}

// best returns the taker that suits a group best, or 0 if all have it.
func (b *balance) best(nodes []log.NodeID) log.NodeID {
	free := slices.DeleteFunc(slices.Clone(b.takers), func(node log.NodeID) bool { return slices.Contains(nodes, node) })
	if len(free) == 0 {
		return 0
	}
	return slices.MinFunc(free, b.compare(nodes))
}

// choose returns up to count nodes for a new group.
func (b *balance) choose(count int) []log.NodeID { return b.resize(nil, count) }

// resize adds or removes nodes until a group has count, if there are enough takers. Nodes that are down go
// first.
func (b *balance) resize(nodes []log.NodeID, count int) []log.NodeID {
	for len(nodes) > count {
		worst := slices.MaxFunc(nodes, b.compare(nodes))
		if i := slices.IndexFunc(nodes, func(node log.NodeID) bool { return b.nodes[node].Down }); i >= 0 {
			worst = nodes[i]
		}
		nodes = b.drop(nodes, worst)
	}
	for len(nodes) < count && b.best(nodes) != 0 {
		next := b.best(nodes)
		nodes = append(nodes, next)
		b.load[next]++
	}
	return nodes
}

func (b *balance) drop(nodes []log.NodeID, node log.NodeID) []log.NodeID {
	b.load[node]--
	return slices.DeleteFunc(slices.Clone(nodes), func(other log.NodeID) bool { return other == node })
}

// improve replaces one of the nodes of a group if that spreads its zones or evens the load.
func (b *balance) improve(nodes []log.NodeID) (_ []log.NodeID, improved bool) {
	worst := slices.SortedFunc(slices.Values(nodes), b.compare(nodes))
	for _, node := range slices.Backward(worst) {
		rest := b.drop(nodes, node)
		next := b.best(rest)
		if next != 0 && cmp.Or(b.neighbors(rest, next)-b.neighbors(rest, node), b.load[next]-b.load[node]) < 0 {
			b.load[next]++
			return append(rest, next), true
		}
		b.load[node]++
	}
	return nodes, false
}

// rebalance is Manager.Rebalance for the placed groups. If replicas is 0, each keeps its number of voters.
func (l *layout) rebalance(replicas int, without []log.NodeID) error {
	b := newBalance(l, without)
	groups := slices.DeleteFunc(l.ids(), func(g log.GroupID) bool { return isMoving(l.placed[g]) })
	wanted := map[log.GroupID][]log.NodeID{}
	for _, g := range groups {
		nodes := voters(l.placed[g])
		count := cmp.Or(replicas, len(nodes))
		for _, node := range without {
			if slices.Contains(nodes, node) {
				nodes = b.drop(nodes, node)
			}
		}
		if wanted[g] = b.resize(nodes, count); len(wanted[g]) < count {
			return problem.New(problem.BadRequest, "too few nodes can take the replicas of Raft group %d: it would have %d voters instead of %d", g, len(wanted[g]), count).
				WithHint("start the nodes that are down, free space on full disks, add a node, or ask for fewer with --replicas")
		}
	}
	for more := true; more; {
		more = false
		for _, g := range groups {
			var improved bool
			wanted[g], improved = b.improve(wanted[g])
			more = more || improved
		}
	}
	for _, g := range groups {
		if err := l.moveTo(g, wanted[g]); err != nil {
			return err
		}
	}
	return nil
}

// moveTo plans the moves after which a group has its voters on some nodes. A surplus voter leaves at once,
// so it is one that is down, if there is any.
func (l *layout) moveTo(g log.GroupID, nodes []log.NodeID) error {
	before := voters(l.placed[g])
	var former []log.NodeID
	for _, down := range []bool{false, true} {
		for _, node := range before {
			if !slices.Contains(nodes, node) && l.nodes[node].Down == down {
				former = append(former, node)
			}
		}
	}
	for _, node := range nodes {
		if slices.Contains(before, node) {
			continue
		}
		if err := l.checkMajority(g); err != nil {
			return err
		}
		var from log.NodeID
		if len(former) > 0 {
			from, former = former[0], former[1:]
		}
		l.add(g, node, from, false)
	}
	for _, node := range slices.Backward(former) {
		if err := l.remove(g, node); err != nil {
			return err
		}
	}
	return nil
}
