package flusher

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// historyOf returns how long t keeps replaced and deleted rows.
func historyOf(t *catalog.Table) limit.Duration { return cmp.Or(t.Options.History, limit.Unlimited) }

// mayTrim reports whether superseded changes that have left the log are still in the history.
func (t *tableFiles) mayTrim() bool {
	for i, start := range t.logStarts {
		p, before := log.PartitionID(i), manifest.Range{Last: start - 1}
		if start > t.history[p].Offset && t.Superseded.CountIn(p, before) > t.Removed.CountIn(p, before) {
			return true
		}
	}
	return false
}

// trimHistory removes the rows that were replaced or deleted longer ago than the table keeps them.
func (c *fileCompaction) trimHistory(ctx context.Context) error {
	files, err := viewTable(c.flusher, c.table, readTrimmable)
	if err != nil || historyOf(files.table) == limit.Unlimited || c.flusher.options.Held(files.table.Created) {
		return err
	}
	// A purge follows the history from the selected versions to the current rows.
	if purges, err := c.flusher.unfinishedPurges(); err != nil || slices.Contains(slices.Collect(maps.Values(purges)), c.table) {
		return err
	}
	return c.trimBefore(ctx, files, c.now()-time.Duration(historyOf(files.table)).Microseconds())
}

// trimBefore removes what the changes up to a time have superseded, as far as they have left the log.
func (c *fileCompaction) trimBefore(ctx context.Context, files *tableFiles, cutoff int64) (err error) {
	if !files.mayTrim() {
		return nil
	}
	if err := c.flusher.options.Ensure(ctx, files.Files); err != nil {
		return err
	}
	h, outdated := NewHistory(nil, nil, c.flusher.store(ctx)), newSuperseded()
	h.skip = func(log.PartitionID, log.Offset) bool { return true }
	starts := map[log.PartitionID]manifest.HistoryStart{}
	for p := range log.PartitionID(files.table.Partitions) {
		if starts[p], err = c.scanHistory(ctx, h, files, p, cutoff, outdated); err != nil {
			return err
		}
		outdated.endPartition()
	}
	return c.flusher.locks.with(ctx, c.table, func() error {
		return c.removeHistory(ctx, files, starts, outdated.bitmaps())
	})
}

// scanHistory returns the new start of a partition's history, and adds what precedes it to outdated.
func (c *fileCompaction) scanHistory(
	ctx context.Context, h *History, files *tableFiles, p log.PartitionID, cutoff int64, outdated *superseded,
) (manifest.HistoryStart, error) {
	start, read := files.history[p], 0
	runs := slices.DeleteFunc(files.Runs(), func(r manifest.Run) bool { return r.Offsets[p].Last < start.Offset })
	for r, err := range h.rows(files.table, runs, p) {
		if read++; err == nil && read%throttleRows == 0 {
			err = c.throttle(ctx, throttleRows*r.file.Bytes/r.file.Rows)
		}
		if err != nil {
			return start, err
		}
		if r.Offset < start.Offset {
			continue
		}
		at := c.flusher.options.Log.Corrected(r.Timestamp)
		if r.Offset >= files.logStarts[p] || at > cutoff {
			break
		}
		outdated.addChange(&r.Meta)
		if start.Offset = r.Offset + 1; r.HasPrevious {
			start.Time = max(at, c.flusher.options.Log.Corrected(start.Time)) // a purge may have set a later one
		}
	}
	return start, nil
}

// removeHistory commits new starts together with the removal of offsets. If that needs several
// batches, the times go first, so that no query reads a partial past. The offsets go last, so that an
// interrupted removal is repeated.
func (c *fileCompaction) removeHistory(
	ctx context.Context, files *tableFiles, starts map[log.PartitionID]manifest.HistoryStart, offsets manifest.Offsets,
) error {
	times := maps.Clone(starts)
	for p, s := range times {
		times[p] = manifest.HistoryStart{Offset: files.history[p].Offset, Time: s.Time}
	}
	for expected, done := files.history, false; !done; expected = times {
		batches, err := viewTable(c.flusher, c.table, func(v *materializer.View, t *catalog.Table) ([]*mutation.Batch, error) {
			current, err := manifest.HistoryStarts(v, t.ID)
			if err != nil || !maps.Equal(current, expected) || historyOf(t) > historyOf(files.table) {
				return nil, cmp.Or[error](err, problem.New(problem.VersionConflict, "the history of %s was changed meanwhile", t.QualifiedName()))
			}
			batches, err := manifest.Remove(v, t, offsets, manifest.DefaultBatchBytes)
			if err != nil {
				return nil, err
			}
			if done = len(batches) <= 1 || maps.Equal(current, times); !done {
				b, err := manifest.MoveHistoryStarts(v, t, times)
				return []*mutation.Batch{b}, err
			}
			b, err := manifest.MoveHistoryStarts(v, t, starts)
			if n := len(batches) - 1; err == nil && n >= 0 {
				b.Mutations, batches = append(b.Mutations, batches[n].Mutations...), batches[:n]
			}
			return append(batches, b), err
		})
		if err == nil {
			_, err = c.writeAll(ctx, batches)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
