package log

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/raftstore"
)

// ErrSegmentInUse reports that a segment cannot be erased until the start of its partition has moved
// to the current end.
var ErrSegmentInUse = errors.New("a segment holds both removed and current changes")

var errNotDeleted = errors.New("old segments are not deleted yet; a backup or a replica transfer can delay that")

// EraseSegments returns nil once no segment holds a change of a dropped table, or one before the
// given offsets, also after a power loss. It does not wait for a backup, a replica transfer or a long
// deletion: after an error, the caller tries again later.
func (l *Log) EraseSegments(ctx context.Context, before map[Partition]Offset) error {
	var prefixes []prefix
	for p, offset := range before {
		part, err := l.partition(p)
		if err == nil {
			err = l.groupOf(p).sealActive(part, offset)
		}
		if err != nil {
			return err
		}
		prefixes = append(prefixes, prefix{part: part, start: *part.start.Load()})
	}
	// After the barrier, a checkpoint covers the starts.
	if _, err := l.Barrier(ctx); err != nil || l.Room() != nil {
		return errors.Join(err, l.Room())
	}
	err := l.each(func(g *group) error { return g.eraseDropped(ctx) })
	for i := 0; i < len(prefixes) && err == nil; i++ {
		id := prefixes[i].part.id
		err = l.groupOf(id).erasePrefix(prefixes[i], before[id])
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
	drops := g.replica.drops
	if err := drops.run(g.progress.durable(), newRemovalBudget(g.log.options.Clock, removalTime)); err != nil {
		return err
	}
	drops.mu.Lock()
	pending := len(drops.pending)
	drops.mu.Unlock()
	if pending > 0 {
		return errNotDeleted
	}
	return durable.SyncDir(g.store.fs, g.store.dir)
}

func (g *group) erasePrefix(d prefix, before Offset) error {
	done, err := g.replica.prefixes.deletePrefix(d, newRemovalBudget(g.log.options.Clock, removalTime))
	if err != nil || !done {
		return errors.Join(errNotDeleted, err)
	}
	bases, err := d.part.listSegments()
	if err != nil {
		return err
	}
	if len(bases) > 0 && slices.Min(bases) < before {
		return ErrSegmentInUse
	}
	if err := durable.SyncDir(g.store.fs, d.part.dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// checkNoTransfer returns an error while a directory of a replica transfer exists.
func (g *group) checkNoTransfer() error {
	files := g.store.fs
	names, err := files.List(g.dir)
	for _, name := range names {
		if info, err := files.Stat(files.PathJoin(g.dir, name)); err == nil && info.IsDir() && IsTransferName(name) {
			return fmt.Errorf("the directory %s of Raft group %d may hold old segments", name, g.id)
		}
	}
	return err
}

// EraseRaftLog removes all current entries from this node's Raft logs and spools. Raft compacts a log
// only up to a later snapshot, so filler, a batch without effect, is proposed a few times. A node that
// is down meanwhile will need a replica transfer.
func (l *Log) EraseRaftLog(ctx context.Context, filler []byte) error {
	if err := errors.Join(l.groups[0].store.over(), l.Room()); err != nil {
		return err
	}
	old, err := l.raftStore.Rotate()
	if err != nil {
		return err
	}
	if err := l.each(func(g *group) error { return g.compactPast(ctx, old, filler) }); err != nil {
		return err
	}
	return old.Erase()
}

// compactPast compacts the Raft log until it needs neither the old files nor the current spools.
func (g *group) compactPast(ctx context.Context, old *raftstore.Rotation, filler []byte) error {
	const firstPause, lastPause = 5 * time.Millisecond, 4 * followerTimeout
	spools := g.replica.spooler
	newer := spools.rotate()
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
		if gone, err := spools.erase(newer, g.log.options.Clock); err != nil || gone && old.Passed(uint64(g.id)) {
			return err
		}
	}
	return fmt.Errorf("the old Raft log of group %d is still needed, probably by a node that lags", g.id)
}

// rotate ends the filling of all spools, and returns the number of the next one.
func (s *spooler) rotate() spoolNumber {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.filling)
	return s.next
}

// erase removes unneeded spools, and reports whether all before a number are durably gone.
func (s *spooler) erase(before spoolNumber, c clock.Clock) (bool, error) {
	if err := s.remove(newRemovalBudget(c, removalTime)); err != nil {
		return false, err
	}
	numbers, err := listNumbers(s.fs, s.dir, 63)
	if err != nil || len(numbers) > 0 && spoolNumber(slices.Min(numbers)) < before {
		return false, err
	}
	return true, durable.SyncDir(s.fs, s.dir)
}
