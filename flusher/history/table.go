// Package history reads the past changes of a table from its data files and the log, and removes
// changes from that history in an order that is safe against crashes.
package history

import (
	"cmp"
	"context"
	"maps"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Table is a table with its manifest and the bounds of its history, as of one view.
type Table struct {
	*manifest.Manifest
	Catalog       *catalog.Catalog
	Definition    *catalog.Table
	HistoryStarts map[log.PartitionID]manifest.HistoryStart
	LogStarts     []log.Offset
}

// Read returns t as of v.
func Read(v *materializer.View, t *catalog.Table) (files *Table, err error) {
	files = &Table{Catalog: v.Catalog(), Definition: t}
	if files.Manifest, err = manifest.Read(v, t); err != nil {
		return nil, err
	}
	for p := range log.PartitionID(t.Partitions) {
		start, err := v.Start(log.Partition{Table: t.ID, ID: p})
		if err != nil {
			return nil, err
		}
		files.LogStarts = append(files.LogStarts, start.Offset)
	}
	files.HistoryStarts, err = manifest.HistoryStarts(v, t.ID)
	return files, err
}

// Age returns how long t keeps replaced and deleted rows.
func Age(t *catalog.Table) limit.Duration { return cmp.Or(t.Options.History, limit.Unlimited) }

// Committer applies the batches that a plan builds from a new view of a table.
type Committer func(context.Context, log.TableID, host.Plan) error

// Remove removes changes that have left the log. The caller holds the lock of the table.
func Remove(ctx context.Context, commit Committer, table log.TableID, offsets manifest.Offsets) error {
	// No change supersedes the rows of a stream. manifest.Remove gives the manifest its new number.
	err := commit(ctx, table, func(v *materializer.View, t *catalog.Table) ([]*mutation.Batch, error) {
		return (&manifest.Commit{Table: t, Superseded: offsets}).Batches(v, manifest.DefaultBatchBytes)
	})
	if err != nil {
		return err
	}
	return commit(ctx, table, func(v *materializer.View, t *catalog.Table) ([]*mutation.Batch, error) {
		return manifest.Remove(v, t, offsets, manifest.DefaultBatchBytes)
	})
}

// MoveStarts commits new starts together with the removal of offsets. If that needs several
// batches, the times go first, so that no query reads a partial past. The offsets go last, so that an
// interrupted removal is repeated.
func MoveStarts(
	ctx context.Context, commit Committer, files *Table, starts map[log.PartitionID]manifest.HistoryStart, offsets manifest.Offsets,
) error {
	times := maps.Clone(starts)
	for p, s := range times {
		times[p] = manifest.HistoryStart{Offset: files.HistoryStarts[p].Offset, Time: s.Time}
	}
	for expected, done := files.HistoryStarts, false; !done; expected = times {
		err := commit(ctx, files.Definition.ID, func(v *materializer.View, t *catalog.Table) ([]*mutation.Batch, error) {
			current, err := manifest.HistoryStarts(v, t.ID)
			if err != nil || !maps.Equal(current, expected) || Age(t) > Age(files.Definition) {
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
		if err != nil {
			return err
		}
	}
	return nil
}
