package pgsource

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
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
		return now != nil && now.Local != was.Local && !widensInteger(was.Local, now.Local)
	}
	return slices.Equal(old.Key, next.Key) && old.column(retyped) == nil &&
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
	d := newDifference(view, v.local, emit)
	if ends, err := view.Ends(d.table); err != nil {
		return 0, err
	} else if slices.Max(ends) == d.table.FirstOffset { // it has never had rows
		return s.read(ctx, v, emit, progress)
	}
	rows, err := s.read(ctx, v, d.put, progress)
	if err != nil {
		return rows, err
	}
	return rows, d.removeOthers()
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
