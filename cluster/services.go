package cluster

import (
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/sequence"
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

const pathSequences = "/peer/v1/sequences"

// SequencePeers returns the connection to the sequences of other nodes. It is nil without a network.
func (c *Cluster) SequencePeers() sequence.Peers {
	if c.o.Net == nil {
		return nil
	}
	return sequencePeers{c}
}

type sequencePeers struct{ cluster *Cluster }

func (p sequencePeers) Register(s *sequence.Service) { p.cluster.sequences.Store(s) }

func (p sequencePeers) Call(ctx context.Context, node log.NodeID, r sequence.Request) (reply sequence.Reply, err error) {
	err = p.cluster.caller.call(ctx, p.cluster.targetOfNode(node), pathSequences, r, &reply)
	return reply, err
}

func (p sequencePeers) serve(ctx context.Context, r sequence.Request) (sequence.Reply, error) {
	if s := p.cluster.sequences.Load(); s != nil {
		return s.Serve(ctx, r)
	}
	return sequence.Reply{}, errNotLeader()
}
