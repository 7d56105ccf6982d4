package rescale

import (
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/define/resultcolumn"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// renewKeys replaces the unique constraints on a column of t, whose entries have its old scale. It
// returns the mutations that fill them.
func renewKeys(c *catalog.Catalog, t *catalog.Table, a *ddl.Alteration, place int) (builds []mutation.Mutation, _ error) {
	s := t.Schema()
	if s.IsKey(place) {
		return nil, obstacle("it is part of the primary key")
	}
	for _, ix := range t.Indexes {
		if t.Declaration(ix).ComputesWith(s, s.Columns[place].Name) {
			return nil, obstacle("index %q computes with it", ix.Name)
		}
	}
	for _, k := range t.Keys {
		references := func(by catalog.TableKey) bool { return by.Key.References.Key == k.ID }
		switch {
		case !k.Uses(s, place):
			continue
		case !k.IsUnique(), slices.ContainsFunc(c.Referrers(t.ID), references):
			return nil, obstacle("a foreign key uses it")
		case k.Guard != nil, k.Deferrable, k.ComputesWith(s, s.Columns[place].Name):
			return nil, obstacle("constraint %q cannot be adapted", k.Name)
		}
		next := *k
		next.ID = 0
		a.DropKeys(func(o *catalog.Key) bool { return o.ID == k.ID })
		id := a.PutKey(next).ID
		for i := range log.PartitionID(t.Partitions) {
			builds = append(builds, constraint.Build{Key: id, Partition: log.Partition{Table: t.ID, ID: i}, Validate: true}.Mutation())
		}
	}
	return builds, nil
}

// followGenerated translates the generated columns of t again that are or read the grown column.
func followGenerated(t *catalog.Table, a *ddl.Alteration, grown int, o pgsql.Options) error {
	for _, place := range t.GeneratedColumns() {
		old, err := catalog.CompileGenerated(t.Schema(), place)
		if err != nil {
			return err
		} else if place != grown && !slices.Contains(old.Columns(), grown) {
			continue
		}
		c := &a.Schema().Columns[place]
		shown, exact, err := pgsql.RetranslateGeneration(t, *c, pgcatalog.RowType(a.Table()), o)
		if err != nil {
			return obstacle("the generated column %q cannot be adapted", c.Name)
		}
		source, err := parse.Expr(shown)
		if err != nil {
			return err
		}
		c.Generated = new(*c.Generated)
		c.Generated.Source = expr.Encode(source)
		if c.Generated.Expr, err = encode(exact, a.Schema(), func(n expr.Node) expr.Node {
			if n = expr.ForColumn(n, c.Type); resultcolumn.IsBareNumeric(c.Type) {
				return n
			}
			return expr.Cast{X: n, Type: c.Type.Plain()}
		}); err != nil {
			return err
		}
	}
	return nil
}

// followPolicies translates the policies again that read a column.
func (f *follower) followPolicies(ctx context.Context, t *catalog.Table, column string) error {
	g, before := f.Grower, f.before
	return f.edit(ctx, func(d *ddl.Editor) error {
		for _, p := range policy.Reading(before, t, column) {
			standalone, exact := policy.Standalone(before, p)
			next := *p
			next.Using, next.Check = standalone.Using, standalone.Check
			for _, condition := range []*string{&next.Using, &next.Check} {
				if *condition == "" {
					continue
				}
				sql, err := pgsql.RetranslatePolicy(before.TableByID(p.Table), *condition, g.Options(before), g.Options(d.Catalog))
				if err == nil {
					_, err = policy.Check(d.Catalog, g.Caller, d.Catalog.TableByID(p.Table), p.Schema, sql)
				}
				if err != nil || !exact || !strings.Contains(p.Using+p.Check, policy.Translated) {
					return obstacle("policy %q cannot be adapted", p.Name)
				}
				*condition = policy.Translated + sql
			}
			d.ReplacePolicy(&next)
		}
		return d.Err()
	})
}
