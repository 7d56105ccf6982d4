package flusher

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// cleanState removes the selected rows and the dropped columns from the current rows, and completes the
// selection.
func (p *purge) cleanState(ctx context.Context) error {
	t := p.lookUp(p.table)
	if t == nil || t.Kind == catalog.Stream {
		return nil
	}
	if err := p.deleteRows(ctx, t); err != nil {
		return err
	}
	_, err := viewTable(p.Flusher, t.ID, func(v *materializer.View, t *catalog.Table) (struct{}, error) {
		return struct{}{}, p.reencodeRows(ctx, v, t)
	})
	if err != nil {
		return err
	}
	return p.traceViews(ctx)
}

// deleteRows deletes the selected rows that still exist, and adds their newer changes to the selection.
func (p *purge) deleteRows(ctx context.Context, t *catalog.Table) error {
	// Each deletion expects a version, because an unrelated row may have taken the key. Rows that have
	// changed meanwhile are locked for the next round.
	ctx, locks := lock.NewRetries(ctx, func() {})
	defer locks.Release(ctx)
	for {
		w := &purgeWriter{purge: p, locks: locks}
		scan, err := viewTable(p.Flusher, p.table, func(v *materializer.View, t *catalog.Table) (*changeScan, error) {
			scan, err := p.newChangeScan(ctx, v, t)
			for part := log.PartitionID(0); err == nil && int(part) < t.Partitions; part++ {
				err = w.deleteCurrent(ctx, v, scan, part)
			}
			return scan, err
		})
		switch {
		case err != nil:
			return err
		case w.total > 0:
		case t.Kind == catalog.Events:
			return w.forgetStreams(ctx, scan)
		default:
			return nil
		}
	}
}

// purgeWriter writes mutations in batches of a limited size.
type purgeWriter struct {
	*purge
	locks        *lock.Retries
	pending      []mutation.Mutation
	bytes, total int
}

func (w *purgeWriter) add(ctx context.Context, m mutation.Mutation, size int) error {
	const maxRows, maxBytes = 1000, 1 << 20
	w.pending, w.bytes, w.total = append(w.pending, m), w.bytes+size, w.total+1
	if len(w.pending) < maxRows && w.bytes < maxBytes {
		return nil
	}
	return w.send(ctx)
}

func (w *purgeWriter) send(ctx context.Context) error {
	b := &mutation.Batch{Caller: identity.Root.Name, Mutations: w.pending}
	if w.pending, w.bytes = nil, 0; len(b.Mutations) == 0 {
		return nil
	}
	receipt, err := w.options.Writer.Write(ctx, b)
	var changed []lock.Claim
	for i, m := range b.Mutations {
		if err == nil && m.Op == mutation.Remove && !receipt.Applied[i].Done {
			changed = append(changed, lock.Claim{Address: m.Address(), Mode: lock.Update})
		}
	}
	if changed == nil {
		return err
	}
	return w.locks.Lock(ctx, w.options.State.Locks(), b.Caller, func() []lock.Claim { return changed })
}

// deleteCurrent extends the selection of a partition to v, and deletes the selected rows in v.
func (w *purgeWriter) deleteCurrent(ctx context.Context, v *materializer.View, scan *changeScan, p log.PartitionID) error {
	t, selected := scan.table, w.Changes[p]
	if selected.IsEmpty() || w.PastOnly {
		return nil
	}
	err := scan.each(ctx, p, w.Ends[p], func(c *row.Change) error {
		addSuccessor(selected, c)
		return nil
	})
	if w.Ends[p] = scan.ends[p]; err != nil {
		return err
	}
	for r, err := range v.Scan(t, p, storage.Range{}) {
		if err == nil && selected.Contains(uint64(r.Version)) {
			m := mutation.Mutation{
				Op: mutation.Remove, Partition: log.Partition{Table: t.ID, ID: p}, Schema: t.Schema().Version,
				Key: bytes.Clone(r.Key), Version: int64(r.Version), Miss: mutation.Skip,
			}
			err = w.add(ctx, m, len(r.Raw))
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return w.send(ctx)
}

// forgetStreams deletes the version counters of the event streams that the purge has left empty.
func (w *purgeWriter) forgetStreams(ctx context.Context, scan *changeScan) error {
	for p, selected := range w.Changes {
		if selected.IsEmpty() {
			continue
		}
		err := scan.each(ctx, p, log.Offset(selected.Minimum()), func(c *row.Change) error {
			if c.Op != row.Deleted || !selected.Contains(uint64(c.Offset)) {
				return nil
			}
			m := eventstream.Forget(log.Partition{Table: w.table, ID: p}, bytes.Clone(c.Key))
			m.Schema = scan.table.Schema().Version
			return w.add(ctx, m, len(c.Key))
		})
		if err != nil {
			return err
		}
	}
	return w.send(ctx)
}

// removeChanges takes the selected changes out of the log and the history.
func (p *purge) removeChanges(ctx context.Context) error {
	t := p.lookUp(p.table)
	if t == nil {
		return nil
	}
	if !p.KeepHistory {
		if err := p.cutAndNote(ctx, t); err != nil {
			return err
		}
	}
	if staging := p.options.Purges.Catalog().StagingOf(t); staging != nil {
		if err := p.cutAndNote(ctx, staging); err != nil {
			return err
		}
	}
	offsets := manifest.Offsets(p.Changes)
	p.Changes, p.Ends = nil, nil
	return p.removeOffsets(ctx, t, offsets)
}

// removeOffsets removes changes that have left the log from the history of t.
func (p *purge) removeOffsets(ctx context.Context, t *catalog.Table, offsets manifest.Offsets) error {
	if offsets.Count() == 0 {
		return nil
	}
	return p.locks.with(ctx, t.ID, func() error {
		// No change supersedes the rows of a stream. Remove gives the manifest its new number.
		err := p.writePlanned(ctx, t.ID, func(v *materializer.View, t *catalog.Table) ([]*mutation.Batch, error) {
			return (&manifest.Commit{Table: t, Superseded: offsets}).Batches(v, manifest.DefaultBatchBytes)
		})
		if err != nil {
			return err
		}
		return p.writePlanned(ctx, t.ID, func(v *materializer.View, t *catalog.Table) ([]*mutation.Batch, error) {
			return manifest.Remove(v, t, offsets, manifest.DefaultBatchBytes)
		})
	})
}

// writePlanned writes the batches that plan builds from a new view. It skips empty ones.
func (p *purge) writePlanned(ctx context.Context, id log.TableID, plan func(*materializer.View, *catalog.Table) ([]*mutation.Batch, error)) error {
	batches, err := viewTable(p.Flusher, id, plan)
	for _, b := range batches {
		if err == nil && b != nil && len(b.Mutations) > 0 {
			_, err = p.options.Writer.Write(ctx, b)
		}
	}
	return err
}

// cutAndNote calls cut, and notes that the segments before the present ends have to be erased. It
// expires the snapshots that precede the deletions.
func (p *purge) cutAndNote(ctx context.Context, t *catalog.Table) error {
	if _, err := p.options.Purges.Barrier(ctx); err != nil {
		return err
	}
	if p.Before == nil {
		p.Before = map[log.TableID]map[log.PartitionID]log.Offset{}
	}
	p.Before[t.ID] = p.endsOf(t)
	if err := p.cut(ctx, t); err != nil {
		return err
	}
	return p.unpin(ctx, t.ID)
}

func (p *purge) endsOf(t *catalog.Table) map[log.PartitionID]log.Offset {
	ends := map[log.PartitionID]log.Offset{}
	for _, part := range t.LogPartitions() {
		if end := p.options.Log.End(part); end > 0 {
			ends[part.ID] = end
		}
	}
	return ends
}

// cut flushes t and moves the start of its log to the present end. The topic in which Kafka
// transactions stage rows is cut only up to the first open transaction.
func (p *purge) cut(ctx context.Context, t *catalog.Table) error {
	r, ends := newRetention(p.Flusher), p.endsOf(t)
	if t.Topic != nil {
		return r.write(ctx, t, r.moveBatches)
	}
	if err := p.flushTo(ctx, t, ends); err != nil {
		return err
	}
	if err := p.awaitReaders(ctx, t); err != nil {
		return err
	}
	for id, end := range ends {
		if err := p.keepPositions(ctx, log.Partition{Table: t.ID, ID: id}, end); err != nil {
			return err
		}
	}
	return p.writePlanned(ctx, t.ID, func(v *materializer.View, t *catalog.Table) ([]*mutation.Batch, error) {
		logs, err := r.logs(v, t)
		starts := map[log.PartitionID]log.Start{}
		for _, l := range logs {
			if end := ends[l.id.ID]; err == nil && end > l.from {
				starts[l.id.ID], err = r.startAt(l.id, end)
			}
		}
		b, failed := manifest.MoveStarts(v, t, starts, clock.Micros(p.options.Clock))
		return []*mutation.Batch{b}, errors.Join(err, failed)
	})
}

func (p *purge) flushTo(ctx context.Context, t *catalog.Table, ends map[log.PartitionID]log.Offset) error {
	for {
		flushed, err := viewTable(p.Flusher, t.ID, manifest.Ends)
		if err != nil || !slices.ContainsFunc(t.LogPartitions(), func(part log.Partition) bool { return flushed[part.ID] < ends[part.ID] }) {
			return err
		}
		if err := p.runJob(ctx, t, kindFlush); err != nil {
			return err
		}
	}
}

// rewriteFiles replaces the data files that contain removed changes, or the values of a dropped or
// converted column.
func (p *purge) rewriteFiles(ctx context.Context) error {
	for id := range p.Before {
		// The first compaction may have begun before the removal. The second cannot have.
		for i := 0; i < 2 && p.lookUp(id) != nil; i++ {
			files, err := viewTable(p.Flusher, id, readTableFiles)
			if err == nil && files.holdErased() {
				err = p.runJob(ctx, files.table, kindCompact)
			}
			if err != nil {
				return err
			}
		}
		if err := p.unpin(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

func (t *tableFiles) holdErased() bool {
	outdated := outdatedSchemas(t.table)
	return slices.ContainsFunc(t.Runs(), func(r manifest.Run) bool { return r.Kept < r.Rows || outdated[r.Files[0].Schema] })
}

// unpin expires the Iceberg snapshots of a table, which keep its old files and need its history.
func (p *purge) unpin(ctx context.Context, id log.TableID) error {
	return p.writePlanned(ctx, catalog.SystemLakeSnapshots, func(v *materializer.View, _ *catalog.Table) ([]*mutation.Batch, error) {
		b, err := manifest.Unpin(v, id)
		return []*mutation.Batch{b}, err
	})
}
