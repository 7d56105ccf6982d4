package log

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/entry"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/layout"
	"kalamlog.dev/kalam/log/raftstore"
)

// Restoring is a log that is being made from a backup, without Raft. Not safe for concurrent use.
type Restoring struct {
	log    *Log
	groups [MaxGroups]restored // from the first group on

	// inPlace is set for a Survivor. Its segments may be ahead of its state, as after any crash.
	inPlace bool
}

// restored is where a group has got to.
type restored struct {
	gap  Gap
	next Index
}

// BeginRestore opens the log of a directory that PrepareRestore has made ready. Options.Identity is
// that of a new cluster of one.
func BeginRestore(o Options) (*Restoring, error) {
	o.Offline = true
	if err := o.prepare(); err != nil {
		return nil, err
	}
	restoring, err := datadir.IsRestoring(o.FS, o.Dir)
	if err != nil || !restoring {
		return nil, errors.Join(fmt.Errorf("%s is not prepared for a restore", o.Dir), err)
	}
	l := newLog(o)
	if err := l.openStorage(); err != nil {
		return nil, fmt.Errorf("make log in %s: %w", o.Dir, errors.Join(err, l.shut()))
	}
	return &Restoring{log: l}, nil
}

// Load installs the SnapshotStream of a group and makes it durable. The group goes on behind a
// gap (see Gaps), and the first proposal must note the gap in the state. The caller calls
// Check for each partition that the state knows.
func (r *Restoring) Load(id GroupID, stream io.Reader) error {
	replica := r.log.groups()[id-1].replica
	if err := replica.Restore(stream, nil); err != nil {
		return err
	}
	parts, err := replica.Store.Partitions()
	if err != nil {
		return err
	}
	for _, part := range parts {
		if r.log.groups().of(part).id != id {
			return fmt.Errorf("partition %d of table %d does not belong to group %d", part.ID, part.Table, id)
		}
		if err := r.Check(part); err != nil {
			return err
		}
	}
	return r.skipAhead(id)
}

// Replay applies entries of the original log that follow those of a loaded group. It moves the gap
// behind them.
func (r *Restoring) Replay(id GroupID, entries []Entry) error {
	g := r.log.groups()[id-1]
	if _, err := g.replica.Apply(entries); err != nil {
		return err
	}
	if g.replica.Backlog.Bytes.Load() >= r.log.options.CheckpointBytes { // retention must free the disk
		if err := g.replica.Sync(); err != nil {
			return err
		}
		if err := g.replica.Cleaner.RemovePrefixes(g.replica.Durable(), fileio.NewRemovalBudget(r.log.options.Clock, time.Minute)); err != nil {
			return err
		}
	}
	return r.skipAhead(id)
}

// Groups returns the number of groups, which Replay can increase.
func (r *Restoring) Groups() int { return r.log.Groups() }

// Gaps returns the gap of each group. Those that were added by Replay and have no entries get theirs now.
func (r *Restoring) Gaps() ([]Gap, error) {
	gaps := make([]Gap, r.Groups())
	for i := range gaps {
		if r.groups[i].next == 0 {
			if err := r.skipAhead(GroupID(i + 1)); err != nil {
				return nil, err
			}
		}
		gaps[i] = r.groups[i].gap
	}
	return gaps, nil
}

// skipAhead places the gap of a group after its last entry.
func (r *Restoring) skipAhead(id GroupID) (err error) {
	g := &r.groups[id-1]
	last := r.log.groups()[id-1].replica.Checkpoint().Index
	if g.next, err = afterRestore(last); err != nil {
		return err
	}
	g.gap = Gap{After: last, To: g.next}
	return nil
}

// Check makes sure that the log has all of a partition that the state says it has.
func (r *Restoring) Check(id Partition) error {
	p, err := r.log.groups().partition(id)
	if err != nil {
		return err
	}
	if p.End() > 0 || r.inPlace {
		return p.Load()
	}
	return p.CheckEmpty()
}

// Propose is ProposeTo the first group.
func (r *Restoring) Propose(ctx context.Context, batch []byte) (Receipt, error) {
	return r.ProposeTo(ctx, firstGroup, batch, ProposeOptions{})
}

// ProposeTo applies batch as an entry of its own. Nothing else is proposed beside it, so the
// options change nothing.
func (r *Restoring) ProposeTo(_ context.Context, id GroupID, batch []byte, _ ProposeOptions) (Receipt, error) {
	g, replica := &r.groups[id-1], r.log.groups()[id-1].replica
	if g.next == 0 {
		return Receipt{}, errors.New("propose to a log that has nothing yet")
	}
	now := r.log.options.Clock.Now().UnixMicro()
	results, err := replica.Apply([]entry.Committed{{Index: g.next, Data: entry.Append(nil, now, [][]byte{batch})}})
	if err != nil {
		return Receipt{}, err
	}
	result, err := entry.SplitResults(results[0], 1)
	if err != nil {
		return Receipt{}, err
	}
	receipt := Receipt{Position: r.log.groups()[id-1].positionAt(g.next), Result: result[0]}
	g.next++
	return receipt, nil
}

// ProposeAll does what ProposeTo does with each of the batches.
func (r *Restoring) ProposeAll(ctx context.Context, id GroupID, batches [][]byte, o ProposeOptions) []Answer {
	answers := make([]Answer, len(batches))
	for i, batch := range batches {
		answers[i].Receipt, answers[i].Err = r.ProposeTo(ctx, id, batch, o)
	}
	return answers
}

// EraseSegments deletes the segments of a partition whose start has been moved to its end.
func (r *Restoring) EraseSegments(id Partition) error {
	p, err := r.log.groups().partition(id)
	if err != nil {
		return err
	}
	g, start := r.log.groups().of(id), p.Start()
	if err := errors.Join(p.SealBefore(start.Offset), g.replica.Sync()); err != nil {
		return err
	}
	return g.replica.Cleaner.ErasePrefix(p, start, start.Offset, fileio.NewRemovalBudget(r.log.options.Clock, fileio.RemovalTime))
}

// Finish makes everything durable and the Raft logs that go with it, whose terms follow term, and
// closes the log.
func (r *Restoring) Finish(term uint64) error {
	l := r.log
	ends := make([]uint64, l.Groups())
	for i := range ends {
		if err := r.finish(l.groups()[i], r.groups[i].gap); err != nil {
			return errors.Join(fmt.Errorf("finish group %d: %w", l.groups()[i].id, err), r.Close())
		}
		ends[i] = uint64(l.groups()[i].replica.Checkpoint().Index)
	}
	o := &l.options
	err := raftstore.Seed(filepath.Join(o.Dir, layout.RaftDir), o.Identity.RaftReplica(), ends, term+1, o.Logger)
	return errors.Join(err, r.Close())
}

func (r *Restoring) finish(g *group, gap Gap) error {
	if g.replica.Checkpoint().Index < gap.To || gap.To == 0 {
		return errors.New("nothing was proposed behind the backup")
	}
	if err := errors.Join(g.replica.LoadGaps(), g.replica.Sync(), g.store.SaveIndexes()); err != nil {
		return err
	}
	if gaps := g.replica.Gaps(); len(gaps) == 0 || gaps[len(gaps)-1] != gap {
		return errors.New("the gap that the restore makes is not in the state")
	}
	return nil
}

// Close closes what is open. It is idempotent.
func (r *Restoring) Close() error { return r.log.Close() }

// restoreGap is how far a restored log jumps ahead, so that no index is given out that the log
// before may have given out too: at 10,000 entries a second it would have taken three years to get
// there.
const restoreGap Index = 1 << 40

// afterRestore returns where a log goes on that was restored at last.
func afterRestore(last Index) (Index, error) {
	if last > math.MaxInt64-restoreGap {
		return 0, fmt.Errorf("the log was restored too often: no index is left after %d", last)
	}
	return last + restoreGap, nil
}

// Lost returns a *problem.Error Trimmed if p lies in a gap, else nil. A client with such a position
// has seen changes that the restored backup does not have.
func (l *Log) Lost(p Position) error {
	for part := range p.All() {
		if part.Group > GroupID(len(l.groups())) {
			break
		}
		g := l.groups()[part.Group-1]
		for _, gap := range g.replica.Gaps() {
			if gap.After < part.Index && part.Index < gap.To {
				return problem.New(problem.Trimmed, "the position %s is from before this log was restored from a backup, which ends at %s", p,
					g.positionAt(gap.After)).WithHint("what came after the backup is lost: read again from the present state")
			}
		}
	}
	return nil
}

// RestoredSince reports whether the log of table t was restored or recovered at or after p.
func (l *Log) RestoredSince(t TableID, p Position) bool {
	group := l.GroupOf(Partition{Table: t})
	gaps := l.groups().of(Partition{Table: t}).replica.Gaps()
	return slices.ContainsFunc(gaps, func(gap Gap) bool { return p.Part(group).Index <= gap.After })
}
