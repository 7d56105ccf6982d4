package log

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/statemachine"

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
	network  Network  // nil: there are no peers
	groups   []*group // observe and filter incoming messages
	tick     time.Duration
	inMemory uint64 // limit on a group's unapplied entries, in bytes
	store    *raftstore.Store
	create   statemachine.CreateOnDiskStateMachineFunc
	events   raftEvents
	failed   <-chan struct{} // closed when a replica has failed and will not be ready; nil: never
}

// startRaft starts dragonboat and the groups. dragonboat reports corruption by panicking, which
// startRaft converts to an error.
func startRaft(o raftOptions) (host *dragonboat.NodeHost, err error) {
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
	members := o.identity.raftReplica().InitialMembers
	for id := firstGroup; id <= GroupID(o.identity.GroupCount()); id++ {
		if err := startReplica(host, members, o, id); err != nil {
			return host, fmt.Errorf("start raft group %d in %s: %w", id, o.dir, err)
		}
	}
	return host, nil
}

// startReplica starts the replica of one group. It returns when the replica has failed or is ready,
// which may require installing a snapshot.
func startReplica(host *dragonboat.NodeHost, members map[uint64]string, o raftOptions, id GroupID) (err error) {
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
		for host.StopReplica(uint64(id), uint64(o.identity.Replica)) != nil {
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
func closeHost(host *dragonboat.NodeHost) (err error) {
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
		c.Expert.TransportFactory = filteringTransport{TransportFactory: o.network.Transport(validTarget), groups: o.groups}
	}
	return c
}

func groupConfig(o raftOptions, id GroupID) config.Config {
	ticks, heartbeat := uint64(electionTicks), uint64(heartbeatTicks)
	if o.network == nil {
		ticks, heartbeat = soloTicks, 1
	}
	return config.Config{
		ReplicaID:           uint64(o.identity.Replica),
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
	dir := filepath.Join(o.Dir, raftDir)
	if err := raftstore.Prepare(dir, o.Identity.Target, o.Logger); err != nil {
		return err
	}
	opened, groups := make([]Index, len(l.groups)), make([]raftstore.Group, len(l.groups))
	for i, g := range l.groups {
		opened[i], groups[i] = g.replica.checkpoint.Index, g.raftGroup()
	}
	if o.Network != nil {
		l.routeReplicas()
	}
	l.raftStore = raftstore.New(raftstore.Options{
		Dir: dir, Replica: o.Identity.raftReplica(), Peers: o.Network != nil, Groups: groups, Space: l.space,
	})
	l.host, err = startRaft(raftOptions{
		dir:      dir,
		identity: o.Identity,
		network:  o.Network,
		groups:   l.groups,
		tick:     o.RTT,
		inMemory: uint64(o.inMemory()),
		store:    l.raftStore,
		create: func(id, _ uint64) statemachine.IOnDiskStateMachine {
			g := l.groups[id-1]
			return &machine{replica: g.replica, group: g, opened: opened[id-1]}
		},
		events: groupEvents{log: l},
		failed: l.failure.done,
	})
	return errors.Join(l.failure.err(), err)
}

// raftGroup describes g to the Raft store. It must be called before Raft starts.
func (g *group) raftGroup() raftstore.Group {
	spooler := g.replica.spooler
	return raftstore.Group{
		Dir:       g.dir,
		MinIndex:  uint64(max(g.progress.last(), g.replica.checkpoint.Index)),
		Applied:   func() uint64 { return uint64(g.replica.checkpoint.Index) },
		Opened:    func(last uint64) { g.saved.open(Index(last)) },
		Saved:     g.saved.add,
		Compacted: func(index uint64) { spooler.compactedTo(Index(index)) },
		Expand:    spooler.expandCommand,
	}
}

// raftReplica describes id to the Raft store.
func (id Identity) raftReplica() raftstore.Replica {
	members := make(map[uint64]string, len(id.Members))
	for r, target := range id.Members {
		members[uint64(r)] = target
	}
	return raftstore.Replica{
		ID: uint64(id.Replica), Node: uint64(id.Node), Target: id.Target, Voter: id.Voter, InitialMembers: members,
	}
}
