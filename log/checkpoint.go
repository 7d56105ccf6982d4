package log

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4"

	"kalamlog.dev/kalam/log/internal/fileio"
)

// checkpointTimeout bounds the wait for dragonboat's part of a checkpoint.
const checkpointTimeout = time.Minute

// Checkpoint makes everything applied durable and lets the Raft logs forget what a restart does not
// need. It may run beside writes, which it hardly delays. ctx bounds the wait for a checkpoint
// already under way; one that has begun is finished.
func (l *Log) Checkpoint(ctx context.Context) error {
	if err := l.groups()[0].store.Err(); err != nil {
		return err
	}
	return l.groups().each(func(g *group) error { return g.checkpoint(ctx) })
}

// PrepareRemoval makes everything applied durable, so that the caller can remove files that only
// earlier states refer to. Otherwise a crash could leave a checkpoint that names missing files.
//
// It skips the checkpoint if the disk might lack the space for it, because the removal may be what
// frees that space. A restart is safe either way: it applies the later entries again.
func (l *Log) PrepareRemoval(ctx context.Context) error {
	if err := l.groups()[0].store.Err(); err != nil || l.space.LacksCheckpointRoom() {
		return err
	}
	return l.groups().each(func(g *group) error {
		if !g.store.Readable() { // the replica that is being installed is durable
			return nil
		}
		return g.exclusively(ctx, g.makeDurable)
	})
}

func (g *group) checkpoint(ctx context.Context) error {
	return g.exclusively(ctx, func() error {
		if err := g.makeDurable(); err != nil {
			return err
		}
		return g.compactRaftLog()
	})
}

// exclusively calls f while no other checkpoint is made.
func (g *group) exclusively(ctx context.Context, f func() error) error {
	select {
	case g.checkpointing <- struct{}{}:
		defer func() { <-g.checkpointing }()
	case <-ctx.Done():
		return fmt.Errorf("wait for a checkpoint: %w", context.Cause(ctx))
	}
	if g.retired.Load() {
		return nil
	}
	return f()
}

// makeDurable makes everything applied durable: a restart applies only what comes later. The Raft
// log stays as it is.
func (g *group) makeDurable() error {
	if err := g.replica.Sync(); err != nil {
		return err
	}
	if err := g.store.SaveIndexes(); err != nil {
		g.log.options.Logger.Warn("segment indexes are not saved and will be made anew", "error", err)
	}
	g.log.metrics.Checkpoints.Inc()
	return nil
}

// compactRaftLog asks dragonboat for a snapshot. dragonboat then removes the Raft log before the
// snapshot, except for entries that a follower may need which is a little behind.
func (g *group) compactRaftLog() error {
	return g.requestSnapshot(g.compactTo(g.keepEntries()))
}

// requestSnapshot asks dragonboat to take a snapshot and then compact the Raft log up to compactTo.
func (g *group) requestSnapshot(compactTo Index) error {
	if g.removed.Load() || g.retired.Load() || !g.isStarted() {
		g.replica.Logged.Clear()
		return nil
	}
	g.noteKept()
	g.snapshotting.Store(true)
	defer g.snapshotting.Store(false)
	// dragonboat takes no further request while one it was not waited for is under way.
	ctx, cancel := context.WithTimeout(context.Background(), checkpointTimeout)
	defer cancel()
	_, err := g.log.host.SyncRequestSnapshot(ctx, uint64(g.id), compaction(compactTo))
	if err != nil && !errors.Is(err, dragonboat.ErrRejected) { // rejected: there is nothing new
		return fmt.Errorf("snapshot of group %d: %w", g.id, err)
	}
	if err := g.log.failure.Err(); err != nil {
		return fmt.Errorf("snapshot of group %d: %w", g.id, err)
	}
	g.replica.Logged.Clear()
	return nil
}

// Entries that the Raft log keeps behind a snapshot, for followers that are a little late: as many
// as keepBytes hold, within bounds.
const (
	keepBytes   = 64 << 20
	keepAtLeast = 10
	keepAtMost  = 10_000
)

// keepEntries goes by the size of the entries since the last snapshot.
func (g *group) keepEntries() uint64 {
	if !g.hasPeers() {
		return 1 // nobody needs more, and each may keep a spool of 64 MiB on the disk
	}
	return min(max(keepBytes/g.averageEntry(), keepAtLeast), keepAtMost)
}

// averageEntry returns the size of the entries since the last snapshot, in bytes.
func (g *group) averageEntry() uint64 {
	logged := &g.replica.Logged
	return uint64(logged.Bytes.Load())/max(logged.Entries.Load(), 1) + 1
}

func (g *group) hasPeers() bool { return g.log.options.Network != nil }

// Snapshots of a group with peers are this far apart. After a restart its Raft log begins behind
// the last snapshot but one, and a follower that lacks more than that needs a whole replica. A
// restart reads all of it: a quarter of a second each at most.
const (
	snapshotBytes   = 32 << 20
	snapshotEntries = 5000
)

// raftLogIsLong reports whether the Raft log is long enough for a snapshot.
func (g *group) raftLogIsLong() bool {
	logged := &g.replica.Logged
	return !g.hasPeers() || logged.Entries.Load() >= snapshotEntries || logged.Bytes.Load() >= snapshotBytes
}

// maintenance is the background work of a Log: it makes checkpoints, watches the free disk space,
// deletes old segments, and has another node lead if this one cannot send its replica.
type maintenance struct {
	log    *Log
	cancel context.CancelFunc
	done   sync.WaitGroup
}

// maintenanceTick is how often the maintenance looks for work.
const maintenanceTick = 250 * time.Millisecond

func startMaintenance(l *Log) *maintenance {
	ctx, cancel := context.WithCancel(context.Background())
	m := &maintenance{log: l, cancel: cancel}
	m.done.Go(func() { m.run(ctx) })
	return m
}

// stop returns when the goroutines of the maintenance have ended.
func (m *maintenance) stop() {
	m.cancel()
	m.done.Wait()
}

func (m *maintenance) run(ctx context.Context) {
	for _, g := range m.log.groups() {
		if err := g.replica.Cleaner.QueueLeftovers(); err != nil {
			m.log.options.Logger.Warn("segments that a deletion may have left stay until the next start", "error", err)
		}
	}
	tick := time.NewTicker(maintenanceTick)
	defer tick.Stop()
	// since the first entry of the group that no checkpoint covers
	var waited [MaxGroups]time.Duration
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.log.failure.Done():
			return
		case <-tick.C:
		}
		m.log.space.Refresh()
		m.log.placement.tending.replacing.Lock()
		m.removeFiles()
		for i, g := range m.log.groups() {
			m.handOverIfUnable(ctx, g)
			m.yieldIfFull(ctx, g)
			m.compactIfRequested(ctx, g)
			g.incoming.Sweep(g.replica.Durable())
			waited[i] = m.checkpointIfDue(ctx, g, waited[i]+maintenanceTick)
		}
		m.log.placement.tending.replacing.Unlock()
	}
}

// removeFiles removes files of all groups within one shared budget. On a full disk, it uses the
// whole tick, because there are no writers to delay.
func (m *maintenance) removeFiles() {
	lasts := fileio.RemovalTime
	if m.log.space.Full() {
		lasts = maintenanceTick
	}
	budget := fileio.NewRemovalBudget(m.log.options.Clock, lasts)
	for _, g := range m.log.groups() {
		g.removeFiles(budget)
	}
}

// checkpointIfDue makes a checkpoint of g if one is due. It returns how long the oldest entry has
// waited that no checkpoint covers. The checkpoints of several groups run in the background, so that a
// slow one does not delay the others, unless the disk might lack the space for all of them.
func (m *maintenance) checkpointIfDue(ctx context.Context, g *group, waited time.Duration) time.Duration {
	switch {
	case g.replica.Backlog.Entries.Load() == 0:
		return 0
	case !g.due(waited), !g.store.Readable(), g.inBackground.Load():
		return waited
	case m.log.space.LacksCheckpointRoom():
		m.log.metrics.Postponed.Inc()
		return waited
	}
	if n := len(m.log.groups()); n == 1 || !m.log.space.HasRoom(int64(n)*m.log.options.CheckpointBytes) {
		g.dueCheckpoint(ctx)
		return 0
	}
	g.inBackground.Store(true)
	m.done.Go(func() {
		defer g.inBackground.Store(false)
		g.dueCheckpoint(ctx)
	})
	return 0
}

// dueCheckpoint makes a checkpoint, and compacts the Raft log if that is long.
func (g *group) dueCheckpoint(ctx context.Context) {
	var err error
	if g.raftLogIsLong() {
		err = g.checkpoint(ctx)
	} else {
		err = g.exclusively(ctx, g.makeDurable)
	}
	if err != nil && ctx.Err() == nil {
		g.log.options.Logger.Warn("checkpoint failed, will be tried again", "group", g.id, "error", err)
	}
}

func (g *group) due(waited time.Duration) bool {
	o, backlog := &g.log.options, &g.replica.Backlog
	return backlog.Entries.Load() >= o.CheckpointEntries || backlog.Changes.Load() >= o.CheckpointChanges ||
		backlog.Bytes.Load() >= o.CheckpointBytes || waited >= o.CheckpointInterval
}

// removeFiles continues the removal of old segments, dropped tables and spools.
func (g *group) removeFiles(budget *fileio.RemovalBudget) {
	checkpoint := g.replica.Durable()
	if err := errors.Join(g.replica.Cleaner.RemovePrefixes(checkpoint, budget), g.replica.Cleaner.RemoveDropped(checkpoint, budget), g.replica.Spooler.Remove(budget)); err != nil {
		g.log.options.Logger.Warn("old segments are not deleted yet, will be tried again", "error", err)
	}
}
