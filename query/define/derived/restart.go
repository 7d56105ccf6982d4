package derived

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/row"
)

// CanRestart reports whether the derived table t can be created again with the same rows.
func (s *Definer) CanRestart(c *catalog.Catalog, t *catalog.Table) bool {
	all := t.Derived.Generations()
	g := all[0]
	switch {
	case !s.Writer.Has(feature.Recovery):
		return false
	case len(all) > 1, t.AppendsResults(), t.KeepsEarlierRows(), g.Outdated != nil, g.Lateness > 0, g.TTL > 0:
		return false
	case t.Kind == catalog.User && g.Refresh == 0 && g.Views == nil: // it lacks Generation.UserColumn
		return false
	}
	return checkReplaceable(c, t) == nil && (t.Derived.Active == nil || s.checkLossless(t) == nil)
}

// Restart returns the definition with which a view that CanRestart accepts is created again. The view keeps its key if that is still unique.
func (s *Definer) Restart(c *catalog.Catalog, t *catalog.Table) (_ *catalog.Table, err error) {
	d := s.restate(c, t)
	d.table = ddl.Renewed(t)
	d.table.Derived = &catalog.Derivation{Spans: true, Salt: t.Derived.Salt}
	if d.generation.Refresh == 0 {
		if d.planned, err = d.planStored(c); err != nil {
			return nil, err
		}
		d.storePlan()
		for i := range d.columns {
			d.columns[i].Type = d.planned.Types[i]
		}
	}
	if key := visibleKey(t.Schema()); key != nil {
		if _, lost := d.declaredKey(key); lost != nil {
			d.hideKey()
		}
	}
	err = d.fitOld()
	return ddl.WithNext(d.table, &d.generation), err
}

// hideKey gives a renewed view a hidden key.
func (d *derivation) hideKey() {
	s := d.table.Schema()
	d.addHiddenKey(s)
	s.Columns[len(s.Key)-1].ID = 1 + slices.MaxFunc(s.Columns, func(a, b row.Column) int { return cmp.Compare(a.ID, b.ID) }).ID
	d.old = d.old.Copy()
	d.old.Versions = d.table.Versions
}

// Succeed makes next, a new definition, the successor of the view old.
func (s *Definer) Succeed(old, next *catalog.Table) (err error) {
	var ends []log.Offset
	if !old.IsNew() {
		if ends, err = old.Ends(s.Materializer.VisibleEnd); err != nil {
			return err
		}
	}
	at := s.Log.Position().Part(s.Log.GroupOf(log.Partition{Table: old.ID})).Index
	ddl.SucceedView(old, next, ends, at, max(s.Now, s.Log.Time()))
	return nil
}

// AwaitRestarts waits for the views that depend on t. It skips those that another statement replaces.
func (s *Definer) AwaitRestarts(ctx context.Context, t *catalog.Table) (warnings []string) {
	for _, view := range s.Materializer.Catalog().DerivedFrom(t) {
		if more := s.awaitAll(ctx, []*catalog.Table{view}); len(more) > 0 && s.Materializer.Catalog().TableByID(view.ID) != nil {
			return more // the others may depend on it
		}
	}
	return nil
}
