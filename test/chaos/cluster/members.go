package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"
)

// Replace replaces a node as an operator would. It notifies the cluster and starts the node with an
// empty data directory. The node then receives all data from the other nodes.
func (c *Cluster) Replace(ctx context.Context, n *Node) error {
	n.Kill()
	if err := n.Wipe(); err != nil {
		return err
	}
	if err := c.command(ctx, n, "replace", strconv.Itoa(n.ID)); err != nil {
		return err
	}
	return n.join(ctx)
}

// Remove permanently removes a node from the cluster and waits for its process to exit.
func (c *Cluster) Remove(ctx context.Context, n *Node) error {
	if c.placed {
		if err := c.Rebalance(ctx, "--without", strconv.Itoa(n.ID)); err != nil {
			return err
		}
	}
	if err := c.command(ctx, n, "remove", strconv.Itoa(n.ID)); err != nil {
		return err
	}
	return n.AwaitExit(ctx, removeTime)
}

// Rebalance runs kalam cluster rebalance, which returns when the groups have moved.
func (c *Cluster) Rebalance(ctx context.Context, flags ...string) error {
	c.placed = true
	return c.command(ctx, nil, append([]string{"rebalance"}, flags...)...)
}

// removeTime is how long a node may take to detect its removal and exit.
const removeTime = time.Minute

// Add starts an empty node with a new ID in the slot of a removed node.
func (c *Cluster) Add(ctx context.Context, n *Node) error {
	if err := n.Wipe(); err != nil {
		return err
	}
	c.lastID++
	n.ID = c.lastID
	if err := c.command(ctx, n, "add", fmt.Sprintf("%d=%s", n.ID, n.raft())); err != nil {
		return err
	}
	return n.join(ctx)
}

// Transfer requests that a node become the leader. It does not wait for the transfer, and may have
// to be called again.
func (c *Cluster) Transfer(ctx context.Context, n *Node) error {
	return c.command(ctx, nil, "transfer", strconv.Itoa(n.ID))
}

// command runs a kalam cluster subcommand against a running node other than about. It retries while
// there is no leader.
func (c *Cluster) command(ctx context.Context, about *Node, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTime)
	defer cancel()
	for {
		err := errors.New("no other node runs")
		for _, n := range c.nodes {
			if n == about || !n.Running() {
				continue
			}
			if _, err = n.tool(ctx, append([]string{"cluster", "--url", n.Client.URL}, args...)...); err == nil {
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(500 * time.Millisecond):
		}
	}
}
