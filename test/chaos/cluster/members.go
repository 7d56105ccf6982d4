package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"
)

// Replace replaces the data of a node as an operator does: it tells the cluster, then starts the
// node empty, and the node gets everything from the others.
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

// Remove removes a node from the cluster for good and waits until its process has ended.
func (c *Cluster) Remove(ctx context.Context, n *Node) error {
	if err := c.command(ctx, n, "remove", strconv.Itoa(n.ID)); err != nil {
		return err
	}
	return n.AwaitExit(ctx, removeTime)
}

// removeTime is how long a node may take to learn that it was removed, and to end.
const removeTime = time.Minute

// Add starts an empty node in the place of a removed one, with a new number.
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

// Transfer makes a node the leader. It does not wait for that, and may have to be called again.
func (c *Cluster) Transfer(ctx context.Context, n *Node) error {
	return c.command(ctx, nil, "transfer", strconv.Itoa(n.ID))
}

// command runs a verb of kalam cluster against a running node other than `about`. It tries again
// while there is no leader.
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
