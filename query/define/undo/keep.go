package undo

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
)

// DropAndKeep proposes a change, and keeps the tables that it drops restorable.
func (s *Undoer) DropAndKeep(ctx context.Context, drop proposal.Change) (result.Summary, error) {
	sum, err := s.Drop(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		all, err := drop(c)
		if err != nil || s.Period == 0 || !s.Writer.Has(feature.Recovery) {
			return all, err
		}
		return s.keep(c, all)
	})
	sum.Warnings = s.warnings
	return sum, err
}

func (s *Undoer) keep(c *catalog.Catalog, drops []mutation.Mutation) ([]mutation.Mutation, error) {
	d, after, kept := ddl.Edit(c), ddl.Edit(c).Add(drops, nil), map[int64]bool{}
	schemas, staging := map[string]bool{}, map[*catalog.Table]bool{}
	for i := range drops {
		t := catalogstore.RedefinedBy(c, &drops[i])
		if t == nil || drops[i].Op != mutation.Remove || !isKept(t) || t.IsNew() && !succeedsCommitted(c, t) {
			continue
		}
		if large.IsDiskExhausted(s.Log) {
			s.warnf("the disk is full, so this DROP cannot be undone")
			return drops, nil
		}
		if err := after.Apply(); err != nil {
			return nil, err
		}
		record := s.record(c, after.Catalog, t, !schemas[t.Namespace])
		d.KeepTable(t, record)
		for _, v := range record.Dependents.AllViews() {
			if view := c.TableByID(v.Table); view != nil && !kept[int64(v.Table)] {
				d.KeepTable(view, s.record(c, after.Catalog, view, false))
				kept[int64(v.Table)] = true
			}
		}
		kept[int64(t.ID)], schemas[t.Namespace] = true, true
		// Its open Kafka transactions can commit after a restore. Otherwise the flusher drops the topic.
		if topic := c.Topics().StagingOf(t); topic != nil && s.Writer.Has(feature.Conversions) && after.Catalog.HasNamespace(topic.Namespace) {
			staging[topic] = true
		}
	}
	return d.Add(slices.DeleteFunc(drops, func(m mutation.Mutation) bool {
		if m.Partition.Table != catalog.SystemSchemaHistory {
			return staging[catalogstore.RedefinedBy(c, &m)]
		}
		// The statement may alter a table before it drops it. The kept definition lacks that schema version.
		key, err := row.DecodeKey(c.TableByID(m.Partition.Table).Schema(), m.Key)
		return err == nil && kept[key[0].Int()]
	}), nil).Result()
}

// succeedsCommitted reports whether the transaction has replaced a committed table with t to change its key.
func succeedsCommitted(c *catalog.Catalog, t *catalog.Table) bool {
	return slices.ContainsFunc(t.Predecessors, func(p catalog.Predecessor) bool { return c.Committed().TableByID(p.Table) != nil })
}

func isKept(t *catalog.Table) bool {
	return t.IsVisible() && t.Topic == nil && t.Derived == nil && !identity.IsTemporary(t.Namespace)
}

// record returns what belongs to t in c, the catalog before the drop. The first table of a dropped
// schema also keeps the sequences that belong to no table.
func (s *Undoer) record(c, after *catalog.Catalog, t *catalog.Table, first bool) catalog.Drop {
	r, schema := c.Rights(), rights.Object{Schema: t.Namespace}
	d := catalog.Drop{
		At: s.Now, WithSchema: !after.HasNamespace(t.Namespace), Unchecked: s.Transaction() != nil,
		Grants:   slices.Concat(r.GrantsOn(t.Object()), r.GrantsOn(schema), r.UsageOn(schema)),
		Policies: r.Policies(t.ID), PolicyInputs: policy.Inputs(c, t), Restricted: restrictedRoles(r, t),
	}
	if d.WithSchema {
		d.SchemaGroup = c.GroupOfSchema(t.Namespace)
	}
	if s.Writer.Has(feature.Conversions) {
		d.PolicyInputs = append(d.PolicyInputs, inlinedByPolicies(c, d.Policies...)...)
	}
	if t.Derived == nil && s.Writer.Has(feature.Conversions) {
		d.Emptied = !d.WithSchema && parse.CommandOf(s.Text).Tag == "DROP SCHEMA"
		d.Dependents = dependentsOf(c, after, t, first && (d.WithSchema || d.Emptied))
	}
	if awaited := awaitedPolicies(c, t); awaited != nil {
		d.Dependents = cmp.Or(d.Dependents, new(catalog.Dependents))
		d.Dependents.Policies = append(d.Dependents.Policies, awaited...)
	}
	for _, v := range d.Dependents.AllViews() {
		if v.View != nil {
			d.Grants = append(d.Grants, r.GrantsOn(v.View.Object())...)
		}
	}
	for _, q := range c.Sequences() {
		used := slices.ContainsFunc(t.Schema().Columns, func(column row.Column) bool { return column.Sequence() == q.ID })
		if q.Table == t.ID || (used || first) && q.Table == 0 && q.Namespace == t.Namespace && (d.WithSchema || d.Emptied) {
			d.Sequences, d.Grants = append(d.Sequences, q), append(d.Grants, r.GrantsOn(q.Object())...)
		}
	}
	for _, by := range c.OtherReferrers(t.ID) {
		if by.Key.Guard == nil {
			d.Referrers = append(d.Referrers, catalog.Referrer{Table: by.Table.ID, Key: by.Key})
		}
	}
	d.Roles = rolesIn(r, &d)
	return d
}
