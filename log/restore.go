package log

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/raftstore"
)

// restoreText is the content of RestoreFile.
const restoreText = "kalam restore 1\n"

// PrepareRestore makes dir ready for a restore. dir may be missing, empty or left over from an
// interrupted restore, whose files are removed. Any other directory is refused. Until FinishRestore
// only BeginRestore opens dir.
func PrepareRestore(dir string) error {
	if err := MakeDataDir(dir); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read data directory: %w", err)
	}
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool {
		return e.Name() == LostAndFound || e.Name() == RestoreFile+TempSuffix // the mark was being written
	})
	restoring, err := isRestoring(dir)
	if err != nil {
		return err
	}
	if len(entries) > 0 && !restoring {
		return fmt.Errorf("%s is not empty: a backup is restored into an empty directory", dir)
	}
	if err := fileio.ReplaceFile(vfs.Default, filepath.Join(dir, RestoreFile), []byte(restoreText)); err != nil {
		return fmt.Errorf("mark the restore: %w", err)
	}
	for _, e := range entries {
		if e.Name() == RestoreFile {
			continue
		}
		if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return fmt.Errorf("remove what a restore has left: %w", err)
		}
	}
	return nil
}

// FinishRestore makes dir the data directory of id.
func FinishRestore(dir string, id Identity) error {
	if err := writeIdentity(dir, id); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(dir, RestoreFile)); err != nil {
		return fmt.Errorf("take off the mark of the restore: %w", err)
	}
	if err := durable.SyncDir(vfs.Default, dir); err != nil {
		return fmt.Errorf("take off the mark of the restore: %w", err)
	}
	return nil
}

func isRestoring(dir string) (bool, error) {
	_, err := os.Stat(filepath.Join(dir, RestoreFile))
	if err != nil && !oserror.IsNotExist(err) {
		return false, fmt.Errorf("look for a restore: %w", err)
	}
	return err == nil, nil
}

// refuseRestoring refuses a directory whose restore was cut off.
func refuseRestoring(dir string) error {
	restoring, err := isRestoring(dir)
	if restoring {
		return fmt.Errorf("the restore of a backup into %s is running or was cut off: wait for it, or run it again", dir)
	}
	return err
}

// Restoring is a log that is being made from a backup, without Raft. Not safe for concurrent use.
type Restoring struct {
	log    *Log
	groups []restored // from the first group on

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
	o.setDefaults()
	o.Offline = true
	if err := o.validate(); err != nil {
		return nil, err
	}
	restoring, err := isRestoring(o.Dir)
	if err != nil || !restoring {
		return nil, errors.Join(fmt.Errorf("%s is not prepared for a restore", o.Dir), err)
	}
	l := &Log{options: o}
	if err := l.openStorage(); err != nil {
		return nil, fmt.Errorf("make log in %s: %w", o.Dir, errors.Join(err, l.shut()))
	}
	return &Restoring{log: l, groups: make([]restored, len(l.groups))}, nil
}

// Load installs the SnapshotStream of a group and makes it durable. The group goes on behind the
// gap that Load returns, and the first proposal must note the gap in the state. The caller calls
// Check for each partition that the state knows.
func (r *Restoring) Load(id GroupID, stream io.Reader) (Gap, error) {
	replica := r.log.groups[id-1].replica
	if err := replica.restoreSnapshot(stream, nil); err != nil {
		return Gap{}, err
	}
	parts, err := replica.store.listPartitions()
	if err != nil {
		return Gap{}, err
	}
	for _, part := range parts {
		if r.log.GroupOf(part) != id {
			return Gap{}, fmt.Errorf("partition %d of table %d does not belong to group %d", part.ID, part.Table, id)
		}
		if err := r.Check(part); err != nil {
			return Gap{}, err
		}
	}
	g := &r.groups[id-1]
	last := replica.checkpoint.Index
	if g.next, err = afterRestore(last); err != nil {
		return Gap{}, err
	}
	g.gap = Gap{After: last, To: g.next}
	return g.gap, nil
}

// Check makes sure that the log has all of a partition that the state says it has.
func (r *Restoring) Check(id Partition) error {
	p, err := r.log.partition(id)
	if err != nil {
		return err
	}
	if p.end.Load() > 0 || r.inPlace {
		return p.load()
	}
	if bases, err := p.listSegments(); err != nil || len(bases) > 0 {
		return errors.Join(&CorruptionError{Path: p.dir, Err: errors.New("the state knows nothing of these changes")}, err)
	}
	return nil
}

// Propose is ProposeTo the first group.
func (r *Restoring) Propose(ctx context.Context, batch []byte) (Receipt, error) {
	return r.ProposeTo(ctx, firstGroup, batch, ProposeOptions{})
}

// ProposeTo applies batch as an entry of its own. Nothing else is proposed beside it, so the
// options change nothing.
func (r *Restoring) ProposeTo(_ context.Context, id GroupID, batch []byte, _ ProposeOptions) (Receipt, error) {
	g, replica := &r.groups[id-1], r.log.groups[id-1].replica
	if g.next == 0 {
		return Receipt{}, errors.New("propose to a log that has nothing yet")
	}
	now := r.log.options.Clock.Now().UnixMicro()
	results, err := replica.apply([]committed{{index: g.next, data: appendEntry(nil, now, [][]byte{batch})}})
	if err != nil {
		return Receipt{}, err
	}
	result, err := splitResults(results[0], 1)
	if err != nil {
		return Receipt{}, err
	}
	receipt := Receipt{Position: r.log.groups[id-1].positionAt(g.next), Result: result[0]}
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
	p, err := r.log.partition(id)
	if err != nil {
		return err
	}
	g, start := r.log.groupOf(id), *p.start.Load()
	if err := errors.Join(g.sealActive(p, start.Offset), g.replica.sync()); err != nil {
		return err
	}
	return g.erasePrefix(prefix{part: p, start: start}, start.Offset)
}

// Finish makes everything durable and the Raft logs that go with it, whose terms follow term, and
// closes the log.
func (r *Restoring) Finish(term uint64) error {
	l := r.log
	ends := make([]uint64, len(r.groups))
	for i := range r.groups {
		if err := r.finish(l.groups[i], r.groups[i].gap); err != nil {
			return errors.Join(fmt.Errorf("finish group %d: %w", l.groups[i].id, err), r.Close())
		}
		ends[i] = uint64(l.groups[i].replica.checkpoint.Index)
	}
	o := &l.options
	err := raftstore.Seed(filepath.Join(o.Dir, raftDir), o.Identity.raftReplica(), ends, term+1, o.Logger)
	return errors.Join(err, r.Close())
}

func (r *Restoring) finish(g *group, gap Gap) error {
	if g.replica.checkpoint.Index < gap.To || gap.To == 0 {
		return errors.New("nothing was proposed behind the backup")
	}
	if err := errors.Join(g.replica.loadGaps(), g.replica.sync(), g.store.saveIndexes()); err != nil {
		return err
	}
	if gaps := *g.replica.gaps.Load(); len(gaps) == 0 || gaps[len(gaps)-1] != gap {
		return errors.New("the gap that the restore makes is not in the state")
	}
	return nil
}

// Close closes what is open. It is idempotent.
func (r *Restoring) Close() error { return r.log.Close() }
