package flusher

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// tableFiles is a table with its manifest and the bounds of its history, as of one view.
type tableFiles struct {
	*manifest.Manifest
	catalog   *catalog.Catalog
	table     *catalog.Table
	history   map[log.PartitionID]manifest.HistoryStart
	logStarts []log.Offset
}

func readTableFiles(v *materializer.View, t *catalog.Table) (files *tableFiles, err error) {
	files = &tableFiles{catalog: v.Catalog(), table: t}
	if files.Manifest, err = manifest.Read(v, t); err != nil {
		return nil, err
	}
	for p := range log.PartitionID(t.Partitions) {
		start, err := v.Start(log.Partition{Table: t.ID, ID: p})
		if err != nil {
			return nil, err
		}
		files.logStarts = append(files.logStarts, start.Offset)
	}
	files.history, err = manifest.HistoryStarts(v, t.ID)
	return files, err
}

// viewTable calls read with a new view and the table in it.
func viewTable[T any](f *Flusher, id log.TableID, read func(*materializer.View, *catalog.Table) (T, error)) (result T, err error) {
	v, err := f.options.State.View()
	if err != nil {
		return result, fmt.Errorf("open view: %w", err)
	}
	defer closeView(v, &err)
	t := v.Catalog().TableByID(id)
	if t == nil {
		return result, errDropped
	}
	return read(v, t)
}

// fileCompaction is the work of a job on the existing files of one table.
type fileCompaction struct {
	*runner
	table log.TableID
	full  bool
	pace  pace

	read, total int64     // rows of the steps so far, and of all steps
	paidUntil   time.Time // when the bandwidth covers the work so far
}

func (r *runner) newCompaction(table log.TableID, full bool) *fileCompaction {
	c := r.flusher.options.Clock
	return &fileCompaction{runner: r, table: table, full: full, pace: pace{job: r.job, clock: c, rest: true, from: c.Now()}}
}

// compact removes outdated history from the job's table, and rewrites its files.
func (r *runner) compact(ctx context.Context) error {
	c := r.newCompaction(r.job.table, r.job.full)
	var err error
	if c.full {
		err = c.flushLog(ctx)
	}
	if err == nil {
		err = c.trimHistory(ctx)
	}
	if err == nil {
		err = c.rewriteAll(ctx)
	}
	if err != nil {
		return causeOf(ctx, err)
	}
	return nil
}

// flushLog flushes all current changes of the table, and applies its retention.
func (c *fileCompaction) flushLog(ctx context.Context) error {
	f := c.flusher
	for flushes := 0; ; flushes++ {
		p, err := f.plan(ctx, c.table, nil)
		if err != nil {
			return err
		}
		if p.total == 0 || flushes == 2 { // the first flush may have been running already
			r := newRetention(f)
			return r.write(ctx, p.table, r.moveStarts)
		}
		id, err := f.Flush(ctx, p.table)
		if err != nil {
			return err
		}
		if s, err := f.Wait(ctx, id); err != nil {
			return err
		} else if s.State != Completed {
			return fmt.Errorf("job %s: %s", id, s.Error)
		}
	}
}

// rewriteAll runs steps over the runs that exist now. Flushes of the table run between the steps.
func (c *fileCompaction) rewriteAll(ctx context.Context) error {
	last := int64(math.MaxInt64)
	for more := true; more; {
		err := c.flusher.locks.with(ctx, c.table, func() error {
			files, err := viewTable(c.flusher, c.table, readTableFiles)
			if err != nil {
				return err
			}
			last = min(last, files.Flush)
			runs := slices.DeleteFunc(files.Runs(), func(r manifest.Run) bool { return r.Files[0].Flush > last })
			steps := c.flusher.compactionSteps(ctx, files, runs, c.full)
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
func (c *fileCompaction) throttle(ctx context.Context, bytes int64) error {
	now := clock.System{}.Now
	if idle := now().Add(-longestRest); c.paidUntil.Before(idle) {
		c.paidUntil = idle
	}
	c.paidUntil = c.paidUntil.Add(time.Duration(float64(bytes) / float64(c.flusher.options.Bandwidth) * float64(time.Second)))
	c.pace.pause(ctx)
	for ctx.Err() == nil && c.paidUntil.After(now()) && !c.flusher.locks.contended(c.table) {
		clock.Sleep(ctx, min(c.paidUntil.Sub(now()), longestRest))
		c.pace.from = c.pace.clock.Now()
	}
	return context.Cause(ctx)
}
