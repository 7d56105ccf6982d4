package purge

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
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
	_, err := host.ReadTable(p.node, t.ID, func(v *materializer.View, t *catalog.Table) (struct{}, error) {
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
		scan, err := host.ReadTable(p.node, p.table, func(v *materializer.View, t *catalog.Table) (*changeScan, error) {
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
	w.pending, w.bytes = nil, 0
	if len(b.Mutations) == 0 {
		return nil
	}
	receipt, err := w.node.Writer.Write(ctx, b)
	var changed []lock.Claim
	for i, m := range b.Mutations {
		if err == nil && m.Op == mutation.Remove && !receipt.Applied[i].Done {
			changed = append(changed, lock.Claim{Address: m.Address(), Mode: lock.Update})
		}
	}
	if changed == nil {
		return err
	}
	return w.locks.Lock(ctx, w.node.State.Locks(), b.Caller, func() []lock.Claim { return changed })
}

// deleteCurrent extends the selection of a partition to v, and deletes the selected rows in v.
func (w *purgeWriter) deleteCurrent(ctx context.Context, v *materializer.View, scan *changeScan, p log.PartitionID) error {
	t, selected := scan.Definition, w.Changes[p]
	if selected.IsEmpty() || w.PastOnly {
		return nil
	}
	err := scan.each(ctx, p, w.Ends[p], func(c *row.Change) error {
		addSuccessor(selected, c)
		return nil
	})
	w.Ends[p] = scan.ends[p]
	if err != nil {
		return err
	}
	for r, err := range v.Versions(t, p) {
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
			m.Schema = scan.Definition.Schema().Version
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
	if staging := p.options.Cluster.Catalog().Topics().StagingOf(t); staging != nil {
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
	return p.options.Locks.With(ctx, t.ID, func() error { return history.Remove(ctx, p.writePlanned, t.ID, offsets) })
}

// writePlanned writes the batches that plan builds from a new view. It skips empty ones.
func (pg *Purger) writePlanned(ctx context.Context, id log.TableID, plan host.Plan) error {
	batches, err := host.ReadTable(pg.node, id, plan)
	for _, b := range batches {
		if err == nil && b != nil && len(b.Mutations) > 0 {
			_, err = pg.node.Writer.Write(ctx, b)
		}
	}
	return err
}

// cutAndNote calls cut, and notes that the segments before the present ends have to be erased. It
// expires the snapshots that precede the deletions.
func (p *purge) cutAndNote(ctx context.Context, t *catalog.Table) error {
	if _, err := p.options.Cluster.Barrier(ctx); err != nil {
		return err
	}
	if p.Before == nil {
		p.Before = map[log.TableID]map[log.PartitionID]log.Offset{}
	}
	ends, err := p.endsOf(t)
	if err != nil {
		return err
	}
	p.Before[t.ID] = ends
	if err := p.cut(ctx, t); err != nil {
		return err
	}
	return cmp.Or(p.cutCopies(ctx, catalog.SystemNotifications), p.cutCopies(ctx, catalog.SystemCallResults), p.unpin(ctx, t.ID))
}

// cutCopies is cutAndNote for a system table into whose log routines may have copied rows.
func (p *purge) cutCopies(ctx context.Context, id log.TableID) error {
	ends, err := p.cutUnflushed(ctx, id)
	if len(ends) > 0 {
		p.Before[id] = ends
	}
	return err
}

// cutUnflushed is cut for a system table that has a partition in each Raft group. It returns the new starts.
func (p *purge) cutUnflushed(ctx context.Context, id log.TableID) (_ map[log.PartitionID]log.Offset, err error) {
	c, ends := p.options.Cluster.Catalog(), map[log.PartitionID]log.Offset{}
	for _, part := range c.TableByID(id).LogPartitions() {
		var end log.Offset
		if g := c.GroupOf(part); c.Placed().Has(g) {
			end, err = callCut.Call(ctx, p.placement(), g, id)
		} else {
			end, err = p.cutPartition(ctx, g, id)
		}
		if err != nil {
			return nil, err
		}
		if end > 0 {
			ends[part.ID] = end
		}
	}
	return ends, nil
}

// cutPartition empties the log of a system table in one group, and returns its end.
func (pg *Purger) cutPartition(ctx context.Context, g log.GroupID, id log.TableID) (end log.Offset, err error) {
	part := log.Partition{Table: id, ID: log.PartitionID(g - 1)}
	if end, err = pg.endOf(part); err != nil || end == 0 {
		return 0, err
	}
	return end, pg.writePlanned(ctx, id, pg.options.Retention.PlanCut(map[log.PartitionID]log.Offset{part.ID: end}))
}

// endOf returns the end of a partition in the log, which reports 0 for a group that is not served.
func (pg *Purger) endOf(part log.Partition) (log.Offset, error) {
	if end := pg.node.Log.End(part); end > 0 || pg.options.Cluster.Catalog().Placed() == 0 {
		return end, nil
	}
	return host.Read(pg.node, func(v *materializer.View) (log.Offset, error) { return v.End(part) })
}

// endsOf returns the ends of the partitions of a user's table that have had changes.
func (p *purge) endsOf(t *catalog.Table) (map[log.PartitionID]log.Offset, error) {
	ends := map[log.PartitionID]log.Offset{}
	for _, part := range t.LogPartitions() {
		end, err := p.endOf(part)
		if err != nil {
			return nil, err
		}
		if end > t.FirstOffset {
			ends[part.ID] = end
		}
	}
	return ends, nil
}

// cut flushes t and moves the start of its log to the present end. The topic in which Kafka
// transactions stage rows is cut only up to the first open transaction.
func (p *purge) cut(ctx context.Context, t *catalog.Table) error {
	if !catalog.KeepsLog(t.ID) {
		_, err := p.cutUnflushed(ctx, t.ID)
		return err
	}
	ends, err := p.endsOf(t)
	if err != nil {
		return err
	}
	if t.Topic != nil {
		return p.options.Retention.TrimBatches(ctx, t)
	}
	if err := p.flushTo(ctx, t, ends); err != nil {
		return err
	}
	if err := p.awaitReaders(ctx, t); err != nil {
		return err
	}
	for id, end := range ends {
		if err := p.options.Retention.KeepPositions(ctx, log.Partition{Table: t.ID, ID: id}, end); err != nil {
			return err
		}
	}
	return p.writePlanned(ctx, t.ID, p.options.Retention.PlanCut(ends))
}

func (p *purge) flushTo(ctx context.Context, t *catalog.Table, ends map[log.PartitionID]log.Offset) error {
	for {
		flushed, err := host.ReadTable(p.node, t.ID, manifest.Ends)
		if err != nil || !slices.ContainsFunc(t.LogPartitions(), func(part log.Partition) bool { return flushed[part.ID] < ends[part.ID] }) {
			return err
		}
		if err := p.runJob(ctx, t, job.Flush); err != nil {
			return err
		}
	}
}

// rewriteFiles replaces the data files that contain removed changes, or the values of a dropped or
// converted column.
func (p *purge) rewriteFiles(ctx context.Context) error {
	if len(p.Pending) == 0 {
		p.Pending = slices.DeleteFunc(p.affected(), func(id log.TableID) bool { return !catalog.KeepsLog(id) })
	}
	if err := p.eachPending(ctx, p.rewriteTable); err != nil {
		return err
	}
	return p.clearIfDropped(ctx) // before the position of the erasure is taken
}

func (p *purge) rewriteTable(ctx context.Context, id log.TableID) error {
	// The first compaction may have begun before the removal. The second cannot have.
	for i := 0; i < 2 && p.lookUp(id) != nil; i++ {
		files, err := host.ReadTable(p.node, id, history.Read)
		if err == nil && holdErased(files) {
			err = p.runJob(ctx, files.Definition, job.Compact)
		}
		if err != nil {
			return err
		}
	}
	return p.unpin(ctx, id)
}

func holdErased(t *history.Table) bool {
	outdated := outdatedSchemas(t.Definition)
	return slices.ContainsFunc(t.Runs(), func(r manifest.Run) bool { return r.Kept < r.Rows || outdated[r.Files[0].Schema] })
}

// unpin expires the Iceberg snapshots of a table, which keep its old files and need its history.
func (p *purge) unpin(ctx context.Context, id log.TableID) error {
	return p.writePlanned(ctx, catalog.SystemLakeSnapshots, func(v *materializer.View, _ *catalog.Table) ([]*mutation.Batch, error) {
		b, err := manifest.Unpin(v, id)
		return []*mutation.Batch{b}, err
	})
}

// outdatedSchemas returns the schema versions of t that have a column which was dropped or converted.
func outdatedSchemas(t *catalog.Table) map[uint32]bool {
	versions := map[uint32]bool{}
	for _, s := range t.Versions {
		if slices.ContainsFunc(s.Columns, func(c row.Column) bool { return t.Schema().ColumnByID(c.ID) < 0 }) {
			versions[s.Version] = true
		}
	}
	return versions
}

// reencodeRows removes the values of dropped columns from the current rows. It must precede the cut of
// the log, because a change copies the stored row to the log.
func (p *purge) reencodeRows(ctx context.Context, v *materializer.View, t *catalog.Table) error {
	outdated := outdatedSchemas(t)
	if len(outdated) == 0 || v.FeatureVersion() < feature.Safeguards {
		return nil
	}
	w := &purgeWriter{purge: p}
	for part := range log.PartitionID(t.Partitions) {
		for r, err := range v.Versions(t, part) {
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			if r.Raw == nil { // evicted
				continue
			}
			version, err := row.SchemaVersion(r.Raw)
			if err == nil && outdated[version] {
				err = w.add(ctx, mutation.Mutation{
					Op: mutation.Reencode, Partition: log.Partition{Table: t.ID, ID: part}, Schema: t.Schema().Version,
					Key: bytes.Clone(r.Key), Version: mutation.AnyVersion,
				}, len(r.Raw))
			}
			if err != nil {
				return err
			}
		}
	}
	return w.send(ctx)
}
