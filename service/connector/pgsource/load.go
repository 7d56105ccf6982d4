package pgsource

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/feed"
)

// emitter takes the mutations of a copy.
type emitter = func(mutation.Mutation) error

// copyTables gives all tables the definitions of the snapshot, and the stale ones its rows. It returns the
// number of those, and closes the snapshot.
func (f *follower) copyTables(ctx context.Context, x *feed.Transaction, s *snapshot) (rows int, _ error) {
	var copied []*table
	emptied := map[*table]bool{}
	for _, t := range s.tables.sorted() {
		old, why := f.tables[t.OID], f.stale[t.OID]
		if why != "" && old.Copied != 0 {
			f.Logger.Warn("a table is copied again", "table", t.String(), "reason", why)
		}
		if emptied[t] = why != "" && !canCompare(x.Catalog(), old, t); emptied[t] {
			if err := x.Replicate(ctx, func(emit emitter) error { return x.Removals(ctx, x.Catalog().TableByID(old.Local), emit) }); err != nil {
				return 0, explainRefusal(err)
			}
		}
		d := f.definer(x)
		t.state = old.state
		if err := d.alter(ctx, old, t, emptied[t]); err != nil {
			return 0, err
		}
		if why != "" {
			t.Copied, copied = f.Epoch, append(copied, t)
			if err := d.save(t); err != nil {
				return 0, err
			}
		}
	}
	stop := func() {}
	defer func() { stop() }()
	err := x.Replicate(ctx, func(emit emitter) error {
		for i, t := range copied {
			n, err := f.copyTable(ctx, x, s, t, emptied[t], emit, func(n int) {
				f.reportf("reading table %d of %d, %s: %d of about %d rows", i+1, len(copied), t, n, max(n, t.estimate()))
			})
			if rows += n; err != nil {
				return err
			}
		}
		s.close(ctx)
		stop = f.reportProgress(ctx, x, rows)
		return nil
	})
	return rows, explainRefusal(err)
}

// canCompare reports whether a copy can write only the rows that differ, so that consumers and queues see no
// others. Rows that are replaced one by one could violate a unique constraint in between.
func canCompare(c *catalog.Catalog, old, next *table) bool {
	retyped := func(was column) bool {
		now := next.columnNumbered(was.Number)
		return now != nil && now.Local != was.Local
	}
	return next.Key != nil && slices.Equal(old.Key, next.Key) && old.column(retyped) == nil &&
		!slices.ContainsFunc(c.TableByID(old.Local).Keys, (*catalog.Key).IsUnique)
}

func (t *table) estimate() (rows int) {
	for _, leaf := range t.leaves {
		rows += int(leaf.Estimate)
	}
	return rows
}

// copyTable emits the mutations that give a table the rows of the snapshot, and returns the number of those.
func (f *follower) copyTable(ctx context.Context, x *feed.Transaction, s *snapshot, t *table, emptied bool, emit emitter, progress func(int)) (int, error) {
	v, err := f.newConverter(x.Catalog(), t, t.sentNames())
	if err != nil {
		return 0, err
	}
	if emptied {
		return s.read(ctx, v, emit, progress)
	}
	view, err := f.Materializer.WholeView(ctx, t.Local)
	if err != nil {
		return 0, err
	}
	defer view.Close()
	d := &difference{view: view, table: view.Catalog().TableByID(t.Local), emit: emit, kept: make([]roaring64.Bitmap, v.local.Partitions)}
	if ends, err := view.Ends(d.table); err != nil {
		return 0, err
	} else if slices.Max(ends) == d.table.FirstOffset { // it has never had rows
		return s.read(ctx, v, emit, progress)
	}
	rows, err := s.read(ctx, v, d.put, progress)
	if err != nil {
		return rows, err
	}
	return rows, d.removeOthers(v.local.Schema().Version)
}

// read emits a mutation for each row of a table.
func (s *snapshot) read(ctx context.Context, v *converter, emit emitter, progress func(int)) (rows int, _ error) {
	const reportEvery = 10_000
	ctx, cancel := context.WithCancel(ctx)
	results := s.conn.Exec(ctx, v.table.selection())
	defer func() { _ = results.Close() }()
	defer cancel() // so that Close does not read the remaining rows
	t := make(tuple, len(v.columns))
	for results.NextResult() {
		for r := results.ResultReader(); r.NextRow(); rows++ {
			if rows%reportEvery == 0 {
				progress(rows)
			}
			for i, text := range r.Values() {
				t[i].text = text
			}
			m, err := v.insert(t)
			if err == nil {
				err = emit(m)
			}
			if err != nil {
				return rows, err
			}
		}
	}
	if err := results.Close(); err != nil {
		return rows, fmt.Errorf("copy table %s: %w", v.table, err)
	}
	return rows, nil
}

// difference compares the rows of a copy with those that a table has.
type difference struct {
	view  *materializer.View
	table *catalog.Table
	emit  emitter
	kept  []roaring64.Bitmap // by partition: the versions of the rows whose keys the copy has
}

func (d *difference) put(m mutation.Mutation) error {
	old, err := d.view.Row(d.table, m.Partition.ID, m.Key)
	if problem.Is(err, problem.KeyNotFound) {
		return d.emit(m)
	} else if err != nil {
		return err
	}
	if d.kept[m.Partition.ID].Add(uint64(old.Version)); bytes.Equal(old.Raw, m.Row) {
		return nil
	}
	if m.Schema == d.table.Schema().Version { // the stored row may have an earlier version of the schema
		if raw, err := row.Encode(nil, d.table.Schema(), old.Row.Values()); err == nil && bytes.Equal(raw, m.Row) {
			return nil
		}
	}
	return d.emit(m)
}

func (d *difference) removeOthers(schema uint32) error {
	for p := range log.PartitionID(len(d.kept)) {
		for r, err := range d.view.Scan(d.table, p, storage.Range{}) {
			if err == nil && !d.kept[p].Contains(uint64(r.Version)) {
				err = d.emit(mutation.Mutation{Op: mutation.Remove, Partition: log.Partition{Table: d.table.ID, ID: p}, Schema: schema, Key: r.Key, Version: mutation.AnyVersion})
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// reportProgress reports the steps of a large transaction until stop is called.
func (f *follower) reportProgress(ctx context.Context, x *feed.Transaction, rows int) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var reporting sync.WaitGroup
	reporting.Go(func() {
		for clock.Sleep(ctx, time.Second/2) {
			step := x.Progress()
			f.reportf("storing %d rows: %s, %d done", rows, step.Phase, step.Rows)
		}
	})
	return func() {
		cancel()
		reporting.Wait()
	}
}
