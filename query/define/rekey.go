package define

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/policy"
)

// hideKey replaces the table with a copy whose rows are stored by a hidden key. Its primary key is
// then an ordinary constraint, which can be dropped or converted.
func (p *stepper) hideKey(ctx context.Context) error {
	old := p.table()
	if err := p.checkReplaceable(old); err != nil {
		return err
	}
	keys, err := p.suspendKeys(ctx, func(*catalog.Key) bool { return true })
	if err != nil {
		return err
	}
	c := p.x.Catalog()
	d := ddl.Edit(c)
	all, err := d.Add(nil, d.ReplaceWithHiddenKey(p.table(), p.Now)).Result()
	if err != nil {
		return err
	}
	rows, err := p.copies(ctx, d.Catalog)
	if err == nil {
		err = p.x.Define(ctx, c, all)
	}
	if err == nil {
		err = p.x.Write(ctx, rows)
	}
	if err != nil {
		return err
	}
	if !old.IsNew() {
		p.warnings = append(p.warnings, old.QualifiedName()+" was copied to change its primary key: its history and its Kafka topic start again")
	}
	return p.restoreKeys(ctx, old, keys)
}

func (p *stepper) checkReplaceable(t *catalog.Table) error {
	c := p.x.Catalog()
	readers, err := p.LiveQueriesOf(t)
	if t.Kind != catalog.Shared || len(t.Options.PartitionBy)+len(c.Rights().Policies(t.ID))+len(readers)+len(c.DerivedFrom(t)) > 0 {
		return problem.New(problem.Unsupported, "the primary key of %s cannot be changed", t.QualifiedName()).
			WithHint("this needs a shared table without partition_by, policies, materialized views, queues and stored live queries")
	}
	return cmp.Or(err, policy.CheckTable(c, t))
}

// copies returns the inserts of the current rows into the table that replaces theirs in next.
func (p *stepper) copies(ctx context.Context, next *catalog.Catalog) ([]mutation.Mutation, error) {
	old := p.table()
	t, err := next.Table(old.Namespace, old.Name)
	if err != nil {
		return nil, err
	}
	rows, err := p.inKeyOrder(ctx, old)
	keys := make(map[string]datum.Value, len(rows)) // the new keys have the order of the old ones
	for i := 0; i < len(rows) && err == nil; i++ {
		keys[string(rows[i].Key)], err = p.IDs.UUIDv7()
	}
	if err != nil {
		return nil, err
	}
	return p.x.ForRows(ctx, nil, old, func(m mutation.Mutation, r *row.Row) (mutation.Mutation, error) {
		key, ok := keys[string(m.Key)]
		if !ok {
			return m, errAltered(old)
		}
		return t.RowMutation(mutation.Insert, append([]datum.Value{key}, r.Values()...))
	})
}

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
			return nil, duck.ErrCatalogChanged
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
			k.Primary, ids[k.ID] = k.IsPrimary(), t.LastIndex+1
		} else if cmp.Or(r.Table, saved.Table.ID) == old.ID {
			k.References = new(*r)
			if k.References.Key = cmp.Or(ids[r.Key], r.Key); r.Table != 0 {
				k.References.Table = t.ID
			}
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
