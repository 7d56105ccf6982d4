package purge

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// checkPurgeable returns an error if rows of t, or their copies in derived tables, cannot be erased.
func (pg *Purger) checkPurgeable(ctx context.Context, t *catalog.Table) error {
	if t.Topic != nil {
		return problem.New(problem.Unsupported, "%s is a topic: its records cannot be purged", t.QualifiedName()).
			WithHint("topics store the producers' batches unchanged; copy the other records to a new topic, drop this one with all views that ever read it, " +
				"and run PURGE FROM any_table WHERE false to erase its files")
	}
	for _, d := range pg.options.Cluster.Catalog().DerivedFrom(t) {
		if err := pg.check(ctx, viewCheck{View: d.ID, Purged: t.ID}); err != nil {
			return err
		}
	}
	return nil
}

// checkLineage is checkPurgeable for the views that keep the rows of a replaced query on the table, or
// rows that are final. The job cannot repeat it, because its own deletions are late changes.
func (pg *Purger) checkLineage(ctx context.Context, r *record) error {
	c := pg.options.Cluster.Catalog()
	keeps := func(d *catalog.Table) bool {
		return d.KeepsEarlierRows() || d.IsMaterialized() && d.Derived.Generations()[0].Lateness > 0
	}
	if r.KeepViews || !slices.ContainsFunc(c.DerivedTables(), keeps) {
		return nil
	}
	l, err := pg.readLineage(ctx, c, r.table)
	if err != nil {
		return err
	}
	for _, d := range l.tables() {
		if !keeps(d) {
			continue
		}
		if err := pg.check(ctx, viewCheck{View: d.ID}); err != nil {
			return err
		}
	}
	return nil
}

// checkFinalRows returns an error if a rebuild of d would change more than the purged rows.
func checkFinalRows(v *materializer.View, d *catalog.Table) error {
	if d.KeepsEarlierRows() {
		return errKeepsRows(d, earlierResults)
	}
	f, err := matview.ReadFinality(v.Catalog(), d, v.ViewStatus)
	if err != nil || f.Diverges == "" {
		return err
	}
	p := d.AsView().Prevents("must be rebuilt for the purge, which would change other final rows, because %s", f.Diverges)
	if dataflow.Freezes(d.Derived.Active.Plan) {
		return p.WithHint(dropHint, "MATERIALIZED VIEW")
	}
	return p.WithHint("if another purge is running, wait for it; otherwise accept the change with CREATE OR REPLACE ... WITH (force = true), or "+
		dropHint, "MATERIALIZED VIEW")
}

const (
	earlierResults = "it has kept the results of an earlier query"
	dropHint       = "copy the results that may stay with CREATE TABLE ... AS SELECT, run DROP %s ... CASCADE, and create it again after the purge"
)

func errKeepsRows(d *catalog.Table, why string) error {
	return d.AsView().Prevents("would keep purged rows, because %s", why).WithHint(dropHint, strings.ToUpper(d.Noun()))
}

// checkDerived returns an error if d would keep rows that are purged from t.
func checkDerived(v *materializer.View, d, t *catalog.Table) error {
	g := d.Derived.Generations()[0]
	s, err := v.ViewStatus(d, g)
	switch {
	case err != nil:
		return err
	case d.Kind == catalog.Stream:
		return errKeepsRows(d, "it is a stream")
	case d.KeepsEarlierRows():
		return errKeepsRows(d, earlierResults)
	case s.Stopped:
		return errKeepsRows(d, "it is no longer maintained")
	case !missesRemovals(g, t):
		return nil
	case d.IsQueue() && s.State+s.Errors > 0:
		return errKeepsRows(d, whyStored(g, t))
	case d.IsQueue():
		return nil
	case authorize.CheckReplaceable(v.Catalog(), d) != nil:
		return errKeepsRows(d, "its owner lacks the privileges to rebuild it")
	}
	expired, err := hasExpiredSource(v, g)
	if expired || outlastsSource(v.Catalog(), g, &s) {
		return errKeepsRows(d, "it cannot be rebuilt after rows of its sources have expired")
	}
	return err
}

// whyStored tells why purged rows would stay in the state of a queue.
func whyStored(g *catalog.Generation, t *catalog.Table) string {
	if g.Lateness > 0 {
		return "its lateness makes it ignore the deletion of old rows, and a queue cannot be rebuilt"
	}
	if t.Losses > 0 {
		return "its query may store events that a repair has given up"
	}
	return "its query stores rows of a stream"
}

// leavesRowsInViews reports whether rows can have left t without a deletion.
func leavesRowsInViews(t *catalog.Table) bool { return t.Kind == catalog.Stream || t.Losses > 0 }

// missesRemovals reports whether g can miss deletions when rows of t are purged.
func missesRemovals(g *catalog.Generation, t *catalog.Table) bool {
	return g.Refresh > 0 || g.Lateness > 0 || leavesRowsInViews(t) && slices.ContainsFunc(g.Sources, func(s catalog.Source) bool { return s.Table == t.ID })
}

// outlastsSource reports whether g may include rows that the ttl of another view has removed there.
func outlastsSource(c *catalog.Catalog, g *catalog.Generation, s *matview.Status) bool {
	return dataflow.Diverges(g.Plan, &s.Progress) != "" && slices.ContainsFunc(g.Sources, func(s catalog.Source) bool {
		t := c.TableByID(s.Table)
		return t != nil && t.IsMaterialized() && t.Derived.Generations()[0].TTL > 0
	})
}

func hasExpiredSource(v *materializer.View, g *catalog.Generation) (bool, error) {
	for _, s := range g.Sources {
		source := v.Catalog().TableByID(s.Table)
		for p := 0; source != nil && p < source.Partitions; p++ {
			if start, err := v.Start(log.Partition{Table: s.Table, ID: log.PartitionID(p)}); err != nil || start.Expired > 0 {
				return err == nil, err
			}
		}
	}
	return false, nil
}

// awaitReaders waits until the derived tables no longer need the present log of t.
func (p *purge) awaitReaders(ctx context.Context, t *catalog.Table) error {
	for _, d := range p.options.Cluster.Catalog().Readers(t.ID) {
		if err := p.awaitDerived(ctx, d); err != nil {
			return p.about(d.ID, err)
		}
	}
	return nil
}

func (pg *Purger) awaitDerived(ctx context.Context, d *catalog.Table) error {
	if g, elsewhere := pg.elsewhere(d.ID); elsewhere {
		_, err := callAwait.Call(ctx, pg.placement(), g, d.ID)
		return err
	}
	return pg.awaitHere(ctx, d)
}

func (pg *Purger) awaitHere(ctx context.Context, d *catalog.Table) error {
	if d.Derived.IsSwitching() {
		return errBuilding(d)
	}
	if d.Derived.Next == nil {
		return pg.options.Cluster.Readiness().AwaitView(ctx, d)
	}
	stopped, _ := host.ReadTable(pg.node, d.ID, func(v *materializer.View, _ *catalog.Table) (bool, error) {
		s, err := v.ViewStatus(d, d.Derived.Next)
		return err == nil && s.Stopped, err
	})
	if stopped {
		return fmt.Errorf("%s %s cannot be rebuilt; drop or replace it (system.materialized_views has the reason)", d.Noun(), d.QualifiedName())
	}
	return errBuilding(d)
}

func errBuilding(d *catalog.Table) error {
	return fmt.Errorf("%s %s is being built; see system.materialized_views", d.Noun(), d.QualifiedName())
}

// cleanViews waits until the current rows of each derived table are free of the purged rows, and then
// removes the versions that may stem from them.
func (p *purge) cleanViews(ctx context.Context) error {
	for {
		c := p.options.Cluster.Catalog()
		t := c.TableByID(p.table)
		if t == nil || p.KeepHistory || p.KeepViews {
			return nil
		}
		// The list is read anew, because a view may be created over one that is not clean yet.
		l, err := p.readLineage(ctx, c, t.ID)
		if err != nil {
			return err
		}
		left := slices.DeleteFunc(l.tables(), func(d *catalog.Table) bool { return p.Before[d.ID] != nil })
		if len(left) == 0 {
			return nil
		}
		if err := p.takeTurn(ctx, left[0].ID); err != nil {
			return err
		}
		if err := p.settle(ctx, left[0], t); err != nil {
			return p.about(left[0].ID, err)
		}
		remove := p.removeReplaced
		if p.Views[left[0].ID] != nil {
			remove = p.removeTraced
		}
		if err := remove(ctx, left[0]); err != nil {
			return p.about(left[0].ID, err)
		}
		if err := p.save(ctx); err != nil {
			return err
		}
	}
}

// settle returns nil if no current row of d is derived from the rows that were purged from t.
func (p *purge) settle(ctx context.Context, d, t *catalog.Table) error {
	if err := p.awaitDerived(ctx, d); err != nil {
		return err
	}
	rebuild, err := host.ReadTable(p.node, d.ID, func(v *materializer.View, _ *catalog.Table) ([]mutation.Mutation, error) {
		g := d.Derived.Active
		switch err := checkDerived(v, d, t); {
		case err != nil:
			return nil, err
		case d.IsQueue():
			return nil, p.checkDrained(v, d)
		case !missesRemovals(g, t) || int64(g.Number) > p.mark(d, int64(d.Derived.Last)):
			return nil, nil
		}
		return p.rebuild(v, d)
	})
	if err != nil || len(rebuild) == 0 {
		return err
	}
	if _, err := p.node.WriteAsRoot(ctx, rebuild...); err != nil {
		return err
	}
	return errBuilding(d)
}

// rebuild returns the mutations that compute d again.
func (p *purge) rebuild(v *materializer.View, d *catalog.Table) ([]mutation.Mutation, error) {
	g := *d.Derived.Active
	f, err := matview.ReadFinality(v.Catalog(), d, v.ViewStatus)
	if err == nil {
		err = f.KeepWatermark(&g)
	}
	if err != nil {
		return nil, err
	}
	return ddl.Edit(v.Catalog()).ReplaceTable(ddl.WithNext(d, &g), p.node.Now()).Result()
}

// mark returns the value of its first call for d: the last generation of a view, or the last job of a
// queue, that can contain purged rows. Another leader takes a later mark, which is safe.
func (p *purge) mark(d *catalog.Table, last int64) int64 {
	if _, ok := p.marks[d.ID]; !ok {
		p.marks[d.ID] = last
	}
	return p.marks[d.ID]
}

// checkDrained returns an error while a queue has jobs from before the purge.
func (p *purge) checkDrained(v *materializer.View, q *catalog.Table) error {
	s, err := v.ViewStatus(q, q.Derived.Active)
	if err != nil {
		return err
	}
	last := p.mark(q, s.LastJob)
	for oldest, err := range v.Scan(q, 0, storage.Range{}) {
		if err == nil && oldest.Row.Column(q.Schema().Key[0]).Int() <= last {
			err = fmt.Errorf("queue %s may have copies of the rows; finish or delete its jobs with _job <= %d", q.QualifiedName(), last)
		}
		return err
	}
	return nil
}

// removeTraced removes the changes of d that traceViews has selected.
func (p *purge) removeTraced(ctx context.Context, d *catalog.Table) error {
	trace := p.Views[d.ID]
	delete(p.Views, d.ID)
	if err := p.checkConsumed(d, trace.Deletions); err != nil {
		return err
	}
	if err := p.cutAndNote(ctx, d); err != nil {
		return err
	}
	offsets := manifest.Offsets(trace.Changes)
	if trace.Shared && offsets.Count() > 0 { // AS OF must fail instead of omitting what other rows contributed
		err := p.writePlanned(ctx, d.ID, func(v *materializer.View, d *catalog.Table) ([]*mutation.Batch, error) {
			starts, err := manifest.HistoryStarts(v, d.ID)
			if err != nil {
				return nil, err
			}
			for part := range offsets {
				starts[part] = manifest.HistoryStart{Offset: starts[part].Offset, Time: p.node.Log.Time()}
			}
			b, err := manifest.MoveHistoryStarts(v, d, starts)
			return []*mutation.Batch{b}, err
		})
		if err != nil {
			return err
		}
	}
	return p.removeOffsets(ctx, d, offsets)
}

// settledView is a derived table at the time when its current rows were first found free of purged ones.
// Retries keep it, or consumers of a busy view would never be seen to catch up.
type settledView struct {
	ends      map[log.PartitionID]log.Offset
	deletions map[log.PartitionID]int64 // see unreadDeletions
}

// removeReplaced removes all replaced and deleted rows of d, once consumer groups have read the deletions.
func (p *purge) removeReplaced(ctx context.Context, d *catalog.Table) (err error) {
	s := p.settled[d.ID]
	if s == nil {
		if _, err := p.options.Cluster.Barrier(ctx); err != nil {
			return err
		}
		s = new(settledView)
		if s.ends, err = p.endsOf(d); err != nil {
			return err
		}
		if s.deletions, err = p.unreadDeletions(ctx, d); err != nil {
			return err
		}
		p.settled[d.ID] = s
	}
	if err := p.checkConsumed(d, s.deletions); err != nil {
		return err
	}
	if err := p.cutAndNote(ctx, d); err != nil {
		return err
	}
	files, err := host.ReadTable(p.node, d.ID, history.Read)
	if err != nil {
		return err
	}
	for part := range files.LogStarts {
		files.LogStarts[part] = s.ends[log.PartitionID(part)]
	}
	return p.options.Compactor.TrimAll(ctx, p.options.Jobs.PurgeRun(d.ID), files)
}

// Messages about consumer groups name none, because the reader may lack the right to see them.

// groupOffsets has the lowest offset that a consumer group has committed in each partition of a table.
type groupOffsets map[log.PartitionID]int64

func readGroupOffsets(v *materializer.View, t *catalog.Table) (groupOffsets, error) {
	const topic, partition, committed = 1, 2, 3
	lowest := groupOffsets{}
	for r, err := range v.Scan(v.Catalog().TableByID(catalog.SystemConsumerGroups), 0, storage.Range{}) {
		if err != nil {
			return nil, err
		}
		if !strings.HasPrefix(r.Row.Column(topic).Str()+".", t.QualifiedName()+".") { // includes .changes and .avro
			continue
		}
		p, at := log.PartitionID(r.Row.Column(partition).Int()), r.Row.Column(committed).Int()
		if other, ok := lowest[p]; at >= 0 && (!ok || at < other) {
			lowest[p] = at
		}
	}
	return lowest, nil
}

// lack reports whether a group has not committed the change at one of the offsets.
func (g groupOffsets) lack(needed map[log.PartitionID]int64) bool {
	for p, last := range needed {
		if at, ok := g[p]; ok && at <= last {
			return true
		}
	}
	return false
}

// warnOfConsumers returns warnings if consumer groups of t or its views may miss the deletions of the
// purged rows. needed has the results of selection.lastDeletion.
func warnOfConsumers(v *materializer.View, t *catalog.Table, needed map[log.PartitionID]int64) (warnings []string, err error) {
	const text = "Kafka consumers of %s may never receive the deletions; find them in system.consumer_groups, and remove the rows from their copies"
	groups, err := readGroupOffsets(v, t)
	if err != nil || len(needed) == 0 {
		return nil, err
	}
	if groups.lack(needed) {
		warnings = []string{fmt.Sprintf(text, t.QualifiedName())}
	}
	deletes := false
	for _, last := range needed {
		deletes = deletes || last == math.MaxInt64
	}
	for _, d := range v.Catalog().DerivedFrom(t) {
		if groups, err = readGroupOffsets(v, d); err != nil {
			return nil, err
		}
		for p, at := range groups {
			if !v.Serves(d.ID) { // its consumers may lag
				return append(warnings, fmt.Sprintf(text, "the views of "+t.QualifiedName())), nil
			}
			if end, err := v.End(log.Partition{Table: d.ID, ID: p}); err != nil || deletes || at < int64(end) {
				return append(warnings, fmt.Sprintf(text, "the views of "+t.QualifiedName())), err
			}
		}
	}
	return warnings, nil
}

// checkConsumed returns an error while a consumer group of d has not committed the given deletions.
func (p *purge) checkConsumed(d *catalog.Table, deletions map[log.PartitionID]int64) error {
	groups, err := host.ReadTable(p.node, d.ID, readGroupOffsets)
	if err == nil && groups.lack(deletions) {
		err = fmt.Errorf("a Kafka consumer group has not read deletions of %s %s that may concern other rows; "+
			"find it in system.consumer_groups, and let it catch up, reset its offsets or delete it", d.Noun(), d.QualifiedName())
	}
	return err
}

// unreadDeletions returns the last deletion in each partition of d that a consumer group has yet to read.
func (p *purge) unreadDeletions(ctx context.Context, d *catalog.Table) (map[log.PartitionID]int64, error) {
	groups, err := host.ReadTable(p.node, d.ID, readGroupOffsets)
	if err != nil || len(groups) == 0 {
		return nil, err
	}
	last := map[log.PartitionID]int64{}
	return last, p.scanPartitions(ctx, d, func(scan *changeScan, part log.PartitionID) error {
		return scan.each(ctx, part, log.Offset(groups[part]), func(c *row.Change) error {
			if c.Op == row.Deleted {
				last[part] = int64(c.Offset)
			}
			return nil
		})
	})
}
