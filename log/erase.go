package log

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/segment"
)

// EraseSegments returns nil once no segment holds a change of a dropped table, or one before the
// given offsets, also after a power loss. It does not wait for a backup, a replica transfer or a long
// deletion: after an error, the caller tries again later.
func (l *Log) EraseSegments(ctx context.Context, before map[Partition]Offset) error {
	var erasures []func() error
	if waiting := l.placement.Held() &^ l.placement.Served(); waiting != 0 {
		return problem.New(problem.Overloaded, "its replica of %s is being copied or removed, or has no leader", waiting)
	}
	for p, offset := range before {
		if !l.placement.serves(l.GroupOf(p)) {
			continue
		}
		part, err := l.groups().partition(p)
		if err == nil {
			err = part.SealBefore(offset)
		}
		if err != nil {
			return err
		}
		cleaner, start := l.groups().of(p).replica.Cleaner, part.Start()
		erasures = append(erasures, func() error {
			return cleaner.ErasePrefix(part, start, offset, fileio.NewRemovalBudget(l.options.Clock, fileio.RemovalTime))
		})
	}
	// After the barrier, a checkpoint covers the starts.
	if _, err := l.Barrier(ctx); err != nil || l.Room() != nil {
		return errors.Join(err, l.Room())
	}
	err := l.groups().each(func(g *group) error { return g.eraseDropped(ctx) })
	for i := 0; i < len(erasures) && err == nil; i++ {
		err = erasures[i]()
	}
	return err
}

// eraseDropped takes a checkpoint and removes the segments of dropped tables.
func (g *group) eraseDropped(ctx context.Context) error {
	if err := g.checkNoTransfer(); err != nil {
		return err
	}
	if err := g.exclusively(ctx, g.makeDurable); err != nil {
		return err
	}
	return g.replica.Cleaner.EraseDropped(fileio.NewRemovalBudget(g.log.options.Clock, fileio.RemovalTime))
}

// checkNoTransfer returns an error while a directory of a replica transfer exists.
func (g *group) checkNoTransfer() error {
	files := g.log.options.FS
	names, err := files.List(g.dir)
	for _, name := range names {
		if info, err := files.Stat(files.PathJoin(g.dir, name)); err == nil && info.IsDir() && datadir.IsTransferName(name) {
			return fmt.Errorf("the directory %s of Raft group %d may hold old segments", name, g.id)
		}
	}
	return err
}

// EraseRaftLog removes all current entries from this node's Raft logs and spools. Raft compacts a log
// only up to a later snapshot, so filler, a batch without effect, is proposed a few times. A node that
// is down meanwhile will need a replica transfer.
func (l *Log) EraseRaftLog(ctx context.Context, filler []byte) error {
	if err := errors.Join(l.groups()[0].store.Err(), l.Room()); err != nil {
		return err
	}
	old, err := l.raftStore.Rotate()
	if err != nil {
		return err
	}
	if err := l.groups().held().each(func(g *group) error { return g.compactPast(ctx, old, filler) }); err != nil {
		return err
	}
	return old.Erase()
}

// compactPast compacts the Raft log until it needs neither the old files nor the current spools.
func (g *group) compactPast(ctx context.Context, old Rotation, filler []byte) error {
	const firstPause, lastPause = 5 * time.Millisecond, 4 * followerTimeout
	spools := g.replica.Spooler
	newer := spools.Rotate()
	for pause := firstPause; pause < lastPause; pause *= 2 {
		if _, err := g.log.ProposeTo(ctx, g.id, filler, ProposeOptions{FreesSpace: true}); err != nil {
			return err
		}
		to := g.compactTo(1)
		if g.hasPeers() {
			to = min(to, Index(old.Next(uint64(g.id))))
		}
		if err := g.exclusively(ctx, func() error { return g.requestSnapshot(to) }); err != nil {
			return err
		}
		clock.Sleep(ctx, pause) // dragonboat compacts in the background
		if gone, err := spools.Erase(newer, g.log.options.Clock); err != nil || gone && old.Passed(uint64(g.id)) {
			return err
		}
	}
	return fmt.Errorf("the old Raft log of group %d is still needed, probably by a node that lags", g.id)
}

// Drop removes the segments of a dropped table. The entry of the table's group that drops it must
// be applied or about to be: no change may follow. Readers of the table end with Trimmed at once;
// the files go with a later checkpoint, those of a large table bit by bit after it.
func (l *Log) Drop(t TableID) error {
	r := l.groups().of(Partition{Table: t}).replica
	return r.Cleaner.Drop(t, r.Applying())
}

// Seal ends the segment of p that is appended to, if it has an offset below before, so that Rewrite
// can replace it. Other nodes have their own files.
func (l *Log) Seal(p Partition, before Offset) error {
	part, err := l.groups().partition(p)
	if err != nil {
		return err
	}
	return part.SealBefore(before)
}

// Rewrite replaces the batches of p, one of the partitions from FirstBatches on, by what rewrite
// makes of them, and returns how many bytes that has freed here. Offsets stay as they are. It looks
// at the sealed segments that end at or before an offset, oldest first, and may stop with
// ErrPostponed. Other nodes have their own files.
func (l *Log) Rewrite(p Partition, before Offset, rewrite segment.BatchRewriter) (freed int64, err error) {
	part, err := l.groups().partition(p)
	if err != nil {
		return 0, err
	}
	return l.groups().of(p).replica.Cleaner.Rewrite(part, before, l.options.SegmentBytes/mergeDivisor, rewrite)
}

// mergeDivisor says which neighbors Rewrite merges: those that fill at most this fraction of a
// segment together. Without merging, a partition that is sealed often would collect files forever.
const mergeDivisor = 16
