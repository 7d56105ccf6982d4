// Package compact removes outdated history from a table, and rewrites its runs of data files into fewer
// and smaller ones. It also decides when that is worthwhile.
package compact

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/flusher/commit"
	"kalamlog.dev/kalam/flusher/fileset"
	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/flusher/retention"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/system/clock"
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
	run  *job.Run
	pace job.Pace

	read, total int64     // rows of the steps so far, and of all steps
	paidUntil   time.Time // when the bandwidth covers the work so far
}

// Run removes outdated history from the job's table, and rewrites its files.
func (c *Compactor) Run(ctx context.Context, r *job.Run) error {
	work := &compaction{Compactor: c, run: r, pace: r.Pace()}
	err := work.trimHistory(ctx)
	if err == nil {
		err = work.rewriteAll(ctx)
	}
	return job.CauseOf(ctx, err)
}

// TrimAll removes what the changes before files.LogStarts have superseded, regardless of its age.
func (c *Compactor) TrimAll(ctx context.Context, r *job.Run, files *history.Table) error {
	return (&compaction{Compactor: c, run: r, pace: r.Pace()}).trimBefore(ctx, files, math.MaxInt64)
}

// rewriteAll runs steps over the runs that exist now. Flushes of the table run between the steps.
func (c *compaction) rewriteAll(ctx context.Context) error {
	last := int64(math.MaxInt64)
	for more := true; more; {
		err := c.options.Locks.With(ctx, c.run.Table, func() error {
			files, err := host.ReadTable(c.node, c.run.Table, history.Read)
			if err != nil {
				return err
			}
			last = min(last, files.Flush)
			runs := slices.DeleteFunc(files.Runs(), func(r manifest.Run) bool { return r.Files[0].Flush > last })
			steps := c.compactionSteps(ctx, files, runs, c.run.Full)
			if more = len(steps) > 0; !more {
				return nil
			}
			c.total = c.read
			for _, s := range steps {
				c.total += s.rows
			}
			return c.rewrite(ctx, files, &steps[0])
		})
		if err == nil {
			err = c.throttle(ctx, 0)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// throttle accounts for bytes, and waits until the bandwidth allows them. While a flush waits for
// the table, the wait is postponed. It fails if ctx has ended.
func (c *compaction) throttle(ctx context.Context, bytes int64) error {
	now := clock.System{}.Now
	if idle := now().Add(-job.LongestRest); c.paidUntil.Before(idle) {
		c.paidUntil = idle
	}
	c.paidUntil = c.paidUntil.Add(time.Duration(float64(bytes) / float64(c.options.Bandwidth) * float64(time.Second)))
	c.pace.Pause(ctx)
	for ctx.Err() == nil && c.paidUntil.After(now()) && !c.options.Locks.Contended(c.run.Table) {
		clock.Sleep(ctx, min(c.paidUntil.Sub(now()), job.LongestRest))
		c.pace = c.run.Pace()
	}
	return context.Cause(ctx)
}

// throttleRows is the number of rows that a compaction reads between two pauses.
const throttleRows = 1024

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
				err = c.throttle(ctx, int64(throttleRows*rowBytes))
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
