package flusher

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

const kindRepair = "repair"

// FileState is the result of a search for an intact copy of a data file.
type FileState int

// The states of a file.
const (
	FileIntact      FileState = iota // it is in its place, or has been copied there
	FileLost                         // there is no intact copy
	FileUnreachable                  // only a node that does not answer may have a copy
)

// Repair calls StartRepair and AwaitRepair.
func (f *Flusher) Repair(ctx context.Context, t *catalog.Table, acceptLoss bool) (id, lost string, err error) {
	if id, err = f.StartRepair(ctx, t, acceptLoss); err == nil {
		lost, err = f.AwaitRepair(ctx, id)
	}
	return id, lost, err
}

// StartRepair starts a job that replaces the missing and damaged data files of t. Without acceptLoss,
// the job fails if some of their changes exist nowhere else.
func (f *Flusher) StartRepair(ctx context.Context, t *catalog.Table, acceptLoss bool) (string, error) {
	return f.start(ctx, startJob{kind: kindRepair, full: acceptLoss, table: t})
}

// AwaitRepair waits for a repair that runs on any node, and describes what it has given up.
func (f *Flusher) AwaitRepair(ctx context.Context, id string) (lost string, _ error) {
	const poll = 20 * time.Millisecond
	for {
		switch s, err := f.Wait(ctx, id); {
		case err != nil, s.State == Completed:
			return s.Error, err
		case s.State.Ended():
			return "", problem.New(problem.Internal, "%s.%s was not repaired: %s", s.Namespace, s.Table, s.Error).
				WithHint("see job %s in system.jobs", id)
		case !clock.Sleep(ctx, poll):
			return "", ended(ctx)
		}
	}
}

// fileRepair is the work of a repair job; see DESIGN.md.
type fileRepair struct {
	*fileCompaction
	states map[string]FileState // by path
}

func (r *runner) repair(ctx context.Context) error {
	c := &fileRepair{fileCompaction: r.newCompaction(r.job.table, false), states: map[string]FileState{}}
	err := c.checkFiles(ctx)
	if err == nil {
		err = r.flusher.locks.with(ctx, c.table, func() error {
			_, err := viewTable(r.flusher, c.table, func(v *materializer.View, t *catalog.Table) (struct{}, error) {
				return struct{}{}, c.rebuildAll(ctx, v, t)
			})
			return err
		})
	}
	switch {
	case err == nil:
		return nil
	case problem.Is(err, problem.Trimmed):
		return problem.New(problem.VersionConflict, "retention has shortened the log during the repair").Because(err)
	}
	return causeOf(ctx, err)
}

func (c *fileRepair) checkFiles(ctx context.Context) error {
	files, err := viewTable(c.flusher, c.table, readTableFiles)
	if err != nil {
		return err
	}
	for i, f := range files.Files {
		if c.states[f.Path], err = c.flusher.options.RestoreFile(ctx, f); err != nil {
			return err
		}
		c.progress(ctx, 0, float64(i)/float64(len(files.Files)))
	}
	return nil
}

// rebuildAll first rebuilds the runs that need only the log, because retention continues while the
// others wait for a decision.
func (c *fileRepair) rebuildAll(ctx context.Context, v *materializer.View, t *catalog.Table) error {
	s, err := newSalvage(ctx, c.flusher, v, t, c.states)
	if err != nil || len(s.damaged) == 0 {
		return err
	}
	if err := s.findLoss(ctx); err != nil {
		return err
	}
	var others []manifest.Run
	for _, run := range s.damaged {
		if !s.isInLog(&run) {
			others = append(others, run)
		} else if err := c.rebuild(ctx, s, run); err != nil {
			return err
		}
	}
	if s.loss.Count() > 0 || len(s.starts) > 0 {
		if err := c.giveUp(ctx, s); err != nil {
			return err
		}
	}
	for _, run := range others {
		if err := c.rebuild(ctx, s, run); err != nil {
			return err
		}
	}
	return nil
}

// giveUp removes the changes that cannot be salvaged from the history, if the job may do so.
func (c *fileRepair) giveUp(ctx context.Context, s *salvage) error {
	purges, err := c.flusher.unfinishedPurges()
	switch {
	case err != nil:
		return err
	case slices.Contains(slices.Collect(maps.Values(c.states)), FileUnreachable):
		return errors.New("a node that does not answer may have the only copy of a data file: start or remove that node")
	case !c.job.full:
		return fmt.Errorf("there is no intact copy of %s: copy it from a backup into the data directory, or run REPAIR TABLE %s ACCEPT DATA LOSS to give up %s",
			s.describeFiles(), s.table.QualifiedName(), s.describeLoss())
	case slices.Contains(slices.Collect(maps.Values(purges)), c.table):
		return errors.New("a purge of the table needs its history: cancel it with KILL JOB, and repeat it after the repair")
	}
	c.status.Error = "lost " + s.describeLoss()
	c.flusher.options.Logger.Warn("a repair gives up data", "table", s.table.QualifiedName(), "lost", s.describeLoss())
	if err := c.commitPlanned(ctx, expireSnapshots); err != nil {
		return err
	}
	if s.table.Kind != catalog.Stream {
		starts := maps.Clone(s.history)
		maps.Copy(starts, s.starts)
		return c.removeHistory(ctx, s.tableFiles, starts, s.loss)
	}
	err = c.commitPlanned(ctx, func(v *materializer.View, t *catalog.Table) ([]*mutation.Batch, error) {
		return (&manifest.Commit{Table: t, Superseded: s.loss}).Batches(v, manifest.DefaultBatchBytes)
	})
	if err != nil {
		return err
	}
	return c.commitPlanned(ctx, func(v *materializer.View, t *catalog.Table) ([]*mutation.Batch, error) {
		return manifest.Remove(v, t, s.loss, manifest.DefaultBatchBytes)
	})
}

// rebuild replaces a damaged run.
func (c *fileRepair) rebuild(ctx context.Context, s *salvage, run manifest.Run) error {
	current, err := viewTable(c.flusher, c.table, readTableFiles)
	if err != nil {
		return err
	}
	step := &compactionStep{runs: []manifest.Run{run}, rows: run.Rows, kept: run.Kept}
	err = c.replace(ctx, current, step, func(w *fileSet) error {
		rows, err := s.copyRun(ctx, run, current.Removed, w)
		c.status.Rows += rows
		return err
	})
	if err != nil {
		return err
	}
	c.flusher.options.Logger.Warn("lost data files were rebuilt", "table", s.table.QualifiedName(), "flush", run.Files[0].Flush)
	return c.commitPlanned(ctx, expireSnapshots)
}

func (c *fileRepair) commitPlanned(ctx context.Context, plan func(*materializer.View, *catalog.Table) ([]*mutation.Batch, error)) error {
	batches, err := viewTable(c.flusher, c.table, plan)
	if err == nil {
		_, err = c.writeAll(ctx, batches)
	}
	return err
}

// expireSnapshots removes the Iceberg snapshots of a table, which may list the lost files.
func expireSnapshots(v *materializer.View, t *catalog.Table) ([]*mutation.Batch, error) {
	b, err := manifest.Unpin(v, t.ID)
	if b == nil {
		return nil, err
	}
	return []*mutation.Batch{b}, err
}
