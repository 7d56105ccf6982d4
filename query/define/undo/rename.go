package undo

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/policy"
)

// The record of a table has its old name, which another relation may have taken. UNDROP ... AS therefore begins
// with a trial in a catalog that is never proposed: it moves that relation aside, restores the table under its old
// name, and renames it. The records then get the definitions from that catalog, and pass all checks as usual.

// followNames gives the targets records for their new names and for stand-ins. A dependent that cannot follow
// keeps its old definition, which the restore rejects with a warning.
func (r *restore) followNames(ctx context.Context) error {
	standIns := r.neededStandIns()
	if standIns == nil && !slices.ContainsFunc(r.targets, func(t target) bool {
		return t.isRenamed() && (t.Dropped.Dependents != nil || t.Dropped.Policies != nil)
	}) {
		return nil
	}
	quiet := *r.Undoer
	quiet.warnings = nil
	trial := &restore{Undoer: &quiet, view: r.view, edit: ddl.Edit(r.before.Private()), before: r.before, standIns: standIns}
	var warnings []string
	err := trial.withFormerLabels(func() (err error) {
		warnings, err = trial.restoreAndRename(ctx, r.targets)
		return err
	})
	if problem.As(err) != nil {
		return ctx.Err()
	} else if err != nil {
		return err
	}
	r.warnings, r.standIns, r.renamed = append(r.warnings, warnings...), standIns, map[log.TableID]*catalog.Table{}
	for i, t := range r.targets {
		r.targets[i].Table = r.withStandIns(trial.withRenamedRecord(t.Table, r.renamed))
	}
	return nil
}

func (t target) isRenamed() bool { return t.namespace != t.Namespace || t.name != t.Name }

// restoreAndRename runs the trial, and returns the warnings of the renames.
func (r *restore) restoreAndRename(ctx context.Context, targets []target) ([]string, error) {
	for _, t := range targets {
		r.targets = append(r.targets, target{t.Table, t.Namespace, t.Name})
	}
	makeRoom := func(t target) error {
		if !r.edit.Catalog.HasNamespace(t.Namespace) {
			r.edit.CreateNamespace(t.Namespace, r.Now)
		}
		return cmp.Or(r.edit.Apply(), r.vacate(ctx, catalog.ViewUse{Namespace: t.Namespace, Name: t.Name}))
	}
	if err := r.forEach(makeRoom, r.types, r.enums, r.sequences, r.table); err != nil {
		return nil, err
	}
	derived, err := r.dependents()
	r.targets = append(r.targets, derived...)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(r.forEach(r.grants, r.policies), r.closeOutdated()); err != nil {
		return nil, err
	}
	err = r.forEach(r.readingPolicies)
	b := r.Binder()
	for i := 0; err == nil && i < len(targets); i++ {
		t := targets[i]
		if now := r.current(t); now.Namespace != t.namespace || now.Name != t.name {
			err = r.renameTable(ctx, b, t)
		}
	}
	return b.Warnings, err
}

// spareName returns a name that no relation of some schemas has.
func (r *restore) spareName(namespaces ...string) string {
	for i := 0; ; i++ {
		name := "set_aside_for_undrop_" + strconv.Itoa(i)
		if !slices.ContainsFunc(namespaces, func(namespace string) bool { return r.edit.Catalog.HasName(namespace, name) }) {
			return name
		}
	}
}

// vacate renames the relation that has a name, if there is one.
func (r *restore) vacate(ctx context.Context, name catalog.ViewUse) error {
	d, spare := r.edit, catalog.ViewUse{Namespace: name.Namespace, Name: r.spareName(name.Namespace)}
	if !d.Catalog.HasName(name.Namespace, name.Name) {
		return nil
	}
	if q := d.Catalog.Sequence(name.Namespace, name.Name); q != nil {
		next := *q
		next.Name = spare.Name
		return cmp.Or(d.PutSequence(next), d.Apply())
	}
	return r.Binder().Rename(ctx, d, rebind.Rename{Old: name, Next: spare}, func() error {
		if t := d.Catalog.TableNamed(name.Namespace, name.Name); t != nil {
			return d.RenameTable(t, spare.Name, r.Now).Apply()
		}
		return d.RenameView(d.Catalog.StoredView(name.Namespace, name.Name), spare.Namespace, spare.Name)
	})
}

// renameTable gives a restored table the name of its target.
func (r *restore) renameTable(ctx context.Context, b *rebind.Binder, t target) error {
	d, next := r.edit, catalog.ViewUse{Namespace: t.namespace, Name: t.name}
	if err := r.vacate(ctx, next); err != nil {
		return err
	}
	old := catalog.ViewUse{Namespace: r.current(t).Namespace, Name: r.current(t).Name}
	return b.Rename(ctx, d, rebind.Rename{Old: old, Next: next}, func() error {
		if old.Namespace != next.Namespace { // either schema may have the name that the table has in the other
			if err := d.RenameTable(r.current(t), r.spareName(old.Namespace, next.Namespace), r.Now).Apply(); err != nil {
				return err
			}
			if err := cmp.Or(d.MoveTable(r.current(t), next.Namespace, r.Now), d.Apply()); err != nil {
				return err
			}
		}
		return d.RenameTable(r.current(t), next.Name, r.Now).Apply()
	})
}

// withRenamedRecord returns a dropped table with the definitions that the trial has restored and renamed. It adds
// the materialized views and queues among them to derived.
func (r *restore) withRenamedRecord(t *catalog.Table, derived map[log.TableID]*catalog.Table) *catalog.Table {
	next := t.Copy()
	next.Dropped = r.renamedPolicies(t)
	if t.Dropped.Dependents == nil {
		return next
	}
	c, all := r.edit.Catalog, *t.Dropped.Dependents
	all.Views, all.Objects, all.Policies, all.Inputs = slices.Clone(all.Views), slices.Clone(all.Objects), slices.Clone(all.Policies), map[uint32][]catalog.PolicyInput{}
	for i, v := range all.Views {
		all.Views[i] = r.renamedView(v, derived)
	}
	for i, old := range all.Objects {
		all.Inputs[old.ID] = t.Dropped.Dependents.Inputs[old.ID]
		if now := c.Objects().ByID(old.ID); now != nil && r.before.Objects().ByID(old.ID) == nil {
			o := *now
			o.Revision = old.Revision
			all.Objects[i], all.Inputs[o.ID] = &o, bodyInputs(c, now)
		}
	}
	for i, old := range all.Policies {
		if on := c.TableOrSuccessor(old.Table); on != nil && !r.closed[on.ID] && policyLike(r.before, on.ID, old.Policy) == nil {
			if now := policyLike(c, on.ID, old.Policy); now != nil {
				all.Policies[i] = catalog.DroppedPolicy{Policy: withConditionsOf(old.Policy, now), Inputs: policyInputs(c, now)}
			}
		}
	}
	next.Dropped.Dependents = &all
	return next
}

func (r *restore) renamedView(v catalog.DroppedView, derived map[log.TableID]*catalog.Table) catalog.DroppedView {
	c := r.edit.Catalog
	if v.View != nil {
		now := c.StoredView(v.View.Namespace, v.View.Name)
		if now == nil || now.Created != v.View.Created || !r.hasRestored(v) {
			return v
		}
		return droppedView(c, now)
	}
	old, now := r.before.DroppedTable(v.Table), c.TableByID(v.Table)
	if old == nil || now == nil {
		return v
	}
	next := ddl.WithGenerations(old, func(g *catalog.Generation) {
		from := cmp.Or(now.Derived.Generation(g.Number), now.Derived.Active) // the trial may have started another
		g.Query, g.Uses, g.Views, g.EventTime = from.Query, from.Uses, from.Views, from.EventTime
	})
	next.Dropped, derived[old.ID] = r.renamedPolicies(old), next
	return droppedView(c, next.AsView())
}

// renamedPolicies returns a copy of the record of t, with the conditions that its policies have after the trial.
func (r *restore) renamedPolicies(t *catalog.Table) *catalog.Drop {
	c, record := r.edit.Catalog, *t.Dropped
	if r.closed[t.ID] {
		return &record
	}
	record.Policies = nil
	alone := ddl.Edit(c).RemovePolicies(t.ID) // without those from the records of other tables
	for _, old := range t.Dropped.Policies {
		now := cmp.Or(policyLike(c, t.ID, old), old)
		record.Policies = append(record.Policies, withConditionsOf(old, now))
		alone.PutPolicy(now)
	}
	if alone.Apply() != nil {
		return new(*t.Dropped)
	}
	record.PolicyInputs = append(policy.Inputs(alone.Catalog, c.TableByID(t.ID)), inlinedByPolicies(c, record.Policies...)...)
	return &record
}

// policyLike returns the policy of a table that is a restored version of old, or nil.
func policyLike(c *catalog.Catalog, on log.TableID, old *rights.Policy) *rights.Policy {
	for _, p := range c.Rights().Policies(on) {
		if p.Name == old.Name && p.Created == old.Created && !isSubstitute(p, old) {
			return p
		}
	}
	return nil
}

func withConditionsOf(p, other *rights.Policy) *rights.Policy {
	next := *p
	next.Using, next.Check = other.Using, other.Check
	return &next
}
