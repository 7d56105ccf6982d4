package simraft

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"kalamlog.dev/kalam/log"
)

// Options configures a Cluster.
type Options struct {
	Seed uint64
	// Latency is the longest usual time for an entry to be committed, and to be applied.
	Latency time.Duration
	// HiddenPercent is the share of the committed entries whose proposer gets a timeout.
	HiddenPercent int
}

// Counts says how often a Cluster has done what ordinary runs rarely do.
type Counts struct {
	Elections int
	Lost      int // proposals that were never committed, and never answered
	Hidden    int // proposals that were committed, but answered with a timeout
	Installed int // snapshots
}

// Cluster is the Raft of all nodes. It is safe for concurrent use.
type Cluster struct {
	options Options
	life    context.Context
	stop    context.CancelFunc
	owned   sync.WaitGroup

	// mu guards all groups, replicas and processes. It is never held while a state machine runs.
	mu       sync.Mutex
	groups   map[uint64]*group
	isolated map[log.NodeID]bool
	counts   Counts
}

// New returns a Cluster without groups. A group begins with the first replica that starts.
func New(o Options) *Cluster {
	c := &Cluster{options: o, groups: map[uint64]*group{}, isolated: map[log.NodeID]bool{}}
	c.life, c.stop = context.WithCancel(context.Background())
	return c
}

// Close stops the sequencers. The logs of all nodes must be closed.
func (c *Cluster) Close() {
	c.stop()
	c.owned.Wait()
}

// Isolate disconnects a node from all others, or connects it again.
func (c *Cluster) Isolate(node log.NodeID, isolated bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isolated[node] = isolated
}

// Delay keeps a node from applying the entries of a group for d. It still saves them, votes and leads.
func (c *Cluster) Delay(node log.NodeID, id log.GroupID, d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if g := c.groups[uint64(id)]; g != nil {
		g.delayed[node] = time.Now().Add(d)
	}
}

// Depose makes a group lose its leader.
func (c *Cluster) Depose(id log.GroupID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if g := c.groups[uint64(id)]; g != nil && g.leader != nil {
		g.depose(g.upTo(electionTimeout))
	}
}

// Counts returns what has happened so far.
func (c *Cluster) Counts() Counts {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counts
}

// group returns a group, which it starts if necessary.
func (c *Cluster) group(id uint64) *group {
	g := c.groups[id]
	if g == nil {
		g = newGroup(c, id)
		c.groups[id] = g
		c.owned.Go(g.sequence)
	}
	return g
}

// random returns a generator for one goroutine, whose choices then do not depend on the others.
func (c *Cluster) random(stream uint64) *rand.Rand {
	return rand.New(rand.NewPCG(c.options.Seed, stream))
}
