// Package compact removes outdated history from a table, and rewrites its runs of data files into fewer
// and smaller ones. It also decides when that is worthwhile.
package compact

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/flusher/commit"
	"kalamlog.dev/kalam/flusher/fileset"
	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/flusher/retention"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// Options configures a Compactor. flusher.Options describes the settings.
type Options struct {
	Jobs      *job.Actor
	Locks     *job.TableLocks
	Commits   *commit.Writer
	Compacted prometheus.Counter // bytes of the replaced files
	Lifetime  func(*catalog.Table) retention.Lifetime

	FileRows     int64
	CompactAfter int
	Bandwidth    limit.Bytes
}

// Compactor plans and runs compactions. It is safe for concurrent use.
type Compactor struct {
	node      *host.Node
	options   Options
	requested job.TableLocks // serializes StartForReader
}

// New returns a Compactor.
func New(n *host.Node, o Options) *Compactor { return &Compactor{node: n, options: o} }

// compaction is the work of a job on the existing files of one table.
type compaction struct {
	*Compactor
	run   *job.Run
	pacer *pacer

	last        int64 // the newest flush that the job covers
	read, total int64 // rows of the steps so far, and of all steps
}

// Run removes outdated history from the job's table, and rewrites its files.
func (c *Compactor) Run(ctx context.Context, r *job.Run) error {
	work := &compaction{Compactor: c, run: r, pacer: c.newPacer(r)}
	err := work.trimHistory(ctx)
	if err == nil {
		err = work.rewriteAll(ctx)
	}
	return job.CauseOf(ctx, err)
}

// TrimAll removes what the changes before files.LogStarts have superseded, regardless of its age.
func (c *Compactor) TrimAll(ctx context.Context, r *job.Run, files *history.Table) error {
	return (&compaction{Compactor: c, run: r, pacer: c.newPacer(r)}).trimBefore(ctx, files, math.MaxInt64)
}

// rewriteAll runs steps over the runs that exist now. Flushes of the table run between the steps,
// unless they would outrun the job. They then wait for it, and their backlog slows the table's writers.
func (c *compaction) rewriteAll(ctx context.Context) error {
	c.last = math.MaxInt64
	for more := true; more; {
		err := c.options.Locks.With(ctx, c.run.Table, func() (err error) {
			more, err = c.nextStep(ctx)
			for more && err == nil && c.pacer.isBehind() {
				more, err = c.nextStep(ctx)
			}
			return err
		})
		if err == nil {
			err = c.pacer.pause(ctx, 0, 0)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// nextStep runs a step, and reports whether there was one. The caller holds the lock of the table.
func (c *compaction) nextStep(ctx context.Context) (bool, error) {
	files, err := host.ReadTable(c.node, c.run.Table, history.Read)
	if err != nil {
		return false, err
	}
	c.last = min(c.last, files.Flush)
	runs := slices.DeleteFunc(files.Runs(), func(r manifest.Run) bool { return r.Files[0].Flush > c.last })
	steps := c.compactionSteps(ctx, files, runs, c.run.Full)
	if len(steps) == 0 {
		return false, nil
	}
	c.total = c.read
	for _, s := range steps {
		c.total += s.rows
	}
	return true, c.rewrite(ctx, files, &steps[0])
}

// rewrite replaces the runs of a step with one that has the newest schema and no removed rows. The
// caller holds the lock of the table.
func (c *compaction) rewrite(ctx context.Context, old *history.Table, s *compactionStep) error {
	err := c.options.Commits.Replace(ctx, c.run, old, s.runs, s.expired, func(w *fileset.Writer) error { return c.copyRows(ctx, old, s, w) })
	if err == nil {
		c.options.Compacted.Add(float64(s.bytes))
	}
	return err
}

// copyRows adds the rows of a step that are neither removed nor expired to w.
func (c *compaction) copyRows(ctx context.Context, old *history.Table, s *compactionStep, w *fileset.Writer) error {
	omitted := func(p log.PartitionID, at log.Offset) bool { return at < s.expired[p] || old.Removed.Contains(p, at) }
	reader := fileset.NewReader(c.node.Files(ctx), omitted)
	rowBytes := float64(s.bytes) / float64(s.rows) * (1 + float64(s.kept)/float64(s.rows)) // read and written
	before := c.read
	for _, run := range s.runs {
		if err := c.node.Ensure(ctx, run.Files); err != nil {
			return err
		}
	}
	for p := range log.PartitionID(old.Definition.Partitions) {
		for r, err := range reader.Rows(old.Definition, s.runs, p) {
			if err == nil && !omitted(p, r.Offset) {
				err = w.AddRow(&r)
				c.run.Status.Rows++
			}
			c.read++
			if err == nil && c.read%throttleRows == 0 {
				c.run.Progress(ctx, c.run.Status.Rows, float64(c.read)/float64(c.total))
				err = c.pacer.pause(ctx, throttleRows, int64(throttleRows*rowBytes))
			}
			if err != nil {
				return err
			}
		}
	}
	if read := c.read - before; read != s.rows {
		return fmt.Errorf("the data files have %d rows, but the manifest lists %d", read, s.rows)
	}
	return nil
}
