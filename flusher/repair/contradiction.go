package repair

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/flusher/fileset"
	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/verify"
)

// correctAll rewrites the runs that contradict the log, because a diverged replica has flushed them.
func (c *fileRepair) correctAll(ctx context.Context, v *materializer.View, t *catalog.Table) error {
	found, err := history.Contradictions(ctx, v, c.node.Log, c.node.Files(ctx), t)
	if err != nil || len(found) == 0 {
		return err
	}
	if err := c.confirmLog(ctx, v, t, found[0]); err != nil {
		return err
	}
	files, err := history.Read(v, t)
	if err != nil {
		return err
	}
	isWrong := func(f manifest.File) bool {
		return slices.ContainsFunc(found, func(c history.Contradiction) bool { return c.Path == f.Path })
	}
	for _, run := range files.Runs() {
		if !slices.ContainsFunc(run.Files, isWrong) {
			continue
		}
		if err := c.correct(ctx, v, run); err != nil {
			return err
		}
	}
	return nil
}

// confirmLog fails if the file may be right and the log wrong. The current rows decide, because a
// replica transfer has always replaced them. A stream has none.
func (c *fileRepair) confirmLog(ctx context.Context, v *materializer.View, t *catalog.Table, first history.Contradiction) error {
	if t.Kind == catalog.Stream && !c.run.Full {
		return fmt.Errorf("%s: run REPAIR TABLE %s ACCEPT DATA LOSS to replace its rows with those of the log", first, t.QualifiedName())
	}
	if t.Kind == catalog.Stream {
		c.run.Status.Error = "lost the rows that differed from the log"
		return nil
	}
	_, diffs, err := verify.Table(ctx, v.Physical(), history.New(v, c.node.Log, c.node.Files(ctx)).PreferLog(), t)
	if err == nil && len(diffs) > 0 {
		return fmt.Errorf("%s, and so do the current rows: node %d has diverged", first, c.node.ID)
	}
	return err
}

// correct replaces a run. The superseded offsets go first, so that an interrupted job is repeated.
func (c *fileRepair) correct(ctx context.Context, v *materializer.View, run manifest.Run) error {
	files, err := host.ReadTable(c.node, c.run.Table, history.Read)
	if err != nil {
		return err
	}
	err = c.options.Commits.Replace(ctx, c.run, files, []manifest.Run{run}, nil, func(w *fileset.Writer) error {
		superseded := fileset.NewSuperseded()
		for p := range log.PartitionID(files.Definition.Partitions) {
			if err := c.copyCorrected(ctx, files, run, p, w, superseded); err != nil {
				return err
			}
		}
		return c.correctSuperseded(ctx, v, files, superseded.Bitmaps())
	})
	if err != nil {
		return err
	}
	c.node.Logger.Warn("data files that differed from the log were rebuilt", "table", files.Definition.QualifiedName(), "flush", run.Files[0].Flush)
	return c.run.Commit(ctx, c.run.Table, expireSnapshots)
}

// copyCorrected adds a partition of a run to w, with the changes of the log where it has them.
func (c *fileRepair) copyCorrected(
	ctx context.Context, files *history.Table, run manifest.Run, p log.PartitionID, w *fileset.Writer, superseded *fileset.Superseded,
) error {
	t := files.Definition
	changes := &logCursor{log: c.node.Log, partition: log.Partition{Table: t.ID, ID: p}, readBytes: host.ChunkBytes}
	add := func(r *fileset.Row) error {
		if r.Offset < files.LogStarts[p] {
			return w.AddRow(r)
		}
		change, err := changes.at(ctx, r.Offset)
		if err != nil {
			return err
		}
		m := fileset.MetaOf(&change)
		superseded.AddChange(&m)
		return w.AddEncoded(m, fileset.ImageOf(&change))
	}
	for r, err := range fileset.NewReader(c.node.Files(ctx), nil).Rows(t, []manifest.Run{run}, p) {
		if err == nil && !files.Removed.Contains(p, r.Offset) {
			c.run.Status.Rows++
			err = add(&r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// correctSuperseded adds the offsets that the right changes supersede, and takes back those of the
// current rows of v, which only a wrong change can have superseded.
func (c *fileRepair) correctSuperseded(ctx context.Context, v *materializer.View, files *history.Table, superseded manifest.Offsets) error {
	if files.Definition.Kind == catalog.Stream {
		return nil
	}
	current := manifest.Offsets{}
	for p := range files.Superseded {
		current[p] = roaring64.New()
		for r, err := range v.Physical().Versions(files.Definition, p) {
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			if files.Superseded.Contains(p, r.Version) {
				current[p].Add(uint64(r.Version))
			}
		}
	}
	err := c.run.Commit(ctx, c.run.Table, func(v *materializer.View, t *catalog.Table) ([]*mutation.Batch, error) {
		return (&manifest.Commit{Table: t, Superseded: superseded}).Batches(v, manifest.DefaultBatchBytes)
	})
	if err != nil || current.Count() == 0 {
		return err
	}
	return c.run.Commit(ctx, c.run.Table, func(v *materializer.View, t *catalog.Table) ([]*mutation.Batch, error) {
		b, err := manifest.Revive(v, t, current)
		return []*mutation.Batch{b}, err
	})
}
