// Package repair replaces the lost data files of a table: with intact copies, or with the changes that
// the log and the state still have. It also corrects files that contradict the log. It gives up history
// only if the job accepts the loss.
package repair

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"kalamlog.dev/kalam/flusher/commit"
	"kalamlog.dev/kalam/flusher/fileset"
	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// FileState is the result of a search for an intact copy of a data file.
type FileState int

// The states of a file.
const (
	FileIntact      FileState = iota // it is in its place, or has been copied there
	FileLost                         // there is no intact copy
	FileUnreachable                  // only a node that does not answer may have a copy
)

// Options are the dependencies of a repair.
type Options struct {
	Locks       *job.TableLocks
	Commits     *commit.Writer
	RestoreFile func(context.Context, manifest.File) (FileState, error) // see flusher.Options
}

// fileRepair is the work of a repair job.
type fileRepair struct {
	node    *host.Node
	options Options
	run     *job.Run
	states  map[string]FileState // by path
}

// Run repairs the job's table.
func Run(ctx context.Context, n *host.Node, r *job.Run, o Options) error {
	c := &fileRepair{node: n, options: o, run: r, states: map[string]FileState{}}
	err := c.checkFiles(ctx)
	if err == nil {
		err = c.options.Locks.With(ctx, c.run.Table, func() error {
			if err := c.withView(ctx, c.rebuildAll); err != nil {
				return err
			}
			return c.withView(ctx, c.correctAll)
		})
	}
	if problem.Is(err, problem.Trimmed) {
		return problem.New(problem.VersionConflict, "retention has shortened the log during the repair").Because(err)
	}
	return job.CauseOf(ctx, err)
}

func (c *fileRepair) withView(ctx context.Context, step func(context.Context, *materializer.View, *catalog.Table) error) error {
	_, err := host.ReadTable(c.node, c.run.Table, func(v *materializer.View, t *catalog.Table) (struct{}, error) {
		return struct{}{}, step(ctx, v, t)
	})
	return err
}

func (c *fileRepair) checkFiles(ctx context.Context) error {
	files, err := host.ReadTable(c.node, c.run.Table, history.Read)
	if err != nil {
		return err
	}
	for i, f := range files.Files {
		if c.states[f.Path], err = c.options.RestoreFile(ctx, f); err != nil {
			return err
		}
		c.run.Progress(ctx, 0, float64(i)/float64(len(files.Files)))
	}
	return nil
}

// rebuildAll first rebuilds the runs that need only the log, because retention continues while the
// others wait for a decision.
func (c *fileRepair) rebuildAll(ctx context.Context, v *materializer.View, t *catalog.Table) error {
	s, err := newSalvage(ctx, c.node, v, t, c.states)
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
	purging, err := job.Purging(c.node, c.run.Table)
	switch {
	case err != nil:
		return err
	case slices.Contains(slices.Collect(maps.Values(c.states)), FileUnreachable):
		return errors.New("a node that does not answer may have the only copy of a data file: start or remove that node")
	case !c.run.Full:
		return fmt.Errorf("there is no intact copy of %s: copy it from a backup into the data directory, or run REPAIR TABLE %s ACCEPT DATA LOSS to give up %s",
			s.describeFiles(), s.Definition.QualifiedName(), s.describeLoss())
	case purging:
		return errors.New("a purge of the table needs its history: cancel it with KILL JOB, and repeat it after the repair")
	}
	c.run.Status.Error = "lost " + s.describeLoss()
	c.node.Logger.Warn("a repair gives up data", "table", s.Definition.QualifiedName(), "lost", s.describeLoss())
	if err := c.run.Commit(ctx, c.run.Table, expireSnapshots); err != nil {
		return err
	}
	if err := c.abandonEvents(ctx, s); err != nil {
		return err
	}
	if s.Definition.Kind != catalog.Stream {
		starts := maps.Clone(s.HistoryStarts)
		maps.Copy(starts, s.starts)
		return history.MoveStarts(ctx, c.run.Commit, s.Table, starts, s.loss)
	}
	return history.Remove(ctx, c.run.Commit, c.run.Table, s.loss)
}

// rebuild replaces a damaged run.
func (c *fileRepair) rebuild(ctx context.Context, s *salvage, run manifest.Run) error {
	current, err := host.ReadTable(c.node, c.run.Table, history.Read)
	if err != nil {
		return err
	}
	err = c.options.Commits.Replace(ctx, c.run, current, []manifest.Run{run}, nil, func(w *fileset.Writer) error {
		rows, err := s.copyRun(ctx, run, current.Removed, w)
		c.run.Status.Rows += rows
		return err
	})
	if err != nil {
		return err
	}
	c.node.Logger.Warn("lost data files were rebuilt", "table", s.Definition.QualifiedName(), "flush", run.Files[0].Flush)
	return c.run.Commit(ctx, c.run.Table, expireSnapshots)
}

// expireSnapshots removes the Iceberg snapshots of a table, which may list the lost files.
func expireSnapshots(v *materializer.View, t *catalog.Table) ([]*mutation.Batch, error) {
	b, err := manifest.Unpin(v, t.ID)
	if b == nil {
		return nil, err
	}
	return []*mutation.Batch{b}, err
}
