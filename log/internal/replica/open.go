package replica

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/layout"
	"kalamlog.dev/kalam/log/internal/metrics"
	"kalamlog.dev/kalam/log/internal/segment"
	"kalamlog.dev/kalam/log/internal/spool"
	"kalamlog.dev/kalam/log/internal/types"
)

// Options configures a Replica. There are no defaults.
type Options struct {
	Group        types.GroupID
	FS           vfs.FS
	Dir          string // of the group
	RaftDir      string
	Fold         types.Fold
	Offline      bool // Raft will not run, so an interrupted installation cannot finish
	SegmentBytes int64
	Files        segment.FileLimits
	Spools       spool.Limits
	Failure      *Failure
	Metrics      *metrics.Metrics
	Clock        clock.Clock
	Wrote        func(bytes int64) // called with the size of each write to the segments
}

// Open opens the Fold, and the segments at the Fold's checkpoint. It compares both with the
// progress file.
func Open(o Options) (_ *Replica, err error) {
	r := &Replica{
		group: o.Group, fs: o.FS, dir: o.FS.PathJoin(o.Dir, layout.SegmentsDir), fold: o.Fold, failure: o.Failure,
		metrics: o.Metrics, clock: o.Clock, wrote: o.Wrote, ends: make(map[types.Partition]types.Offset),
	}
	if err := r.openSegmentsDir(&o); err != nil {
		return nil, err
	}
	if r.progress, err = openProgress(o.FS, o.FS.PathJoin(o.Dir, layout.ProgressFile)); err != nil {
		return nil, err
	}
	if o.Offline {
		if installing, err := r.Store.Installing(); err != nil || installing {
			return nil, errors.Join(cmp.Or(err, ErrIncomplete), r.progress.close())
		}
	}
	c, err := o.Fold.Open(r.beforeDurable)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open state: %w", err), r.progress.close())
	}
	if err := r.load(c, &o); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// load resumes at the Fold's checkpoint.
func (r *Replica) load(c types.Checkpoint, o *Options) (err error) {
	if err := r.compare(c); err != nil {
		return err
	}
	r.setCheckpoint(c)
	r.synced = c.Index
	r.applying.Store(uint64(c.Index))
	r.Store.SetApplied(c.Index)
	r.appender = segment.NewAppender(r.Store)
	r.Spooler = spool.New(o.FS, o.FS.PathJoin(o.Dir, layout.SpoolsDir), o.Spools, o.Fold.Packed, o.Failure.Fail, o.Metrics)
	r.Cleaner, err = segment.OpenCleaner(r.Store, r.Durable, o.Metrics)
	return errors.Join(err, r.LoadGaps(), r.Spooler.Open(), r.loadTrimmed())
}

// Close closes the Fold and all files. It takes no checkpoint.
func (r *Replica) Close() error {
	err := r.fold.Close()
	r.Store.Close()
	return errors.Join(err, r.progress.close())
}

// compare refuses a state that is older than the progress file says, unless a restart has
// interrupted the installation of a snapshot. Raft still has that snapshot then, and installs it
// before anything is applied.
func (r *Replica) compare(c types.Checkpoint) error {
	least := r.progress.state.checkpoint
	if c.Index >= least {
		return r.Store.EndInstall()
	}
	installing, err := r.Store.Installing()
	if err != nil {
		return err
	}
	if !installing {
		return fmt.Errorf("the state is at index %d although index %d was durable: the state directory "+
			"went back in time or was lost; %s", c.Index, least, fileio.LostFileAdvice)
	}
	r.required.Store(uint64(least))
	return nil
}

// ErrIncomplete reports that the installation of a snapshot was interrupted.
var ErrIncomplete = errors.New("the data are incomplete: the node stopped while it was installing a snapshot from its peers, and goes on with that when it is started")

// CheckComplete returns an error while the state lacks what a snapshot has yet to bring.
func (r *Replica) CheckComplete() error {
	if index := r.required.Load(); index > 0 {
		return fmt.Errorf("%w, and it had index %d before", ErrIncomplete, index)
	}
	return nil
}

// LoadGaps reads the gaps of the state.
func (r *Replica) LoadGaps() error {
	gaps, err := r.fold.Gaps()
	if err != nil {
		return fmt.Errorf("read the gaps of the log: %w", err)
	}
	r.gaps.Store(&gaps)
	return nil
}

// openSegmentsDir prepares the group's segment directory and creates its store.
func (r *Replica) openSegmentsDir(o *Options) error {
	dir := r.dir
	if err := segment.UndoExchange(o.FS, dir); err != nil {
		return fmt.Errorf("undo the interrupted exchange of %s: %w", dir, err)
	}
	_, errProgress := o.FS.Stat(o.FS.PathJoin(o.Dir, layout.ProgressFile))
	used := !oserror.IsNotExist(errProgress) // openProgress reports any other error

	// Only the first group always has segments. The directory of another group may be empty, and some
	// tools do not copy empty directories.
	if _, err := o.FS.Stat(dir); oserror.IsNotExist(err) && used && o.Group == types.FirstGroup {
		return cmp.Or(errProgress, fmt.Errorf("the directory %s is missing: %s", dir, fileio.LostFileAdvice))
	}
	if err := segment.MakeDir(o.FS, dir); err != nil {
		return err
	}
	r.Store = segment.New(o.FS, dir, o.SegmentBytes, o.Files, o.Fold)
	if used {
		return nil
	}
	return r.refuseBareSegments(o)
}

// RemoveReplaced removes the old segments that an interrupted exchange has left. It is called only
// after the state and the Raft log have opened, because an operator may need them to repair a node
// that refuses to start.
func (r *Replica) RemoveReplaced() error {
	r.changing.Lock()
	defer r.changing.Unlock()
	if _, err := r.fs.Stat(r.dir); err != nil {
		return err // an exchange has just failed, and the next start moves the old segments back
	}
	return fileio.RemoveAll(r.fs, r.dir+layout.OldSuffix)
}

// refuseBareSegments refuses segments that have lost both their progress file and their Raft log.
// The node would take itself for a new one, and would remove or overwrite them.
func (r *Replica) refuseBareSegments(o *Options) error {
	if raft, _ := os.ReadDir(o.RaftDir); len(raft) > 0 {
		return nil
	}
	partitions, err := r.Store.Partitions()
	if err != nil || len(partitions) == 0 {
		return err
	}
	return fmt.Errorf("%s has segments, but the file floor and the Raft log are missing: %s", o.Dir, fileio.LostFileAdvice)
}
