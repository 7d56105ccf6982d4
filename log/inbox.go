package log

import (
	"sync"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// inbox passes this node's own messages to dragonboat, as if they came from the network. It drops
// them while the transport is not open. Safe for concurrent use.
type inbox struct {
	mu     sync.RWMutex
	handle raftio.MessageHandler // nil: not open
	header raftpb.MessageBatch
}

func (i *inbox) open(c *config.NodeHostConfig, handle raftio.MessageHandler) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.handle, i.header = handle, headerOf(c)
}

// close returns when no message is being delivered.
func (i *inbox) close() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.handle = nil
}

func (i *inbox) deliver(m raftpb.Message) {
	i.mu.RLock()
	defer i.mu.RUnlock()
	if i.handle != nil {
		b := i.header
		b.Requests = []raftpb.Message{m}
		i.handle(b)
	}
}

// headerOf returns an empty batch that dragonboat accepts.
func headerOf(c *config.NodeHostConfig) raftpb.MessageBatch {
	return raftpb.MessageBatch{DeploymentId: c.GetDeploymentID(), BinVer: raftio.TransportBinVersion}
}
