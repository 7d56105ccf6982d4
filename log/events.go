package log

import "github.com/lni/dragonboat/v4/raftio"

// raftEvents hears what dragonboat tells of the groups. Its methods are called one at a time and do
// not block.
type raftEvents interface {
	raftio.IRaftEventListener
	raftio.ISystemEventListener
}

// groupEvents is the raftEvents of a Log.
type groupEvents struct {
	noEvents
	log *Log
}

// LeaderUpdated implements raftio.IRaftEventListener.
func (e groupEvents) LeaderUpdated(info raftio.LeaderInfo) {
	now := Leader{Replica: ReplicaID(info.LeaderID), Term: info.Term}
	if g := e.log.groups[info.ShardID-1]; !g.removed.Load() && g.leader.set(now) {
		g.silentTicks.Store(0)
		e.log.options.Logger.Info("a leader is elected", "group", info.ShardID, "node", now.Node(), "term", now.Term)
	}
}

// NodeUnloaded implements raftio.ISystemEventListener. dragonboat unloads a replica that its group
// has removed, or when it is closed itself.
func (e groupEvents) NodeUnloaded(info raftio.NodeInfo) {
	if e.log.groups[0].store.over() == nil {
		e.log.groups[info.ShardID-1].markRemoved()
	}
}

// SendSnapshotAborted implements raftio.ISystemEventListener.
func (e groupEvents) SendSnapshotAborted(info raftio.SnapshotInfo) {
	e.log.groups[info.ShardID-1].aborted(ReplicaID(info.ReplicaID))
}

// noEvents ignores every event.
type noEvents struct{}

// NodeHostShuttingDown implements raftio.ISystemEventListener, as do the methods below.
func (noEvents) NodeHostShuttingDown() {}

// LeaderUpdated ignores the event.
func (noEvents) LeaderUpdated(raftio.LeaderInfo) {}

// NodeUnloaded ignores the event.
func (noEvents) NodeUnloaded(raftio.NodeInfo) {}

// NodeDeleted ignores the event.
func (noEvents) NodeDeleted(raftio.NodeInfo) {}

// NodeReady ignores the event.
func (noEvents) NodeReady(raftio.NodeInfo) {}

// MembershipChanged ignores the event.
func (noEvents) MembershipChanged(raftio.NodeInfo) {}

// ConnectionEstablished ignores the event.
func (noEvents) ConnectionEstablished(raftio.ConnectionInfo) {}

// ConnectionFailed ignores the event.
func (noEvents) ConnectionFailed(raftio.ConnectionInfo) {}

// SendSnapshotStarted ignores the event.
func (noEvents) SendSnapshotStarted(raftio.SnapshotInfo) {}

// SendSnapshotCompleted ignores the event.
func (noEvents) SendSnapshotCompleted(raftio.SnapshotInfo) {}

// SendSnapshotAborted ignores the event.
func (noEvents) SendSnapshotAborted(raftio.SnapshotInfo) {}

// SnapshotReceived ignores the event.
func (noEvents) SnapshotReceived(raftio.SnapshotInfo) {}

// SnapshotRecovered ignores the event.
func (noEvents) SnapshotRecovered(raftio.SnapshotInfo) {}

// SnapshotCreated ignores the event.
func (noEvents) SnapshotCreated(raftio.SnapshotInfo) {}

// SnapshotCompacted ignores the event.
func (noEvents) SnapshotCompacted(raftio.SnapshotInfo) {}

// LogCompacted ignores the event.
func (noEvents) LogCompacted(raftio.EntryInfo) {}

// LogDBCompacted ignores the event.
func (noEvents) LogDBCompacted(raftio.EntryInfo) {}
