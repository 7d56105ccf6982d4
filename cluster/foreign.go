package cluster

import (
	"context"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// foreignInterval is how often a running node looks for peers that belong to another cluster.
const foreignInterval = 10 * time.Second

// clusters returns the id of the cluster of each known node that answers within watchEvery and has
// one, by target. Nodes that are starting answer too.
func (c *Contacts) clusters(ctx context.Context) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, watchEvery)
	defer cancel()
	var (
		mu    sync.Mutex
		calls sync.WaitGroup
	)
	ids := map[string]string{}
	for _, target := range c.targets() {
		calls.Go(func() {
			var st State
			if c.caller.call(ctx, target, pathState, nil, &st) == nil && st.Cluster != "" {
				mu.Lock()
				defer mu.Unlock()
				ids[target] = st.Cluster
			}
		})
	}
	calls.Wait()
	return ids
}

// foreignPlace returns a Place with the id of another cluster if the peers that answer all belong
// to other clusters than own, and nil otherwise. Every node announces its cluster before it asks,
// so of two nodes that start together at least one sees the other.
func (c *Contacts) foreignPlace(ctx context.Context, own string) (place *Place) {
	if own == "" {
		return nil
	}
	for _, id := range c.clusters(ctx) {
		if id == own {
			return nil
		}
		place = &Place{Cluster: id}
	}
	return place
}

// reportForeign logs an error for each peer of another cluster, repeatedly until ctx ends.
func (c *Cluster) reportForeign(ctx context.Context) {
	for clock.Sleep(ctx, foreignInterval) {
		for target, id := range c.o.Contacts.clusters(ctx) {
			if id != c.ID() {
				c.o.Logger.Error("a peer belongs to another cluster, and their data diverge: "+
					"stop the wrong node, or correct cluster.peers",
					"peer", target, "peer_cluster", id, "cluster", c.ID())
			}
		}
	}
}
