package placement

import (
	"slices"

	"kalamlog.dev/kalam/log"
)

// coordinate makes the changes that concern several groups or follow from the members of the cluster.
// needs is the result of Options.Needs.
func (l *layout) coordinate(needs map[log.GroupID]log.GroupSet) {
	l.followOwners()
	l.imply(needs)
	l.startCopies()
}

// followOwners removes the replicas of nodes that were removed or replaced, and gives the latter new ones.
func (l *layout) followOwners() {
	for _, g := range l.ids() {
		a := l.placed[g]
		for _, r := range slices.Clone(a.Replicas) {
			n, listed := l.nodes[r.Node()]
			if r.State == log.Leaving || listed && n.Replica == r.Owner {
				continue
			}
			renewed := listed && !isReplaced(a, r.Node())
			leave(a, r.ID)
			if renewed {
				next := l.replica(r.Node())
				next.ReadOnly, next.Implied, next.Replaces = r.ReadOnly, r.Implied, r.Replaces
				a.Add(next)
			}
		}
	}
}

// imply gives each node read replicas of the groups that its own groups read, and removes those that no
// group needs any more.
func (l *layout) imply(needs map[log.GroupID]log.GroupSet) {
	for _, node := range l.nodeIDs() {
		needed := l.neededBy(node, needs)
		for _, g := range l.ids() {
			switch r := l.placed[g].On(node); {
			case r == nil && needed.Has(g):
				implied := l.replica(node)
				implied.ReadOnly, implied.Implied = true, true
				l.placed[g].Add(implied)
			case r != nil && r.Implied && !needed.Has(g):
				leave(l.placed[g], r.ID)
			}
		}
	}
}

// neededBy returns the groups that a node has in their own right, and those that these read.
func (l *layout) neededBy(node log.NodeID, needs map[log.GroupID]log.GroupSet) (needed log.GroupSet) {
	for g := log.GroupID(1); int(g) <= l.groups; g++ {
		if a := l.placed[g]; a == nil || a.On(node) != nil && !a.On(node).Implied {
			needed = needed.With(g)
		}
	}
	for before := log.GroupSet(0); before != needed; {
		before = needed
		for g := range before.All() {
			needed |= needs[g]
		}
	}
	return needed
}

// startCopies begins planned copies, so that each group and each node has one at a time.
func (l *layout) startCopies() {
	copies := func(r log.Assigned) bool { return r.State == log.Copying && !l.nodes[r.Node()].Down }
	busy := map[log.NodeID]bool{}
	for _, a := range l.placed {
		for _, r := range a.Replicas {
			// A copy waits for a majority of its group, and must not hold up the others meanwhile.
			busy[r.Node()] = busy[r.Node()] || copies(r) && l.hasMajority(a)
		}
	}
	for _, g := range l.ids() {
		a := l.placed[g]
		for i := range a.Replicas {
			r := &a.Replicas[i]
			follows := func(other log.Assigned) bool {
				return copies(other) || other.State == log.Leaving && (other.Node() == r.Node() || !other.ReadOnly)
			}
			if r.State == log.Planned && !busy[r.Node()] && !l.nodes[r.Node()].Down && !slices.ContainsFunc(a.Replicas, follows) {
				r.State, busy[r.Node()] = log.Copying, l.hasMajority(a)
			}
		}
	}
}

// hasMajority reports whether most of the active voters of a group are up.
func (l *layout) hasMajority(a *log.Assignment) bool {
	lead := 0
	for _, r := range a.Replicas {
		switch {
		case !r.Votes():
		case l.nodes[r.Node()].Down:
			lead--
		default:
			lead++
		}
	}
	return lead > 0
}
