package log

import (
	"context"
	"errors"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// filteringTransport wraps a transport so that the groups can observe and drop incoming messages
// before dragonboat receives them.
type filteringTransport struct {
	config.TransportFactory
	groups []*group
}

// Create implements config.TransportFactory.
func (t filteringTransport) Create(c config.NodeHostConfig, handle raftio.MessageHandler, chunks raftio.ChunkHandler) raftio.ITransport {
	transport := t.TransportFactory.Create(c, func(b raftpb.MessageBatch) {
		n := 0
		for i := range b.Requests {
			m := &b.Requests[i]
			admit, before := t.filter(m)
			if before != nil {
				first := b
				first.Requests = []raftpb.Message{*before}
				handle(first)
			}
			if !admit || m.Type == raftpb.Propose && t.hasGroup(m) && t.groups[m.ShardID-1].forwarded.delay(&b, m, handle) {
				continue
			}
			if n < i {
				b.Requests[n] = b.Requests[i]
			}
			n++
		}
		b.Requests = b.Requests[:n]
		handle(b)
	}, chunks)
	return replicaTransport{ITransport: transport, groups: t.groups}
}

func (t filteringTransport) hasGroup(m *raftpb.Message) bool {
	return m.ShardID != 0 && m.ShardID <= uint64(len(t.groups))
}

// filter reports whether m may be passed to dragonboat. It also returns a message to deliver before
// m, or nil.
func (t filteringTransport) filter(m *raftpb.Message) (admit bool, before *raftpb.Message) {
	if !t.hasGroup(m) {
		return true, nil
	}
	g := t.groups[m.ShardID-1]
	g.observeLeader(m)
	if !g.admits(m) {
		return false, nil
	}
	g.followers.observe(m)
	return g.installLimiter.admits(m), g.timeoutNow.observe(m)
}

var errNoPeers = errors.New("this node has no peers")

// soloTransport is the transport of a node without peers. It makes no connections.
type soloTransport struct{}

// Create implements config.TransportFactory.
func (t soloTransport) Create(config.NodeHostConfig, raftio.MessageHandler, raftio.ChunkHandler) raftio.ITransport {
	return t
}

// Validate implements config.TransportFactory.
func (soloTransport) Validate(target string) bool { return validTarget(target) }

// Name implements raftio.ITransport.
func (soloTransport) Name() string { return "solo" }

// Start implements raftio.ITransport.
func (soloTransport) Start() error { return nil }

// Close implements raftio.ITransport.
func (soloTransport) Close() error { return nil }

// GetConnection implements raftio.ITransport.
func (soloTransport) GetConnection(context.Context, string) (raftio.IConnection, error) {
	return nil, errNoPeers
}

// GetSnapshotConnection implements raftio.ITransport.
func (soloTransport) GetSnapshotConnection(context.Context, string) (raftio.ISnapshotConnection, error) {
	return nil, errNoPeers
}
