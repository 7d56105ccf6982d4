package derived

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/row"
)

// rebuild makes a view with a key compute its rows again.
func (b *rebinding) rebuild(ctx context.Context) error {
	if err := cmp.Or(b.Writer.Require(ctx, feature.Recovery, "changing a source of a materialized view"), b.checkRebuildable()); err != nil {
		return err
	}
	keepsKey := b.keepsKey()
	renews := !keepsKey || slices.ContainsFunc(b.changes, b.reencodesKey) || b.changes != nil && !b.Writer.Has(feature.Conversions)
	convertsKey := slices.ContainsFunc(b.changes, func(c columnChange) bool { return b.old.Schema().IsKey(c.place) && c.using != nil })
	for _, reader := range b.before.Readers(b.old.ID) {
		if (renews || convertsKey) && reader.AppendsResults() && reader.Derived.Active != nil {
			return b.errUntraceable(reader, "the rows of its source get other keys")
		}
	}
	if renews {
		return b.renew(keepsKey)
	}
	t, err := b.retype()
	if err != nil {
		return b.explain(err)
	}
	next := ddl.WithActive(t, &b.generation, nil)
	if b.old.Derived.Active == nil {
		next = ddl.WithNext(t, &b.generation)
	}
	return b.explain(cmp.Or(CheckUniqueIndexes(next), b.edit.ReplaceTable(next, b.Now).Apply()))
}

// checkRebuildable returns an error unless the sources still have what the rows of the view came from.
func (b *rebinding) checkRebuildable() error {
	if b.committed == nil || b.committed.Derived.Active == nil {
		return nil
	}
	f, err := matview.ReadFinality(b.before.Committed(), b.committed, b.Materializer.Readiness().ViewStatus)
	if err != nil {
		return err
	}
	return cmp.Or(b.asExpired(b.checkReproducible(b.committed, f)), f.KeepWatermark(&b.generation))
}

// keepsKey reports whether the key of the view is still one.
func (b *rebinding) keepsKey() bool {
	key := visibleKey(b.old.Schema())
	if key == nil {
		return true
	}
	_, err := b.declaredKey(key)
	return err == nil && !slices.ContainsFunc(b.changes, func(c columnChange) bool { return b.old.Schema().IsKey(c.place) && !row.CanBeKey(c.to.Kind) })
}

// renew replaces the table of a view whose rows cannot be stored by their present key.
func (b *rebinding) renew(keepsKey bool) (err error) {
	old := b.edit.Catalog.TableByID(b.old.ID)
	b.table = ddl.Renewed(b.old)
	b.table.Derived = &catalog.Derivation{Spans: true, Salt: b.old.Derived.Salt}
	s := b.table.Schema()
	for _, c := range b.changes {
		column := &s.Columns[c.place]
		column.Type, column.Spelling, column.Trimmed = c.to, c.spelling, c.trimmed
	}
	if !keepsKey {
		b.addHiddenKey(s)
		s.Columns[len(s.Key)-1].ID = 1 + slices.MaxFunc(s.Columns, func(x, y row.Column) int { return cmp.Compare(x.ID, y.ID) }).ID
	}
	next := ddl.WithNext(b.table, &b.generation)
	if err := CheckUniqueIndexes(next); err != nil {
		return b.explain(err)
	}
	var ends []log.Offset
	if !old.IsNew() {
		if ends, err = old.Ends(b.Materializer.VisibleEnd); err != nil {
			return err
		}
	}
	at := b.Log.Position().Part(b.Log.GroupOf(log.Partition{Table: old.ID})).Index
	ddl.SucceedView(old, next, ends, at, max(b.Now, b.Log.Time()))
	return b.explain(b.edit.SubstituteView(old, next, b.Now))
}
