package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/chaos/network"
)

// Options configures a cluster.
type Options struct {
	Binary   string // path of the kalam binary
	Previous string // path of the previous release
	Dir      string // directory for data, configuration and logs; must exist
	Nodes    int
	Replicas int  // how many of the Nodes, the last ones, are read replicas
	Groups   int  // number of Raft groups; 0 means 1
	Flush    bool // flush changes to Parquet every few seconds
}

// Cluster holds the servers of a run, with their network and disks.
type Cluster struct {
	Network *network.Network
	options Options
	nodes   []*Node
	lastID  int  // highest node ID assigned so far
	placed  bool // Rebalance has been called
}

// answerTime is how long a node may take to start or to respond to a request. It includes the time
// to repair a log and to wait for a leader.
const answerTime = 60 * time.Second

// commandTime is the timeout for a kalam command. Some commands read all data of several nodes.
const commandTime = 5 * time.Minute

// New creates the network and the disks, but starts no server. The process must be inside a
// sandbox.
func New(o Options) (*Cluster, error) {
	w, err := network.New(o.Nodes)
	if err != nil {
		return nil, err
	}
	c := &Cluster{Network: w, options: o, lastID: o.Nodes}
	for i := 1; i <= o.Nodes; i++ {
		n, err := newNode(c, i)
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		c.nodes = append(c.nodes, n)
	}
	return c, nil
}

// Nodes returns all nodes.
func (c *Cluster) Nodes() []*Node { return c.nodes }

// Node returns the node in the given slot, numbered from 1. The node's ID may differ from its slot.
func (c *Cluster) Node(place int) *Node { return c.nodes[place-1] }

// Each calls do concurrently for each node.
func Each(nodes []*Node, do func(*Node) error) error {
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { errs[i] = do(n) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Start starts all nodes that are not running, and returns when they are ready.
func (c *Cluster) Start(ctx context.Context) error {
	return Each(c.nodes, func(n *Node) error { return n.Start(ctx) })
}

// Stop stops all nodes with SIGTERM.
func (c *Cluster) Stop(ctx context.Context) error {
	return Each(c.nodes, func(n *Node) error { return n.Stop(ctx) })
}

// Close kills all servers and unmounts their disks.
func (c *Cluster) Close() error {
	return Each(c.nodes, func(n *Node) error {
		n.Kill()
		return n.Disk.Unmount()
	})
}

// Leader returns the slot of the node that leads the first Raft group.
func (c *Cluster) Leader(ctx context.Context) (int, error) {
	if len(c.nodes) == 1 {
		return 1, nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	var last error
	for {
		for _, n := range c.nodes {
			if n.Running() {
				id, err := n.leader(ctx)
				if place := c.placeOf(id); err == nil && place > 0 {
					return place, nil
				}
				last = err
			}
		}
		select {
		case <-ctx.Done():
			return 0, fmt.Errorf("find leader: %w", errors.Join(ctx.Err(), last))
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (c *Cluster) placeOf(id int) int {
	for i, n := range c.nodes {
		if n.ID == id {
			return i + 1
		}
	}
	return 0
}

// Status asks the node for the status of the cluster.
func (n *Node) Status(ctx context.Context) (status wire.ClusterStatus, _ error) {
	out, err := n.tool(ctx, "cluster", "status", "--url", n.Client.URL, "--json")
	if err != nil {
		return status, err
	}
	if err := json.Unmarshal(out, &status); err != nil {
		return status, fmt.Errorf("read cluster status %q: %w", out, err)
	}
	return status, nil
}

// leader asks the node for the ID of the current leader.
func (n *Node) leader(ctx context.Context) (int, error) {
	status, err := n.Status(ctx)
	if err != nil {
		return 0, err
	}
	if status.Leader == 0 {
		return 0, errors.New("there is no leader")
	}
	return int(status.Leader), nil
}

// config writes a node's configuration file and returns its path.
func (c *Cluster) config(n *Node) (string, error) {
	var b bytes.Buffer
	fmt.Fprintf(&b, "[server]\ninsecure = true\n[cluster]\nnode_id = %d\ngroups = %d\n", n.ID, max(c.options.Groups, 1))
	if c.options.Nodes > 1 {
		fmt.Fprintf(&b, "raft = %q\npeers = %s\n", n.raft(), c.peers(n))
	}
	if n.isReadReplica() {
		b.WriteString("join = true\nread_replica = true\n")
	}
	if !n.Setup.Previous {
		b.WriteString("spread_tables = true\n")
	}
	if n.Setup.FeatureVersion > 0 && !n.Setup.Previous {
		fmt.Fprintf(&b, "max_feature_version = %d\n", n.Setup.FeatureVersion)
	}
	// Use small segments and frequent flushes, because crashes are most dangerous during segment
	// rollover and flushing.
	b.WriteString("[storage]\nsegment_bytes = \"1MiB\"\n[flush]\n")
	if c.options.Flush {
		b.WriteString("interval = \"7s\"\n")
	} else {
		b.WriteString("interval = \"0s\"\nrows = 0\nbytes = \"0B\"\n")
	}
	path := filepath.Join(n.dir, "kalam.toml")
	return path, os.WriteFile(path, b.Bytes(), 0o644)
}
