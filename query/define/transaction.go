package define

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/parse"
)

// place chooses the Raft group and the range of IDs of a new table.
func (s *statement) place(c *catalog.Catalog, def *catalog.Table) {
	if s.Writer.Has(feature.Safeguards) {
		ddl.UseTemporaryID(def)
	}
	if s.Local != nil && s.Local.Feeds { // with the position of its subscription
		def.Group = 1
	} else if s.engine.PlaceBySchema {
		var near log.GroupID
		if x := s.Transaction(); x != nil { // it may fill the table, and then write a version in the default schema
			near = c.GroupOf(x.Changes().Partition())
		}
		ddl.PlaceWithSchema(c, def, near, s.Log.Placement().Down())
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
	if s.Transaction() != nil {
		return ctx, nil
	}
	c := s.Materializer.Catalog()
	if t, err := s.OwnTable(c, table); err == nil && materializer.IsConcurrent(ctx) && c.IndexedTable(t.Namespace, index) == nil {
		if err := s.Materializer.Locks().AwaitWriters(ctx, s.Caller.Name, t.ID); err != nil {
			return ctx, err
		}
		return ctx, s.engine.Writes.Policies.Confirm(&s.Caller, s.Actor) // it may have been signed out meanwhile
	}
	return ctx, nil
}

// alterContext returns the context for ALTER TABLE.
func (s *statement) alterContext(ctx context.Context, st parse.AlterTable) (context.Context, error) {
	if st.CreatesIndex && s.Transaction() == nil {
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
	changes := s.Transaction().Changes()
	return changes != nil && slices.ContainsFunc(keys, func(k *catalog.Key) bool {
		return k.IsUnique() || c.Committed().TableByID(t.ID).KeyByID(k.ID) == nil || changes.Has(t) || changes.Has(c.Target(t, k).Table)
	})
}
