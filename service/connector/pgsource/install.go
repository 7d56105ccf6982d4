package pgsource

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/define/rekey"
	"kalamlog.dev/kalam/query/write/connectortx"
	"kalamlog.dev/kalam/service/connector"
	"kalamlog.dev/kalam/service/connector/pgsource/copystore"
)

// emitter takes the mutations of a copy.
type emitter = func(mutation.Mutation) error

// install gives some tables the definitions and the rows of their copies, in one commit at the position that was
// reached. They are followed from there on.
func (a *applier) install(ctx context.Context, copies []*tableCopy) error {
	rows := 0
	for _, c := range copies {
		if err := a.copies.advanceFrom(c, a.reached); err != nil {
			return err
		}
		if err := settle(ctx, a.copies.spool, &c.note); errors.Is(err, errUnsettled) {
			return a.copies.discard(c)
		} else if err != nil {
			return err
		}
		rows += c.Rows
	}
	if err := a.evaluate(ctx); err != nil {
		return err
	}
	stop := a.reportProgress(ctx, a.x, rows)
	defer stop()
	for _, c := range copies {
		a.touched[c.Table.OID] = true
		t, n, err := a.store(ctx, a.x, a.copies.spool, a.tables[c.Table.OID], c.target)
		if err == nil {
			err = a.resume(ctx, t)
		}
		a.changes += n
		if err != nil {
			return err
		}
	}
	if err := a.commit(ctx); err != nil {
		return err
	}
	for _, c := range copies {
		if err := a.copies.discard(c); err != nil {
			return err
		}
	}
	return nil
}

// rekeyForQueues gives the rows that a table has the key of its copy, if they allow that. The copy then writes only the
// difference, so that the queues of the table repeat no job.
func (a *applier) rekeyForQueues(ctx context.Context, c *tableCopy) error {
	old := a.tables[c.Table.OID]
	own := a.Materializer.Catalog().TableByID(old.Local)
	isQueue := func(v *catalog.StoredView) bool { return v.Table != nil && v.Table.IsQueue() }
	isNew := func(number int) bool { return old.columnNumbered(number) == nil }
	if c.rekeyed || own == nil || c.target.Key == nil || slices.Equal(old.Key, c.target.Key) || slices.ContainsFunc(c.target.Key, isNew) ||
		!slices.ContainsFunc(a.Materializer.Catalog().DependentViews(own.QualifiedName(), nil), isQueue) {
		return nil
	}
	c.rekeyed = true
	if err := a.evaluate(ctx); err != nil {
		return err
	}
	d, next := a.definer(a.x), old.with(old.state)
	next.Key = c.target.Key
	err := d.atomically(ctx, func() error { return d.alter(ctx, old, next, false) })
	if err == nil {
		err = a.put(a.x, next)
	}
	if err != nil && !connector.IsFinal(err) {
		return err
	}
	return a.commit(ctx)
}

// resume follows a table again from the current transaction on.
func (a *applier) resume(ctx context.Context, t *table) error {
	s := t.state
	s.Copied, s.Stale, s.Lapsed = a.Epoch, "", false
	delete(a.copies.exact, t.OID)
	if err := a.setAbandoned(ctx, a.x, t.Local, false); err != nil {
		return err
	}
	return a.put(a.x, t.with(s))
}

// startInstall stores a copy in a commit of its own. The table stays set aside until join.
func (a *applier) startInstall(ctx context.Context, c *tableCopy) error {
	f, s, old, target := a.follower, a.copies.spool, a.tables[c.Table.OID], c.target
	var stored *table
	return a.startJob(ctx, []*tableCopy{c}, func(ctx context.Context) error {
		x, err := f.Engine.BeginFeed(ctx)
		if err != nil {
			return err
		}
		defer x.Close(ctx)
		t, rows, err := f.store(ctx, x, s, old, target)
		if err != nil {
			return err
		}
		fence, err := f.Fence()
		if err = errors.Join(err, f.definer(x).save(t)); err != nil {
			return err
		}
		x.Attach(fence)
		if err := x.Commit(ctx); err != nil {
			return explainRefusal(t, err)
		}
		stored = t
		f.Count(rows)
		return nil
	}, func(_ context.Context, a *applier) error {
		a.adopt(stored)
		c.installed = true
		return nil
	})
}

// join applies the changes that have arrived during startInstall, and follows the table from there on.
func (a *applier) join(ctx context.Context, c *tableCopy) error {
	if err := a.evaluate(ctx); err != nil {
		return err
	}
	if err := a.resume(ctx, a.tables[c.Table.OID]); err != nil {
		return err
	}
	a.touched[c.Table.OID] = true
	v, err := a.newConverter(a.catalog(), a.tables[c.Table.OID], c.Table.sentNames())
	if err != nil {
		return blame(c.Table, err)
	}
	for e, err := range a.copies.spool.Changes(c.Table.OID, uint64(a.reached)) {
		if err == nil {
			err = a.apply(ctx, v, decodeChange(slices.Clone(e.Value)))
		}
		if err != nil {
			return blame(c.Table, err)
		}
	}
	if err := a.commit(ctx); err != nil {
		return err
	}
	return a.copies.discard(c)
}

// store gives the table of old the definition of target, and the rows that the spool has. It returns the new
// description, and the number of rows.
func (f *follower) store(ctx context.Context, x *connectortx.Transaction, s *copystore.Spool, old, target *table) (_ *table, rows int, _ error) {
	own, err := local(x.Catalog(), old)
	if err != nil {
		return nil, 0, blame(old, err)
	}
	t, emptied := target.with(old.state), !canCompare(own, old, target)
	var queue *catalog.Table // it knows the removed rows by their key
	if emptied {
		removed, err := removeRows(ctx, x, own)
		if err != nil {
			return nil, 0, explainRefusal(t, err)
		}
		if removed && old.Key != nil && slices.Equal(old.Key, t.Key) {
			queue = rekey.QueueOfKey(x.Catalog(), own)
		}
	}
	if err := f.definer(x).alter(ctx, old, t, emptied); err != nil {
		return nil, 0, blame(t, err)
	}
	if queue != nil && t.Local != own.ID { // the keys are stored in another form, so all rows would seem new
		return nil, 0, blame(t, connector.Stopf("cannot follow the new type of the key of %s, because queue %s would repeat its jobs", t, queue.QualifiedName()).
			WithHint("finish its jobs and drop the queue, run ALTER SUBSCRIPTION ... ENABLE, and create the queue again WITH (start = 'now')"))
	}
	compares := !emptied && slices.Max(f.endsOf(own)) > own.FirstOffset // otherwise it has never had rows
	rows, err = f.storeRows(ctx, x, s, t, compares)
	return t, rows, explainRefusal(t, err)
}

// removeRows removes all rows of a table, and reports whether it had any.
func removeRows(ctx context.Context, x *connectortx.Transaction, t *catalog.Table) (removed bool, _ error) {
	err := x.Replicate(ctx, func(emit emitter) error {
		return x.Removals(ctx, t, func(m mutation.Mutation) error {
			removed = true
			return emit(m)
		})
	})
	return removed, err
}

// storeRows writes the rows that the spool has of a table. If compares is set, it writes only the difference.
func (f *follower) storeRows(ctx context.Context, x *connectortx.Transaction, s *copystore.Spool, t *table, compares bool) (rows int, _ error) {
	v, err := f.newConverter(x.Catalog(), t, t.sentNames())
	if err != nil {
		return 0, err
	}
	err = x.Replicate(ctx, func(emit emitter) (err error) {
		if !compares {
			rows, err = emitRows(ctx, s, v, emit)
			return err
		}
		view, err := f.Materializer.WholeView(ctx, t.Local)
		if err != nil {
			return err
		}
		defer view.Close()
		d := newDifference(view, v.local, emit)
		if rows, err = emitRows(ctx, s, v, d.put); err != nil {
			return err
		}
		return d.removeOthers()
	})
	return rows, err
}

func (f *follower) endsOf(t *catalog.Table) []log.Offset {
	ends := make([]log.Offset, t.Partitions)
	for i := range ends {
		ends[i] = max(t.FirstOffset, f.Log.End(log.Partition{Table: t.ID, ID: log.PartitionID(i)}))
	}
	return ends
}

// canCompare reports whether a copy can write only the rows that differ, so that consumers and queues see no
// others. Rows that are replaced one by one could violate a unique constraint in between.
func canCompare(own *catalog.Table, old, next *table) bool {
	retyped := func(was column) bool {
		now := next.columnNumbered(was.Number)
		return now != nil && !keepsType(&was, now, typeIn(own, &was)) && !widensInteger(was.Local, now.Local)
	}
	return slices.Equal(old.Key, next.Key) && old.column(retyped) == nil && !slices.ContainsFunc(own.Keys, (*catalog.Key).IsUnique)
}

// emitRows emits a mutation for each row that the spool has of a table.
func emitRows(ctx context.Context, s *copystore.Spool, v *converter, emit emitter) (rows int, _ error) {
	for e, err := range s.Rows(v.table.OID) {
		var m mutation.Mutation
		if err = errors.Join(err, ctx.Err()); err == nil {
			values, _ := decodeTuple(e.Value)
			m, err = v.insert(values)
		}
		if err == nil {
			err = emit(m)
		}
		rows++
		if err != nil {
			return rows, err
		}
	}
	return rows, nil
}

// reportProgress reports the steps of a large transaction until stop is called.
func (f *follower) reportProgress(ctx context.Context, x *connectortx.Transaction, rows int) (stop func()) {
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
