package placement

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
)

// newLayout returns nodes with the given zones, and a placed group from 2 on for each list of nodes.
func newLayout(zones []string, groups ...[]log.NodeID) *layout {
	l := &layout{groups: len(groups) + 1, nodes: map[log.NodeID]Node{}, placed: map[log.GroupID]*log.Assignment{}}
	for i, zone := range zones {
		l.nodes[log.NodeID(i+1)] = Node{Replica: log.ReplicaID(i + 1), Target: datadir.TargetOf(log.NodeID(i + 1)), Zone: zone}
	}
	for i, nodes := range groups {
		a := new(log.Assignment)
		for _, node := range nodes {
			a.ByID(a.Add(l.replica(node))).State = log.Active
		}
		l.placed[log.GroupID(i+2)] = a
	}
	return l
}

func (l *layout) setDown(node log.NodeID) {
	n := l.nodes[node]
	n.Down = true
	l.nodes[node] = n
}

// settle plays the nodes until no move is left, and returns the number of copies.
func (l *layout) settle(t *testing.T, needs map[log.GroupID]log.GroupSet) (copies int) {
	t.Helper()
	for range 1000 {
		l.coordinate(needs)
		moving, receiving := false, map[log.NodeID]bool{}
		for _, a := range l.placed {
			moving = moving || isMoving(a)
			a.Replicas = slices.DeleteFunc(a.Replicas, func(r log.Assigned) bool { return r.State == log.Leaving })
			for _, r := range slices.Clone(a.Replicas) {
				if r.State != log.Copying {
					continue
				}
				if receiving[r.Node()] {
					t.Fatalf("node %d receives two groups at once", r.Node())
				}
				receiving[r.Node()], copies = true, copies+1
				activate(a, r.ID)
			}
			if !l.hasMajority(a) {
				t.Fatalf("a group has lost its majority: %+v", a.Replicas)
			}
		}
		if !moving {
			return copies
		}
	}
	t.Fatalf("the moves do not end: %s", l)
	return 0
}

func (l *layout) String() string {
	var groups []string
	for _, g := range l.ids() {
		var nodes []string
		for _, r := range l.placed[g].Replicas {
			nodes = append(nodes, fmt.Sprint(r.Node())+map[bool]string{true: "r"}[r.ReadOnly])
		}
		slices.Sort(nodes)
		groups = append(groups, strings.Join(nodes, " "))
	}
	return strings.Join(groups, ", ")
}

func TestRebalanceMovesNoMoreThanNeeded(t *testing.T) {
	l := newLayout(make([]string, 6), slices.Repeat([][]log.NodeID{{1, 2, 3}}, 6)...)
	if err := l.rebalance(3, nil); err != nil {
		t.Fatal(err)
	}
	if copies := l.settle(t, nil); copies != 9 {
		t.Errorf("%d copies give %s, want 9", copies, l)
	}
	for node, load := range newBalance(l, nil).load {
		if load != 3 {
			t.Errorf("node %d has %d replicas in %s", node, load, l)
		}
	}
}

func TestRebalanceOfRandomLayouts(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		zones := make([]string, 3*(1+random.IntN(3)))
		for i := range zones {
			zones[i] = []string{"", fmt.Sprint("zone ", i%3)}[seed%2]
		}
		groups := make([][]log.NodeID, 1+random.IntN(8))
		for i := range groups {
			for _, n := range random.Perm(len(zones))[:1+random.IntN(len(zones))] {
				groups[i] = append(groups[i], log.NodeID(n+1))
			}
		}
		l := newLayout(zones, groups...)
		if err := l.rebalance(3, nil); err != nil {
			t.Fatal(err)
		}
		l.settle(t, nil)
		b := newBalance(l, nil)
		for _, a := range l.placed {
			if nodes := voters(a); len(nodes) != 3 || b.neighbors(nodes, nodes[0])+b.neighbors(nodes, nodes[1]) > 0 {
				t.Fatalf("seed %d: a group does not have three nodes in different zones: %s", seed, l)
			}
		}
		for _, node := range l.nodeIDs() {
			if fair := 3 * len(groups) / len(zones); b.load[node] < fair || b.load[node] > fair+1 {
				t.Fatalf("seed %d: node %d has %d replicas: %s", seed, node, b.load[node], l)
			}
		}
		if err := l.rebalance(3, nil); err != nil || l.settle(t, nil) > 0 {
			t.Fatalf("seed %d: a second rebalance moves again: %v", seed, err)
		}
	}
}

func TestRebalanceAvoidsNodesThatCannotTakeReplicas(t *testing.T) {
	l := newLayout(make([]string, 5), []log.NodeID{1, 2, 3}, []log.NodeID{1, 2, 3})
	l.setDown(5)
	if err := l.rebalance(0, []log.NodeID{1}); err != nil {
		t.Fatal(err)
	}
	if l.settle(t, nil); l.String() != "2 3 4, 2 3 4" {
		t.Errorf("the groups are on %s", l)
	}
	if err := l.rebalance(0, []log.NodeID{1, 2}); err == nil {
		t.Errorf("the groups lose a voter because node 5 is down: %s", l)
	}
}

func TestRebalanceKeepsTheNumberOfVoters(t *testing.T) {
	l := newLayout(make([]string, 5), []log.NodeID{3, 4, 5})
	if err := l.rebalance(3, []log.NodeID{1, 2, 3}); err == nil || !strings.Contains(err.Error(), "2 voters instead of 3") {
		t.Errorf("the group is on %s: %v", l, err)
	}
	if err := l.rebalance(2, []log.NodeID{1, 2, 3}); err != nil || !maps.Equal(l.check().Leavers, Leavers{3: second}) {
		t.Errorf("a request for two voters needs %v: %v", l.check(), err)
	}
}

var second = log.GroupSet(0).With(2)

func TestCheckReliesOnNoReplicaThatLeaves(t *testing.T) {
	l := newLayout(make([]string, 4), []log.NodeID{1, 2, 3, 4})
	l.placed[2].On(4).ReadOnly = true
	if err := l.remove(2, 4); err != nil || !maps.Equal(l.check().Leavers, Leavers{4: second}) {
		t.Errorf("the removal of a read replica needs %v: %v", l.check(), err)
	}
	l.shrunk = 0 // another command follows
	if err := l.remove(2, 3); err != nil || !maps.Equal(l.check().Leavers, Leavers{3: second, 4: second}) {
		t.Errorf("the second removal needs %v: %v", l.check(), err)
	}
}

func TestGroupWithoutMajorityCannotMove(t *testing.T) {
	for name, change := range map[string]func(*layout) error{
		"move":      func(l *layout) error { return l.move(2, 4, 2, false) },
		"add":       func(l *layout) error { return l.move(2, 0, 2, true) },
		"remove":    func(l *layout) error { return l.remove(2, 4) },
		"rebalance": func(l *layout) error { return l.rebalance(3, []log.NodeID{4, 5}) },
	} {
		l := newLayout(make([]string, 5), []log.NodeID{1, 4, 5})
		l.setDown(4)
		l.setDown(5)
		if err := change(l); err == nil || !strings.Contains(err.Error(), "down") {
			t.Errorf("%s gives %s: %v", name, l, err)
		}
	}
}

func TestMoveCanBeCanceled(t *testing.T) {
	for _, started := range []bool{false, true} {
		l := newLayout(make([]string, 4), []log.NodeID{1, 2, 3})
		if err := l.move(2, 3, 4, false); err != nil {
			t.Fatal(err)
		}
		if started {
			l.startCopies()
		}
		if err := l.move(2, 3, 4, false); err != nil || len(l.placed[2].Replicas) != 4 {
			t.Errorf("a repeated move gives %v and %s", err, l)
		}
		if err := l.remove(2, 4); err != nil {
			t.Fatal(err)
		}
		if l.settle(t, nil); l.String() != "1 2 3" {
			t.Errorf("the group is on %s", l)
		}
	}
}

func TestNodesGetTheGroupsThatTheirViewsRead(t *testing.T) {
	l := newLayout(make([]string, 4), []log.NodeID{1}, []log.NodeID{2}, []log.NodeID{3})
	one := func(g log.GroupID) log.GroupSet { return log.GroupSet(0).With(g) }
	needs := map[log.GroupID]log.GroupSet{2: one(3), 3: one(4) | one(2)}
	if l.settle(t, needs); l.String() != "1 2r, 1r 2, 1r 2r 3" {
		t.Errorf("the groups are on %s", l)
	}
	if err := l.move(2, 1, 4, false); err != nil {
		t.Fatal(err)
	}
	if l.settle(t, needs); l.String() != "2r 4, 2 4r, 2r 3 4r" { // a cycle keeps nothing on node 1
		t.Errorf("after the move, the groups are on %s", l)
	}
	if l.settle(t, nil); l.String() != "4, 2, 3" {
		t.Errorf("without the views, the groups are on %s", l)
	}
}

func TestReplacedNodeGetsNewReplica(t *testing.T) {
	l := newLayout(make([]string, 3), []log.NodeID{1, 2, 3})
	former := *l.placed[2].On(3)
	l.nodes[3] = Node{Replica: former.Owner.Next(), Target: former.Target}
	if copies := l.settle(t, nil); copies != 1 || l.String() != "1 2 3" || !l.placed[2].Excludes(former.ID) {
		t.Errorf("%d copies give %+v", copies, l.placed[2].Replicas)
	}
}
