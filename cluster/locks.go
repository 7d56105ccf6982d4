package cluster

import (
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/lock"
)

const pathLocks = "/peer/v1/locks"

// LockPeers lets other nodes call m, and returns its connection to them. It is nil without a network.
func (c *Cluster) LockPeers(m *lock.Manager) lock.Peers {
	if c.locks.Store(m); c.o.Net == nil {
		return nil
	}
	return lockPeers{c}
}

type lockPeers struct{ cluster *Cluster }

func (p lockPeers) Others() (ids []log.NodeID) {
	nodes, _ := p.cluster.Nodes() // it fails only while the state is replaced or closed
	for _, n := range nodes {
		if n.ID != p.cluster.o.Identity.Node {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

func (p lockPeers) Call(ctx context.Context, node log.NodeID, r lock.Request) (reply lock.Reply, err error) {
	err = p.cluster.caller.callLong(ctx, p.cluster.targetOfNode(node), pathLocks, r, &reply)
	return reply, err
}

func (p lockPeers) serve(ctx context.Context, r lock.Request) (lock.Reply, error) {
	if m := p.cluster.locks.Load(); m != nil {
		return m.Serve(ctx, r)
	}
	return lock.Reply{}, errNotLeader()
}
