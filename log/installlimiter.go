package log

import (
	"sync/atomic"

	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/log/raftstore"
)

// installLimiter limits the entries that a node accepts while it installs a replica. dragonboat
// holds those entries in memory, and makes the leader reject all writes if there are too many. The
// node therefore drops the excess, and the leader sends it again after the installation.
type installLimiter struct {
	limit      int64 // bytes
	installing atomic.Bool
	admitted   atomic.Int64 // bytes since the installation began
}

func (i *installLimiter) begin() {
	i.admitted.Store(0)
	i.installing.Store(true)
}

func (i *installLimiter) end() { i.installing.Store(false) }

// admits reports whether m may be passed to dragonboat.
func (i *installLimiter) admits(m *raftpb.Message) bool {
	if m.Type != raftpb.Replicate || !i.installing.Load() {
		return true
	}
	size := int64(0)
	for _, e := range m.Entries {
		size += int64(len(e.Cmd)) + raftstore.EntryOverhead
	}
	return i.admitted.Load() <= i.limit && i.admitted.Add(size) <= i.limit
}
