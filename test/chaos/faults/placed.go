package faults

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kalamlog.dev/kalam/api/wire"
)

// placedReplicas is the number of voters of a placed group.
const placedReplicas = 3

// The load continues for loadedMovesTime while groups are moving. It leaves a slow machine little time for
// them, so they have movesTime afterward. That is not a guarantee of speed.
const (
	loadedMovesTime = 20 * time.Second
	movesTime       = 3 * time.Minute
)

// places reports whether the groups of the run are placed by now.
func (r *run) places() bool { return r.Placed && r.isUpgraded() }

// place gives each group but the first the number of voters that the fault needs.
func (x *round) place(ctx context.Context) error {
	if !x.run.places() {
		return nil
	}
	replicas := placedReplicas
	if x.fault.everywhere {
		replicas = x.run.Nodes
	}
	return x.run.cluster.Rebalance(ctx, "--replicas", strconv.Itoa(replicas))
}

// startMoves keeps moving groups during the fault. finish begins no further move, and waits a while.
func (x *round) startMoves(ctx context.Context) (finish func()) {
	if !x.run.places() || x.fault.everywhere {
		return func() {}
	}
	moving, stop := context.WithCancel(ctx)
	rnd, begun := rand.New(rand.NewPCG(x.scene.rnd.Uint64(), 2)), make(chan int)
	go func() {
		count := 0
		for ; moving.Err() == nil; wait(moving, x.scene.hold/3) {
			if x.beginMove(moving, rnd) {
				count++
			}
		}
		begun <- count
	}()
	wait(ctx, time.Duration(x.scene.rnd.IntN(2000))*time.Millisecond) // the fault meets any step of the first move
	return func() {
		stop()
		x.result.note("%d moves of groups", <-begun)
		x.awaitMoves(ctx, loadedMovesTime)
	}
}

// awaitMoves waits for a time until no group is moving. It returns the last status.
func (x *round) awaitMoves(ctx context.Context, limit time.Duration) (last []wire.RaftGroup, ended bool) {
	ended = within(ctx, limit, func() bool {
		status, err := x.scene.others(nil)[0].Status(ctx)
		last = status.Groups
		return err == nil && !slices.ContainsFunc(last, isMoving)
	})
	return last, ended
}

// checkMovesEnd follows the end of the load.
func (x *round) checkMovesEnd(ctx context.Context) {
	if !x.run.places() {
		return
	}
	if last, ended := x.awaitMoves(ctx, movesTime); !ended && ctx.Err() == nil {
		x.result.violate("moves end", "%v after the load, the groups are %+v", movesTime, last)
	}
}

// fromHolder calls read for the index of a node. If that lacks the topic's group, it uses the next node.
func fromHolder[T any](r *run, node int, read func(node int) (T, error)) (T, error) {
	result, err := read(node)
	for i := 1; i < r.Nodes && r.Placed && errors.Is(err, kerr.NotLeaderForPartition); i++ {
		result, err = read((node + i) % r.Nodes)
	}
	return result, err
}

func isMoving(g wire.RaftGroup) bool {
	return slices.ContainsFunc(g.Replicas, func(r wire.GroupReplica) bool { return r.State != "active" })
}

// beginMove asks any node to move a voter to a node that has none. The fault may make that fail.
func (x *round) beginMove(ctx context.Context, rnd *rand.Rand) bool {
	nodes := x.run.cluster.Nodes()
	asked := nodes[rnd.IntN(len(nodes))]
	status, err := asked.Status(ctx)
	if err != nil || len(status.Groups) < 2 {
		return false
	}
	g := status.Groups[1+rnd.IntN(len(status.Groups)-1)]
	var voters, others []string
	for _, n := range status.Nodes {
		if slices.ContainsFunc(g.Replicas, func(r wire.GroupReplica) bool { return r.Node == n.Node && !r.ReadReplica }) {
			voters = append(voters, strconv.FormatUint(n.Node, 10))
		} else {
			others = append(others, strconv.FormatUint(n.Node, 10))
		}
	}
	if len(voters) == 0 || len(others) == 0 || isMoving(g) {
		return false
	}
	_, err = asked.Run(ctx, "cluster", "move-group", strconv.FormatUint(g.Group, 10),
		"--from", voters[rnd.IntN(len(voters))], "--to", others[rnd.IntN(len(others))], "--no-wait")
	return err == nil
}
