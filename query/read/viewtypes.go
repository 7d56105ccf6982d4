package read

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/read/references"
)

// TypeChange is a column of a table or view that gets another type.
type TypeChange struct {
	Namespace, Name, Column string
	// Reinterprets tells that expressions may remain valid although the values compare in another way.
	Reinterprets bool
	// Alike tells that expressions bind alike to both types. The column may still be replaced by a converted one.
	Alike bool
}

// IsReadBy reports whether a view has recorded that it reads the column.
func (t TypeChange) IsReadBy(v *catalog.StoredView) bool {
	use, _ := v.UseOf(t.Namespace + "." + t.Name)
	return slices.Contains(use.Columns, t.Column)
}

// CheckRecorded returns an error if a view reads the column in a way that IsReadBy does not show.
func (e *Engine) CheckRecorded(ctx context.Context, c *catalog.Catalog, t TypeChange) error {
	return e.eachViewOf(ctx, c, t.Namespace, t.Name, func(p *planner, _ catalog.ViewUse) error {
		if p.unrecordedRead(t.Namespace, t.Name, []string{t.Column}, nil) == "" {
			return nil
		}
		return p.within.Prevents("depends on the type of column %q of %s.%s", t.Column, t.Namespace, t.Name).
			WithHint("drop the view first, and create it again after the change")
	})
}

// AffectsCondition reports whether a condition on the column's table may depend on how its values compare.
func (e *Engine) AffectsCondition(ctx context.Context, t TypeChange, condition string) bool {
	column := references.Retyped{Column: t.Column, In: func(*references.Table) bool { return true }}
	affected, err := column.Affects(ctx, e.current.Load().db, "SELECT 1 WHERE "+condition)
	return affected || err != nil
}

// AffectsView is like AffectsCondition for the query of a view.
func (e *Engine) AffectsView(ctx context.Context, c *catalog.Catalog, t TypeChange, v *catalog.StoredView) bool {
	r := e.current.Load()
	shape, err := references.Of(ctx, r.db, queryOf(v))
	if err != nil {
		return true
	}
	p := &planner{reader: r, catalog: c, within: v, namespace: v.Home, Shape: shape}
	column := references.Retyped{Column: t.Column, In: func(table *references.Table) bool { return p.isNamed(table, t.Namespace, t.Name) }}
	affected, err := column.Affects(ctx, r.db, queryOf(v))
	return affected || err != nil
}
