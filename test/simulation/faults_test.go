package simulation

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

// fault disturbs a node or the cluster. It undoes that when ctx ends, at the latest.
type fault struct {
	name   string
	inject func(ctx context.Context, n *node, rng *rand.Rand)
}

var faults = []fault{
	{"crash", func(_ context.Context, n *node, rng *rand.Rand) { n.crash(drawKept(rng), upTo(rng, 3*time.Second)) }},
	{"crash between two disk operations", crashWhileWriting},
	{"power loss on all nodes", func(_ context.Context, n *node, rng *rand.Rand) {
		for _, n := range n.round.allNodes() {
			n.crash(oneOf(rng, 0, 50), upTo(rng, time.Second))
		}
	}},
	{"restart", func(_ context.Context, n *node, rng *rand.Rand) { n.restart(upTo(rng, 2*time.Second)) }},
	{"lost leader", func(_ context.Context, n *node, rng *rand.Rand) {
		n.round.raft.Depose(log.GroupID(1 + rng.IntN(n.round.layout.groups)))
	}},
	{"delayed replica", func(_ context.Context, n *node, rng *rand.Rand) {
		n.round.raft.Delay(n.id, log.GroupID(1+rng.IntN(n.round.layout.groups)), upTo(rng, 3*time.Second))
	}},
	{"delayed node", func(_ context.Context, n *node, rng *rand.Rand) {
		d := upTo(rng, 3*time.Second)
		for group := range log.GroupID(maxGroups) {
			n.round.raft.Delay(n.id, group+1, d)
		}
	}},
	{"isolation", func(ctx context.Context, n *node, rng *rand.Rand) {
		defer n.isolate()()
		clock.Sleep(ctx, upTo(rng, 5*time.Second))
	}},
	{"isolation until a snapshot is needed", outrun},
}

// injectFaults injects faults, which may overlap, until ctx ends. Each round omits some kinds, so
// that the others meet more often.
func (r *round) injectFaults(ctx context.Context) {
	rng := r.random("faults")
	var chosen []fault
	for _, i := range rng.Perm(len(faults))[:2+rng.IntN(len(faults)-1)] {
		chosen = append(chosen, faults[i])
	}
	var lasting sync.WaitGroup
	defer lasting.Wait()
	for interval := oneOf(rng, 3*time.Second, 6*time.Second); clock.Sleep(ctx, upTo(rng, interval)); {
		f, n, own := oneOf(rng, chosen...), r.anyNode(rng), r.random(rng.Uint64())
		r.logger.Info("FAULT", "name", f.name, "node", n.id)
		r.count("fault: "+f.name, 1)
		lasting.Go(func() { f.inject(ctx, n, own) })
	}
}

// drawKept returns the percentage of the unsynced files that survive a crash.
func drawKept(rng *rand.Rand) int { return oneOf(rng, 0, 50, 100) }

func crashWhileWriting(ctx context.Context, n *node, rng *rand.Rand) {
	n.crashLater(1+rng.IntN(150), drawKept(rng), upTo(rng, 2*time.Second))
	<-ctx.Done()
	n.crashLater(0, 0, 0) // not during the checks
}

func (n *node) isolate() (reconnect func()) {
	set := func(isolated bool) {
		n.round.raft.Isolate(n.id, isolated)
		n.round.network.isolate(n.id, isolated)
	}
	set(true)
	return func() { set(false) }
}

// outrun has the other nodes compact their Raft logs while n is isolated. n may then crash while it
// receives or installs a replica.
func outrun(ctx context.Context, n *node, rng *rand.Rand) {
	reconnect := n.isolate()
	for range 3 {
		clock.Sleep(ctx, time.Second)
		for _, other := range n.round.allNodes() {
			_ = other.ask(ctx, func(ctx context.Context, p *process) error { return p.log.Checkpoint(ctx) })
		}
	}
	reconnect()
	if rng.IntN(2) == 0 {
		crashWhileWriting(ctx, n, rng)
	}
}
