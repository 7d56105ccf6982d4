package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log"
)

// placementOperations are added to those of a round whose groups are placed.
var placementOperations = []operation{
	{"move of a group", changeCluster(func(ctx context.Context, p *process, rng *rand.Rand) error {
		q := wire.ClusterChange{Group: uint64(2 + rng.IntN(p.log.Groups()-1))}
		has, lacks := p.nodesOf(log.GroupID(q.Group))
		q.From, q.To = oneOf(rng, append(has, 0)...), oneOf(rng, append(lacks, 0)...)
		q.ReadReplica = q.From == 0 && rng.IntN(2) == 0
		return p.cluster.Groups().Move(ctx, q)
	})},
	{"rebalance", changeCluster(func(ctx context.Context, p *process, rng *rand.Rand) error {
		q := wire.ClusterChange{Replicas: 1 + rng.IntN(3)}
		if rng.IntN(2) == 0 {
			q.Without = []uint64{uint64(p.node.round.anyNode(rng).id)}
		}
		return p.cluster.Groups().Rebalance(ctx, q)
	})},
	{"new placed group", changeCluster(func(ctx context.Context, p *process, rng *rand.Rand) error {
		var nodes []uint64
		for _, i := range rng.Perm(p.layout.voters)[:1+rng.IntN(p.layout.voters)] {
			nodes = append(nodes, uint64(i+1))
		}
		return p.cluster.AddGroups(ctx, uint64(min(p.log.Groups()+1, maxGroups)), nodes...)
	})},
}

// nodesOf returns the nodes that have a replica of a group, and the others.
func (p *process) nodesOf(g log.GroupID) (has, lacks []uint64) {
	a, placed := p.log.Placement().Assignment(g)
	for _, n := range p.node.round.allNodes() {
		if !placed || a.On(n.id) != nil {
			has = append(has, uint64(n.id))
		} else {
			lacks = append(lacks, uint64(n.id))
		}
	}
	return has, lacks
}

// placeGroups takes each group but the first away from a voter.
func (r *round) placeGroups() {
	r.insist("place the groups", func(ctx context.Context) error {
		return r.allNodes()[0].ask(ctx, func(ctx context.Context, p *process) error {
			return refusal(p.cluster.Groups().Rebalance(ctx, wire.ClusterChange{Replicas: r.layout.voters - 1}))
		})
	})
	r.awaitMoves()
}

// awaitMoves returns when each node serves exactly the groups that are assigned to it.
func (r *round) awaitMoves() {
	for _, n := range r.allNodes() {
		r.insist(fmt.Sprintf("finish the moves on node %d", n.id), func(ctx context.Context) error {
			return n.ask(ctx, checkPlacement)
		})
	}
}

func checkPlacement(ctx context.Context, p *process) error {
	if _, err := p.log.BarrierOf(ctx, log.CatalogGroup); err != nil {
		return err
	}
	placement := p.log.Placement()
	for g := range placement.Placed().All() {
		a, _ := placement.Assignment(g)
		moving := slices.ContainsFunc(a.Replicas, func(r log.Assigned) bool { return r.State != log.Active })
		assigned, served, held := a.On(p.node.id) != nil, placement.Served().Has(g), placement.Held().Has(g)
		if moving || served != assigned || held != assigned {
			return fmt.Errorf("%w moving group %d: %+v; served %v, held %v", errNotYet, g, a.Replicas, served, held)
		}
	}
	return nil
}
