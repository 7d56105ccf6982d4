package cluster

import (
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/sequence"
)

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
