package define

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/define/proposal"
)

// suspendKeys drops some keys of the table and the foreign keys that reference them. It returns them
// with the unique ones first.
func (p *stepper) suspendKeys(ctx context.Context, wanted func(*catalog.Key) bool) (keys []catalog.TableKey, _ error) {
	c, t := p.x.Catalog(), p.table()
	for _, unique := range []bool{true, false} {
		for _, k := range t.DeclaredKeys() {
			if k.IsUnique() == unique && wanted(k) {
				keys = append(keys, catalog.TableKey{Table: t, Key: k})
			}
		}
	}
	for _, by := range c.Referrers(t.ID) {
		if wanted(t.KeyByID(by.Key.References.Key)) && !slices.Contains(keys, by) {
			keys = append(keys, by)
		}
	}
	for _, k := range keys {
		if !k.Key.IsUnique() && !authorize.For(c, p.Caller).ShowsAllRows(k.Table) {
			return nil, problem.New(problem.Forbidden, "foreign key %q has rows that only administrators may check", k.Key.Name)
		}
	}
	return keys, proposal.AddTo(ctx, p.x, func(now *catalog.Catalog) ([]mutation.Mutation, error) {
		if now != c {
			return nil, restart.ErrCatalogChanged
		}
		return ddl.Edit(c).DropForeignKeys(keys, true).Result()
	})
}

// restoreKeys adds and validates the results of suspendKeys, which was called for the definition old.
func (p *stepper) restoreKeys(ctx context.Context, old *catalog.Table, keys []catalog.TableKey) error {
	ids := map[uint32]uint32{} // of the unique keys
	for _, saved := range keys {
		k, t := *saved.Key, p.table()
		if r := k.References; r == nil {
			ids[k.ID] = t.LastIndex + 1
		} else if cmp.Or(r.Table, saved.Table.ID) == old.ID {
			k.References = new(*r)
			k.References.Key = cmp.Or(ids[r.Key], r.Key)
		}
		if saved.Table.ID != old.ID {
			t = saved.Table
		}
		if err := proposal.AddTo(ctx, p.x, func(c *catalog.Catalog) ([]mutation.Mutation, error) { return p.restoreKey(c, c.TableByID(t.ID), k) }); err != nil {
			return err
		}
	}
	return nil
}

func (p *stepper) restoreKey(c *catalog.Catalog, t *catalog.Table, k catalog.Key) ([]mutation.Mutation, error) {
	if !k.IsUnique() {
		if err := checkReferenceTypes(t, &k, c.Target(t, &k)); err != nil {
			return nil, err
		}
	}
	a := ddl.Alter(t)
	k.ID = 0
	added := a.PutKey(k)
	all, err := ddl.Edit(c).ReplaceTable(a.Table(), p.Now).Result()
	return append(all, wholeBuild(t, added)...), err
}
