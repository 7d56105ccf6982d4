package log

import (
	"slices"
	"sync/atomic"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// inboxNetwork lets a test change the messages that a node receives.
type inboxNetwork struct {
	Network
	config.TransportFactory

	handle raftio.MessageHandler
	last   atomic.Pointer[raftpb.MessageBatch]

	readsOnly atomic.Bool // drops all messages except the responses to reads
}

func (n *inboxNetwork) Transport(valid func(string) bool) config.TransportFactory {
	n.TransportFactory = n.Network.Transport(valid)
	return n
}

func (n *inboxNetwork) Create(c config.NodeHostConfig, handle raftio.MessageHandler, chunks raftio.ChunkHandler) raftio.ITransport {
	n.handle = handle
	return n.TransportFactory.Create(c, func(b raftpb.MessageBatch) {
		if n.readsOnly.Load() {
			b.Requests = slices.DeleteFunc(b.Requests, func(m raftpb.Message) bool { return m.Type != raftpb.ReadIndexResp })
		}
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
