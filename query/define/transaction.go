package define

import (
	"context"
	"slices"
	"sync"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// transaction returns the transaction of the statement, or nil.
func (s *statement) transaction() *write.Interactive { return write.TransactionOf(s.Call) }

// addTo adds a change to a transaction.
func addTo(ctx context.Context, x *write.Interactive, f change) error {
	c := x.Catalog()
	mutations, err := f(c)
	if err != nil || len(mutations) == 0 {
		return err
	}
	return x.Define(ctx, c, mutations)
}

// takeTurn waits until no other change of the catalog runs on this node. A write in the returned
// context gives up the turn before it waits for a transaction, and keeps its locks until end.
func (e *Engine) takeTurn(ctx context.Context) (_ context.Context, end func(), err error) {
	select {
	case e.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	yield := sync.OnceFunc(func() { <-e.turn })
	ctx, locks := lock.NewRetries(ctx, yield)
	return ctx, func() {
		yield()
		locks.Release(ctx)
	}, nil
}

// planLocked sets the mutations of b and waits for their locks. ctx is from takeTurn.
func (e *Engine) planLocked(ctx context.Context, b *mutation.Batch, f change) (err error) {
	c := e.Materializer.Catalog()
	if b.Mutations, err = f(c); err == nil {
		err = e.Writer.Lock(ctx, b)
	}
	if now := e.Materializer.Catalog(); err == nil && now != c {
		b.Mutations, err = f(now)
	}
	return err
}

// place chooses the Raft group and the range of IDs of a new table.
func (s *statement) place(c *catalog.Catalog, def *catalog.Table) {
	if s.Writer.Has(feature.Safeguards) {
		ddl.UseTemporaryID(def)
	}
	if s.PlaceBySchema {
		ddl.PlaceWithSchema(c, def, s.transaction() != nil)
	}
}

// Some definitions need not exclude the writers of their table, because apply maintains the indexes
// and enforces the constraints that exist when a write commits.

// admitWriters returns the context for such a definition.
func (s *statement) admitWriters(ctx context.Context) context.Context {
	if !s.Writer.Has(feature.Safeguards) { // older nodes would fail the open transactions
		return ctx
	}
	return materializer.Concurrently(ctx)
}

// indexConcurrently returns the context for creating an index. Outside a transaction, it first waits
// for the table's current writers, so that their duplicates fail a unique index and not their commits.
func (s *statement) indexConcurrently(ctx context.Context, table parse.TableName, index string) (context.Context, error) {
	ctx = s.admitWriters(ctx)
	if s.transaction() != nil {
		return ctx, nil
	}
	c := s.Materializer.Catalog()
	if t, err := s.ownTable(c, table); err == nil && materializer.IsConcurrent(ctx) && c.IndexedTable(t.Namespace, index) == nil {
		if err := s.Materializer.Locks().AwaitWriters(ctx, s.Caller.Name, t.ID); err != nil {
			return ctx, err
		}
		return ctx, s.Writes.Policies.Confirm(&s.Caller, s.Actor) // it may have been signed out meanwhile
	}
	return ctx, nil
}

// alterContext returns the context for ALTER TABLE.
func (s *statement) alterContext(ctx context.Context, st parse.AlterTable) (context.Context, error) {
	if st.CreatesIndex && s.transaction() == nil {
		return s.indexConcurrently(ctx, st.Table, st.Actions[0].Keys[0].Name)
	}
	if slices.ContainsFunc(st.Actions, func(a parse.Alteration) bool {
		return a.Kind != parse.ValidateConstraint && a.Kind != parse.TuneStorage
	}) {
		return ctx, nil
	}
	return s.admitWriters(ctx), nil
}

// dependsOnTransaction reports whether a key of t, or the rows on either side of it, are uncommitted.
// Otherwise it can be validated in ranges, as outside a transaction.
func (s *statement) dependsOnTransaction(c *catalog.Catalog, t *catalog.Table, keys []*catalog.Key) bool {
	changes := s.transaction().Changes()
	return changes != nil && slices.ContainsFunc(keys, func(k *catalog.Key) bool {
		return k.IsUnique() || c.Committed().TableByID(t.ID).KeyByID(k.ID) == nil || changes.Has(t) || changes.Has(c.Target(t, k).Table)
	})
}
