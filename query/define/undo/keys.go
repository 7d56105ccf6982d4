package undo

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/describe/dump"
	"kalamlog.dev/kalam/query/parse"
)

// keys corrects the constraints of t that may no longer hold, and plans the checks that restore them.
func (r *restore) keys(t target) error {
	now := r.current(t)
	a := ddl.Alter(now)
	for _, k := range now.Keys {
		unchecked := k.Deferrable && t.Dropped.Unchecked
		switch {
		case k.IsUnique() && unchecked:
			a.DropKeys(func(o *catalog.Key) bool { return o.ID == k.ID })
			a.SyncPrimaryIndex(false)
			r.addLater(now, k)
		case k.IsUnique():
		case !r.mayReference(now, k):
			a.DropKeys(func(o *catalog.Key) bool { return o.ID == k.ID })
			r.warnf("foreign key %q of %s is not restored, because its target has changed or is not yours", k.Name, now.QualifiedName())
		case !k.Unproven && (unchecked || !r.isIntact(t, k)):
			a.PutKey(*k).Unproven = true
			r.alterLater(now, "VALIDATE CONSTRAINT "+sqlquote.Ident(k.Name))
		}
	}
	r.referrers(t)
	if slices.Equal(a.Table().Keys, now.Keys) {
		return nil
	}
	return r.edit.ReplaceTable(a.Table(), r.Now).Err()
}

// mayReference reports whether the caller could create the foreign key k of t.
func (r *restore) mayReference(t *catalog.Table, k *catalog.Key) bool {
	to := r.edit.Catalog.Target(t, k)
	return to.Key != nil && authorize.For(r.edit.Catalog, r.Caller).RequireOwner(to.Table.Object()) == nil &&
		slices.EqualFunc(k.Parts, to.Key.Parts, func(own, other catalog.KeyPart) bool {
			a, b := t.ColumnOf(own).Type, to.Table.ColumnOf(other).Type
			return validate.KeepsKeys(a, b) || validate.KeepsKeys(b, a)
		})
}

// isIntact reports whether one statement has dropped both sides of the foreign key k of t.
func (r *restore) isIntact(t target, k *catalog.Key) bool {
	parent := r.before.DroppedTable(k.References.Table)
	return k.References.Table == 0 ||
		parent != nil && slices.ContainsFunc(parent.Dropped.Referrers, func(by catalog.Referrer) bool { return by.Table == t.ID && by.Key.ID == k.ID })
}

// referrers plans to add the foreign keys that CASCADE has removed from other tables.
func (r *restore) referrers(t target) {
	c := r.edit.Catalog
	for _, by := range t.Dropped.Referrers {
		child := c.StoredTable(by.Table)
		lacks := func(p catalog.KeyPart) bool { return child.Schema().ColumnByID(p.Column) < 0 }
		switch {
		case child == nil || child.KeyByID(by.Key.ID) != nil:
		case child.Dropped != nil || slices.ContainsFunc(by.Key.Parts, lacks) || authorize.For(c, r.Caller).RequireOwner(child.Object()) != nil:
			r.warnf("foreign key %q, which referenced %s, is not restored", by.Key.Name, t.QualifiedName())
		default:
			r.addLater(child, by.Key)
		}
	}
}

func (r *restore) addLater(t *catalog.Table, k *catalog.Key) {
	r.alterLater(t, "ADD CONSTRAINT "+sqlquote.Ident(k.Name)+" "+dump.KeyDefinition(r.edit.Catalog, t, k))
}

func (r *restore) alterLater(t *catalog.Table, action string) {
	r.checks = append(r.checks, "ALTER TABLE "+sqlquote.Ident(t.Namespace)+"."+sqlquote.Ident(t.Name)+" "+action)
}

// checkKeys runs the planned checks. The tables are already in use, so a failure is only a warning.
func (r *restore) checkKeys(ctx context.Context) (at log.Position) {
	for _, sql := range r.checks {
		var sum result.Summary
		parsed, err := parse.Batch(sql)
		if err == nil {
			st, _ := parsed[0].Statement.(parse.AlterTable)
			sum, err = r.AlterTable(ctx, sql, st)
		}
		if err != nil {
			r.warnf("a constraint is not fully restored (%v); correct that, and run %s", err, sql)
		}
		at = at.Max(sum.Position)
	}
	return at
}
