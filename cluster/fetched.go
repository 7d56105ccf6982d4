package cluster

import (
	"context"

	"kalamlog.dev/kalam/materializer/fetched"
)

const pathUnread = "/peer/v1/unread"

// TrackFetches starts k, and connects it to the trackers of the other nodes. now is in microseconds.
func (c *Cluster) TrackFetches(k *fetched.Tracker, now int64) {
	k.Start(now, c.unreadElsewhere)
	c.fetched.Store(k)
}

func (c *Cluster) unreadElsewhere(ctx context.Context, t fetched.Table) bool {
	if c.o.Net == nil {
		return true
	}
	nodes, err := c.Nodes()
	for _, n := range nodes {
		if n.ID == c.o.Identity.Node {
			continue
		}
		var unread bool
		if c.caller.call(ctx, c.targetOfNode(n.ID), pathUnread, t, &unread) != nil || !unread {
			return false
		}
	}
	return err == nil
}

func (c *Cluster) serveUnread(_ context.Context, t fetched.Table) (bool, error) {
	k := c.fetched.Load()
	return k != nil && k.UnreadHere(t), nil
}
