package compact

import (
	"context"
	"slices"
	"time"

	"kalamlog.dev/kalam/flusher/fileset"
	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// readTrimmable is like history.Read, but no log start lies after the end of a snapshot. The rows
// that are current in a snapshot therefore stay in the history.
func readTrimmable(v *materializer.View, t *catalog.Table) (*history.Table, error) {
	files, err := history.Read(v, t)
	if err != nil || !mayTrim(files) {
		return files, err
	}
	snapshots, err := manifest.Snapshots(v, t.ID)
	for _, s := range snapshots {
		for p, start := range files.LogStarts {
			files.LogStarts[p] = min(start, s.Ends[log.PartitionID(p)])
		}
	}
	return files, err
}

// mayTrim reports whether superseded changes that have left the log are still in the history.
func mayTrim(t *history.Table) bool {
	for i, start := range t.LogStarts {
		p, before := log.PartitionID(i), manifest.Range{Last: start - 1}
		if start > t.HistoryStarts[p].Offset && t.Superseded.CountIn(p, before) > t.Removed.CountIn(p, before) {
			return true
		}
	}
	return false
}

// trimHistory removes the rows that were replaced or deleted longer ago than the table keeps them.
func (c *compaction) trimHistory(ctx context.Context) error {
	files, err := host.ReadTable(c.node, c.run.Table, readTrimmable)
	if err != nil || history.Age(files.Definition) == limit.Unlimited || c.node.Held(files.Definition.Created) {
		return err
	}
	// A purge follows the history from the selected versions to the current rows.
	if purging, err := job.Purging(c.node, c.run.Table); err != nil || purging {
		return err
	}
	return c.trimBefore(ctx, files, c.node.Now()-time.Duration(history.Age(files.Definition)).Microseconds())
}

// trimBefore removes what the changes up to a time have superseded, as far as they have left the log.
func (c *compaction) trimBefore(ctx context.Context, files *history.Table, cutoff int64) (err error) {
	if !mayTrim(files) {
		return nil
	}
	if err := c.node.Ensure(ctx, files.Files); err != nil {
		return err
	}
	reader, outdated := fileset.NewReader(c.node.Files(ctx), fileset.SkipValues), fileset.NewSuperseded()
	starts := map[log.PartitionID]manifest.HistoryStart{}
	for p := range log.PartitionID(files.Definition.Partitions) {
		if starts[p], err = c.scanHistory(ctx, reader, files, p, cutoff, outdated); err != nil {
			return err
		}
	}
	return c.options.Locks.With(ctx, c.run.Table, func() error {
		return history.MoveStarts(ctx, c.run.Commit, files, starts, outdated.Bitmaps())
	})
}

// scanHistory returns the new start of a partition's history, and adds what precedes it to outdated.
func (c *compaction) scanHistory(
	ctx context.Context, reader *fileset.Reader, files *history.Table, p log.PartitionID, cutoff int64, outdated *fileset.Superseded,
) (manifest.HistoryStart, error) {
	start, read := files.HistoryStarts[p], 0
	runs := slices.DeleteFunc(files.Runs(), func(r manifest.Run) bool { return r.Offsets[p].Last < start.Offset })
	for r, err := range reader.Rows(files.Definition, runs, p) {
		read++
		if err == nil && read%throttleRows == 0 {
			err = c.pacer.pause(ctx, throttleRows, throttleRows*r.File.Bytes/r.File.Rows)
		}
		if err != nil {
			return start, err
		}
		if r.Offset < start.Offset {
			continue
		}
		at := c.node.Log.Corrected(r.Timestamp)
		if r.Offset >= files.LogStarts[p] || at > cutoff {
			break
		}
		outdated.AddChange(&r.Meta)
		start.Offset = r.Offset + 1
		if r.HasPrevious {
			start.Time = max(at, c.node.Log.Corrected(start.Time)) // a purge may have set a later one
		}
	}
	return start, nil
}
