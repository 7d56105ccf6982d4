package log

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/statemachine"

	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/layout"
	"kalamlog.dev/kalam/log/raftstore"
)

// Raft settings that no option changes.
const (
	// electionTicks is how long a follower waits without hearing from the leader before it starts
	// an election. dragonboat waits up to twice as long.
	electionTicks = 10

	soloTicks       = 3 // electionTicks for a single node, which waits that long at startup
	retransferTicks = 1 // interval between leadership transfer requests
	takeoverTicks   = 2 // time for a former leader to forward an entry to the new one

	// Each heartbeat response from a lagging follower makes the leader read and resend the missing
	// entries, until the first is acknowledged. On a slow disk, one heartbeat per tick kept the
	// leader so busy that it lost leadership.
	heartbeatTicks = 2
)

// raftOptions configures startRaft.
type raftOptions struct {
	dir      string
	identity Identity
	network  Network       // nil: there are no peers
	groups   func() groups // observe and filter incoming messages
	inbox    *inbox        // required with network
	tick     time.Duration
	inMemory uint64 // limit on a group's unapplied entries, in bytes
	store    RaftStore
	create   statemachine.CreateOnDiskStateMachineFunc
	events   raftEvents
	failed   <-chan struct{} // closed when a replica has failed and will not be ready; nil: never
}

// startRaft starts dragonboat and the groups. dragonboat reports corruption by panicking, which
// startRaft converts to an error.
func startRaft(o raftOptions, groups groups) (host Host, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = o.store.PanicError(r)
		}
		if err != nil && host != nil {
			err = errors.Join(err, closeHost(host))
			host = nil
		}
	}()
	host, err = o.store.NewHost(hostConfig(o))
	if err != nil {
		return nil, fmt.Errorf("open raft log in %s: %w", o.dir, err)
	}
	return host, startGroups(host, o, groups)
}

func startGroups(host Host, o raftOptions, groups groups) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = o.store.PanicError(r)
		}
	}()
	for _, g := range groups.held() {
		if err := startReplica(host, o.identity.RaftReplica().In(uint64(g.id)).InitialMembers, o, g.id); err != nil {
			return fmt.Errorf("start raft group %d in %s: %w", g.id, o.dir, err)
		}
	}
	return nil
}

// startReplica starts the replica of one group. It returns when the replica has failed or is ready,
// which may require installing a snapshot.
func startReplica(host Host, members map[uint64]string, o raftOptions, id GroupID) (err error) {
	c := groupConfig(o, id)
	if c.IsNonVoting, err = o.store.StartsNonVoting(uint64(id)); err != nil {
		return err
	}
	started := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-started:
			return
		case <-o.failed:
		}
		// Retry, because dragonboat may not have registered the replica yet.
		for host.StopReplica(uint64(id), c.ReplicaID) != nil {
			select {
			case <-started:
				return
			case <-time.After(o.tick):
			}
		}
	})
	defer watching.Wait()
	defer close(started)
	return host.StartOnDiskReplica(members, len(members) == 0, o.create, c)
}

// closeHost closes host, which may have panicked before.
func closeHost(host Host) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("close raft: %v", r)
		}
	}()
	host.Close()
	return nil
}

func hostConfig(o raftOptions) config.NodeHostConfig {
	c := config.NodeHostConfig{
		RaftAddress:         o.identity.Target,
		RTTMillisecond:      uint64(max(o.tick.Milliseconds(), 1)),
		RaftEventListener:   o.events,
		SystemEventListener: o.events,
	}
	c.Expert.TransportFactory = soloTransport{}
	if o.network != nil {
		c.Expert.TransportFactory = filteringTransport{TransportFactory: o.network.Transport(datadir.ValidTarget), groups: o.groups, inbox: o.inbox}
	}
	return c
}

func groupConfig(o raftOptions, id GroupID) config.Config {
	ticks, heartbeat := uint64(electionTicks), uint64(heartbeatTicks)
	if o.network == nil {
		ticks, heartbeat = soloTicks, 1
	}
	return config.Config{
		ReplicaID:           o.identity.RaftReplica().In(uint64(id)).ID,
		ShardID:             uint64(id),
		CheckQuorum:         true,
		PreVote:             true,
		ElectionRTT:         ticks,
		HeartbeatRTT:        heartbeat,
		OrderedConfigChange: true,
		MaxInMemLogSize:     o.inMemory,
		// Only Log.Checkpoint requests snapshots, so the Fold is always synced first, outside the
		// apply loop.
		SnapshotEntries: 0,
		WaitReady:       true,
	}
}

// inMemory returns how many bytes of a group's entries may wait to be applied.
func (o *Options) inMemory() int64 {
	return 2 * int64(o.Senders) * int64(o.MaxBatchBytes+o.MaxEntryBytes)
}

// startRaft starts the groups on l's replicas.
func (l *Log) startRaft() (err error) {
	o := &l.options
	described := make([]raftstore.Group, len(l.groups()))
	for i, g := range l.groups() {
		described[i] = g.raftGroup()
	}
	l.raftStore, err = o.OpenRaft(raftstore.Options{
		Dir: filepath.Join(o.Dir, layout.RaftDir), Replica: l.growth.identity().RaftReplica(),
		Peers: o.Network != nil, Groups: described, Space: l.space,
	}, o.Logger)
	if err != nil {
		return err
	}
	if o.Network != nil {
		l.routeReplicas(o.Network)
		l.placement.routeCalls(o.Network)
	}
	l.growth.turn.Lock()
	defer l.growth.turn.Unlock()
	l.host, err = startRaft(l.raftOptions(), l.groups())
	return errors.Join(l.failure.Err(), err)
}

func (l *Log) raftOptions() raftOptions {
	o := &l.options
	return raftOptions{
		dir:      filepath.Join(o.Dir, layout.RaftDir),
		identity: l.growth.identity(),
		network:  o.Network,
		groups:   l.groups,
		inbox:    &l.inbox,
		tick:     o.RTT,
		inMemory: uint64(o.inMemory()),
		store:    l.raftStore,
		create: func(id, _ uint64) statemachine.IOnDiskStateMachine {
			g := l.groups()[id-1]
			return &machine{replica: g.replica, group: g, opened: g.replica.Checkpoint().Index}
		},
		events: groupEvents{log: l},
		failed: l.failure.Done(),
	}
}

// raftGroup describes g to the Raft store. It must be called before Raft starts.
func (g *group) raftGroup() raftstore.Group {
	spooler := g.replica.Spooler
	described := raftstore.Group{
		Dir:       g.dir,
		MinIndex:  uint64(max(g.replica.MinIndex(), g.replica.Checkpoint().Index)),
		Applied:   func() uint64 { return uint64(g.replica.Checkpoint().Index) },
		Opened:    func(last uint64) { g.saved.open(Index(last)) },
		Saved:     g.saved.add,
		Compacted: func(index uint64) { spooler.CompactedTo(Index(index)) },
		Expand:    spooler.ExpandCommand,
	}
	if g.log.options.KeepBytes > 0 {
		described.Removable = g.removable
	}
	return described
}

// CheckRaftLog verifies the checksums of the records in the Raft logs. It may run concurrently with
// writes, so it cannot verify the last record of a file.
func (l *Log) CheckRaftLog(ctx context.Context) error {
	return raftstore.Check(ctx, filepath.Join(l.options.Dir, layout.RaftDir))
}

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
	if g := e.log.groups()[info.ShardID-1]; ReplicaID(info.ReplicaID) == g.self && !g.removed.Load() && g.leader.set(now) {
		g.silentTicks.Store(0)
		e.log.options.Logger.Info("a leader is elected", "group", info.ShardID, "node", now.Node(), "term", now.Term)
	}
}

// NodeUnloaded implements raftio.ISystemEventListener. dragonboat unloads a replica that its group
// has removed, or when it is closed itself.
func (e groupEvents) NodeUnloaded(info raftio.NodeInfo) {
	if g := e.log.groups()[info.ShardID-1]; ReplicaID(info.ReplicaID) == g.self && g.store.Err() == nil {
		g.markRemoved()
	}
}

// SendSnapshotAborted implements raftio.ISystemEventListener.
func (e groupEvents) SendSnapshotAborted(info raftio.SnapshotInfo) {
	e.log.groups()[info.ShardID-1].aborted(ReplicaID(info.ReplicaID))
}

// noEvents ignores every event.
type noEvents struct{}

func (noEvents) NodeHostShuttingDown()                       {}
func (noEvents) LeaderUpdated(raftio.LeaderInfo)             {}
func (noEvents) NodeUnloaded(raftio.NodeInfo)                {}
func (noEvents) NodeDeleted(raftio.NodeInfo)                 {}
func (noEvents) NodeReady(raftio.NodeInfo)                   {}
func (noEvents) MembershipChanged(raftio.NodeInfo)           {}
func (noEvents) ConnectionEstablished(raftio.ConnectionInfo) {}
func (noEvents) ConnectionFailed(raftio.ConnectionInfo)      {}
func (noEvents) SendSnapshotStarted(raftio.SnapshotInfo)     {}
func (noEvents) SendSnapshotCompleted(raftio.SnapshotInfo)   {}
func (noEvents) SendSnapshotAborted(raftio.SnapshotInfo)     {}
func (noEvents) SnapshotReceived(raftio.SnapshotInfo)        {}
func (noEvents) SnapshotRecovered(raftio.SnapshotInfo)       {}
func (noEvents) SnapshotCreated(raftio.SnapshotInfo)         {}
func (noEvents) SnapshotCompacted(raftio.SnapshotInfo)       {}
func (noEvents) LogCompacted(raftio.EntryInfo)               {}
func (noEvents) LogDBCompacted(raftio.EntryInfo)             {}
