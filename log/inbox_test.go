package log

import (
	"sync/atomic"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// inboxNetwork lets a test add to the messages that a node receives.
type inboxNetwork struct {
	Network
	config.TransportFactory

	handle raftio.MessageHandler
	last   atomic.Pointer[raftpb.MessageBatch]
}

func (n *inboxNetwork) Transport(valid func(string) bool) config.TransportFactory {
	n.TransportFactory = n.Network.Transport(valid)
	return n
}

func (n *inboxNetwork) Create(c config.NodeHostConfig, handle raftio.MessageHandler, chunks raftio.ChunkHandler) raftio.ITransport {
	n.handle = handle
	return n.TransportFactory.Create(c, func(b raftpb.MessageBatch) {
		n.last.Store(&b)
		handle(b)
	}, chunks)
}

// deliver passes m to the node, as if it came from the sender of the last batch.
func (n *inboxNetwork) deliver(m raftpb.Message) {
	b := *n.last.Load()
	b.Requests = []raftpb.Message{m}
	n.handle(b)
}
