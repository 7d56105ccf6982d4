package faults

import (
	"context"
	"math/rand/v2"
	"time"

	"kalamlog.dev/kalam/test/chaos/cluster"
	"kalamlog.dev/kalam/test/chaos/load"
)

// fault describes one kind of failure that can be injected into a cluster.
type fault struct {
	name     string
	nodes    int           // minimum number of nodes
	groups   int           // minimum number of Raft groups
	replicas bool          // runs with one voter and read replicas, where no other fault does
	majority bool          // with three nodes, writes continue except during an election
	single   bool          // writes continue even with a single node
	short    bool          // included in short runs
	previous bool          // runs the previous release
	selfTest bool          // violates guarantees to test the checkers; runs only if named
	setup    cluster.Setup // setup that the nodes must have from their first start
	inject   func(context.Context, *scene) (heal func(context.Context) error, err error)

	// everywhere gives all nodes a replica of each placed group, and prevents moves.
	everywhere bool
}

// keepsMajority reports whether writes must continue during the fault.
func (f *fault) keepsMajority(nodes int) bool { return f.single || f.majority && nodes >= 3 }

// scene is the environment in which a fault is injected.
type scene struct {
	*cluster.Cluster
	load      *load.Load
	namespace string // of the load
	store     *objectStore
	rnd       *rand.Rand
	// hold is the duration of the fault.
	hold time.Duration
	// markStart marks the start of the fault. By default, the fault starts when it is injected.
	markStart func()
	note      func(format string, args ...any)
	// suspect records that a node is running with damage that has not been detected yet.
	suspect func(n *cluster.Node, what string)
	// violation records that a guarantee was violated during the fault.
	violation func(rule, format string, args ...any)
}

// leader returns the current leader.
func (s *scene) leader(ctx context.Context) (*cluster.Node, error) {
	place, err := s.Leader(ctx)
	if err != nil {
		return nil, err
	}
	return s.Node(place), nil
}

// others returns all nodes except n, in random order.
func (s *scene) others(n *cluster.Node) []*cluster.Node {
	var others []*cluster.Node
	for _, i := range s.rnd.Perm(len(s.Nodes())) {
		if other := s.Nodes()[i]; other != n {
			others = append(others, other)
		}
	}
	return others
}

// follower returns a random follower, or the only node.
func (s *scene) follower(ctx context.Context) (*cluster.Node, error) {
	leader, err := s.leader(ctx)
	if err != nil || len(s.Nodes()) == 1 {
		return leader, err
	}
	return s.others(leader)[0], nil
}

// majority returns a random majority of the nodes.
func (s *scene) majority() []*cluster.Node {
	return s.others(nil)[:len(s.Nodes())/2+1]
}

// start starts all nodes that are not running.
func (s *scene) start(ctx context.Context) error { return s.Start(ctx) }

// faults returns every fault, in the order in which they are run.
func faults() []*fault {
	all := append(upgradeFaults(), &fault{
		name: "none", nodes: 1, majority: true, single: true, short: true,
		inject: func(context.Context, *scene) (func(context.Context) error, error) { return nothing, nil },
	})
	all = append(append(all, growthFault()), processFaults()...)
	all = append(all, networkFaults()...)
	all = append(all, diskFaults()...)
	all = append(all, replicaFaults()...)
	all = append(all, storeFaults()...)
	all = append(all, memberFaults()...)
	return append(all, operatorFaults()...)
}

func nothing(context.Context) error { return nil }
