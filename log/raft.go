package log

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/statemachine"

	"kalamlog.dev/kalam/internal/problem"
)

// Raft settings that no option changes.
const (
	// electionTicks is how long the leader may be silent before another is elected. dragonboat
	// waits up to twice as long.
	electionTicks = 10

	soloTicks       = 3        // the same for a node alone, which waits for itself at every start
	retransferTicks = 1        // between two requests to hand over
	takeoverTicks   = 2        // for an entry that a former leader forwards to the present one
	engineWorkers   = 4        // can never be changed for an existing directory
	entryBuffer     = 32 << 10 // see tanBuffers

	// Each answer to a heartbeat by a follower that lags has the leader read what it lacks and send
	// it again, until the first of it is acknowledged. On a slow disk a heartbeat a tick kept the
	// leader busy until it was deposed.
	heartbeatTicks = 2
)

// raftOptions is what the groups are started with.
type raftOptions struct {
	dir      string
	identity Identity
	network  Network  // nil: there are no peers
	groups   []*group // that listen to their followers
	tick     time.Duration
	inMemory uint64 // bytes of a group's entries not applied yet
	guard    *logGuard
	create   statemachine.CreateOnDiskStateMachineFunc
	events   raftEvents
	failed   <-chan struct{} // closed when a replica has failed and will not be ready; nil: never
}

// startRaft starts dragonboat and the groups. Damage that dragonboat reports by a panic comes back
// as an error.
func startRaft(o raftOptions) (host *dragonboat.NodeHost, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = raftPanic(o.guard, r)
		}
		if err != nil && host != nil {
			err = errors.Join(err, closeHost(host))
			host = nil
		}
	}()
	smallEntrySlices()
	host, err = dragonboat.NewNodeHost(hostConfig(o))
	if err != nil {
		return nil, fmt.Errorf("open raft log in %s: %w", o.dir, err)
	}
	members := make(map[uint64]string, len(o.identity.Members))
	for r, target := range o.identity.Members {
		members[uint64(r)] = target
	}
	for id := firstGroup; id <= GroupID(o.identity.GroupCount()); id++ {
		if err := startReplica(host, members, o, id); err != nil {
			return host, fmt.Errorf("start raft group %d in %s: %w", id, o.dir, err)
		}
	}
	return host, nil
}

// startReplica returns when the replica is ready, for which it may have to install a snapshot, or
// has failed.
func startReplica(host *dragonboat.NodeHost, members map[uint64]string, o raftOptions, id GroupID) (err error) {
	c := groupConfig(o, id)
	if c.IsNonVoting, err = startsNonVoting(o.guard.db, id, o.identity); err != nil {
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
		// it may not be known yet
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

// raftPanic turns a panic of dragonboat into an error that says what to do.
func raftPanic(g *logGuard, r any) error {
	if g.refused != nil {
		return g.refused
	}
	if e := faultOfDisk(r); e != nil {
		return e
	}
	return &CorruptionError{Path: g.fs.lastOpened(g.dir), Err: fmt.Errorf("the raft log cannot be read: %s; if this node has peers, "+
		"replace it with \"kalam cluster replace %d\", else restore a backup", firstLine(fmt.Sprint(r)), g.node)}
}

// faultOfDisk recognizes a panic that the disk or the system has caused, not damaged files: those
// files must not be removed.
func faultOfDisk(r any) error {
	text := firstLine(fmt.Sprint(r))
	for _, e := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, syscall.EIO, syscall.EROFS, syscall.EACCES, syscall.EPERM, syscall.EMFILE, syscall.ENFILE, syscall.ENOTSUP, syscall.ENOSYS, syscall.EFBIG} {
		if !strings.Contains(text, e.Error()) {
			continue
		}
		if e == syscall.ENOSPC || e == syscall.EDQUOT {
			return problem.New(problem.DiskFull, "the disk is too full to open the raft log").
				WithHint("free about %d MiB", ballastBytes>>20).Because(e)
		}
		return fmt.Errorf("open raft log: %s: %w", text, e)
	}
	return nil
}

func hostConfig(o raftOptions) config.NodeHostConfig {
	logdb := config.GetTinyMemLogDBConfig()
	logdb.KVWriteBufferSize = entryBuffer
	c := config.NodeHostConfig{
		NodeHostDir:         o.dir,
		RaftAddress:         o.identity.Target,
		RTTMillisecond:      uint64(max(o.tick.Milliseconds(), 1)),
		RaftEventListener:   o.events,
		SystemEventListener: o.events,
		Expert: config.ExpertConfig{
			FS:           o.guard.fs,
			LogDBFactory: o.guard,
			LogDB:        logdb,
			Engine: config.EngineConfig{
				ExecShards: engineWorkers, CommitShards: engineWorkers, ApplyShards: engineWorkers,
				SnapshotShards: engineWorkers, CloseShards: engineWorkers,
			},
		},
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
		// Snapshots are requested by Log.Checkpoint alone: one mechanism, with the Fold synced
		// outside the apply loop first.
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
	bridgeRaftLog(o.Logger)
	dir := filepath.Join(o.Dir, "raft")
	if err := adoptHost(dir, o.Identity.Target); err != nil {
		return fmt.Errorf("prepare raft log in %s: %w", dir, err)
	}
	torn, err := dropTornTails(dir)
	if err != nil {
		return err
	}
	for _, t := range torn {
		o.Logger.Warn("cut off a record that was being written when the machine stopped", "file", t.path, "bytes", t.bytes)
	}
	opened, spoolers, need := make([]Index, len(l.groups)), make([]*spooler, len(l.groups)), make(map[GroupID]Index)
	for i, g := range l.groups {
		opened[i], spoolers[i] = g.replica.checkpoint.Index, g.replica.spooler
		need[g.id] = max(g.progress.last(), opened[i])
	}
	if o.Network != nil {
		l.routeReplicas()
	}
	l.raftLog = &logGuard{dir: dir, node: o.Identity.Node, fs: newRaftFS(), spoolers: spoolers, groups: l.groups, need: need, peers: o.Network != nil}
	l.raftLog.fs.space = l.space
	l.host, err = startRaft(raftOptions{
		dir:      dir,
		identity: o.Identity,
		network:  o.Network,
		groups:   l.groups,
		tick:     o.RTT,
		inMemory: uint64(o.inMemory()),
		guard:    l.raftLog,
		create: func(id, _ uint64) statemachine.IOnDiskStateMachine {
			g := l.groups[id-1]
			return &machine{replica: g.replica, group: g, opened: opened[id-1]}
		},
		events: groupEvents{log: l},
		failed: l.failure.done,
	})
	return errors.Join(l.failure.err(), err)
}
