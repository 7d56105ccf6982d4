package define

import (
	"context"
	"sync"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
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
