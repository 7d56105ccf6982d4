package undo

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/write"
)

// Rows and keys store their labels, and only a transaction can rewrite them, which cannot restore a table. If labels
// were renamed since the drop, a table and its dependents therefore return with a stand-in for their enum. RENAME
// VALUE then converts them, and the enum replaces the stand-in. Each of these steps leaves valid definitions.

// standIn is an enum with the labels that another one had at a drop.
type standIn struct {
	former          *datum.Enum
	namespace, name string
}

func enumRenaming(c *catalog.Catalog, e *datum.Enum, namespace, name string) ddl.Renaming {
	old := pgvalue.TypeName{Namespace: e.Namespace, Name: e.Name}
	return rebind.TypeRenaming(&pgcatalog.View{Catalog: c}, old, namespace, name).OfEnum(e, namespace, name)
}

// renamedSince returns the present labels by those that RENAME VALUE has changed in an earlier version of an enum.
// known is false if the labels differ for another reason, as in a type that was created again.
func renamedSince(c *catalog.Catalog, old *datum.Enum) (names map[string]string, known bool) {
	if old == nil || c.Enum(old.Namespace, old.Name) == nil {
		return nil, true
	}
	names, history := catalog.RenamedLabels(old, c.Enum(old.Namespace, old.Name)), c.Types().EnumHistory(old)
	for i, label := range old.Labels {
		if _, differs := names[label]; differs && !slices.Contains(history.Renamed, catalog.FormerLabel{Label: label, Rank: old.Ranks[i]}) {
			return nil, false
		}
	}
	return names, true
}

// neededStandIns returns those for the enums of the targets.
func (r *restore) neededStandIns() (all []standIn) {
	for _, t := range r.targets {
		for _, e := range t.Enums() {
			names, _ := renamedSince(r.before, e)
			if len(names) == 0 || !r.Writer.Has(feature.Conversions) || slices.ContainsFunc(all, func(s standIn) bool { return s.former.Is(e) }) {
				continue
			}
			suffix := "undrop_" + strconv.Itoa(int(t.ID)) + "_" + strconv.Itoa(len(all)+1)
			all = append(all, standIn{e, t.namespace, catalog.DefaultName(e.Name, nil, suffix)})
		}
	}
	return all
}

// withFormerLabels calls restore in the trial while the enums have their former labels, and then gives the
// restored definitions the stand-ins.
func (r *restore) withFormerLabels(restore func() error) error {
	d, aside := r.edit, func(i int) string { return rebind.ReplacedEnum + strconv.Itoa(i) }
	rename := func(namespace, name, toNamespace, to string) error {
		e := d.Catalog.Enum(namespace, name)
		return d.RenameEnum(e, toNamespace, to, enumRenaming(d.Catalog, e, toNamespace, to), r.Now)
	}
	if r.standIns == nil {
		return restore()
	}
	for _, t := range d.Catalog.DerivedTables() { // a reader would keep the enums of its sources from being renamed
		d.ReplaceTable(ddl.WithGenerations(t, func(g *catalog.Generation) { g.Uses, g.Outdated, g.Sources = nil, nil, nil }), r.Now)
	}
	for i, s := range r.standIns {
		if err := rename(s.former.Namespace, s.former.Name, s.former.Namespace, aside(i)); err != nil {
			return err
		}
		if err := d.PutEnum(s.former, r.Now).Apply(); err != nil {
			return err
		}
	}
	if err := restore(); err != nil {
		return err
	}
	for i, s := range r.standIns {
		e := s.former
		if !r.canConvert(e) {
			return problem.New(problem.Unsupported, "the labels of %s cannot be converted", e) // see checkLabels
		}
		if err := rename(e.Namespace, e.Name, s.namespace, s.name); err != nil {
			return err
		}
		if err := rename(e.Namespace, aside(i), e.Namespace, e.Name); err != nil {
			return err
		}
	}
	return nil
}

// canConvert reports whether the caller may rewrite the tables that the trial has restored with an enum, and whether
// their dependents work with a stand-in. Neither a plan nor a call of a function for the real enum does.
func (r *restore) canConvert(e *datum.Enum) bool {
	c := r.edit.Catalog
	k := authorize.For(c, r.Caller)
	tables := c.Types().TablesWith(e)
	if slices.ContainsFunc(tables, func(t *catalog.Table) bool {
		apart := c.GroupOf(log.Partition{Table: t.ID}) != c.GroupOf(log.Partition{Table: tables[0].ID})
		return t.Derived != nil || apart || !r.Writer.CanMigrate(t) || k.RequireOwner(t.Object()) != nil || !k.ShowsAllRows(t)
	}) {
		return false
	}
	return !slices.ContainsFunc(r.before.Objects().Using(catalog.EnumUse(e)), func(o *catalog.Object) bool {
		return o.Kind == catalog.RoutineObject && countCallers(c, o) > countCallers(r.before, o)
	})
}

func countCallers(c *catalog.Catalog, function *catalog.Object) int {
	name := callback.RoutineOf(function).String()
	return len(slices.DeleteFunc(rebind.All(c), func(d rebind.Dependent) bool { return !d.Calls(name) }))
}

// withStandIns returns a dropped table whose definition has the stand-ins.
func (r *restore) withStandIns(t *catalog.Table) *catalog.Table {
	for _, s := range r.standIns {
		t = enumRenaming(r.before, s.former, s.namespace, s.name).Table(t)
	}
	return t
}

// convertLabels replaces the stand-ins. The tables are already in use, so a failure is only a warning.
func (r *restore) convertLabels(ctx context.Context) (at log.Position) {
	for _, s := range r.standIns {
		if err := r.convert(ctx, s); err != nil {
			r.warnf("the restored columns have the type %s.%s, because they could not get the present labels of %s (%v); convert them with ALTER TABLE",
				s.namespace, s.name, s.former, err)
		}
		at = r.Log.Position()
	}
	return at
}

func (r *restore) convert(ctx context.Context, s standIn) error {
	names, _ := renamedSince(r.before, s.former)
	for _, step := range renameSteps(s.former.Labels, names) {
		name := (&pgcatalog.View{Catalog: r.before}).Qualified(s.namespace, s.name)
		if err := r.run(ctx, "ALTER TYPE "+name+" RENAME VALUE "+sqlquote.String(step[0])+" TO "+sqlquote.String(step[1])); err != nil {
			return err
		}
	}
	_, err := r.Propose(ctx, write.Once{}, log.ProposeOptions{}, proposal.Edited(func(d *ddl.Editor) error {
		c := d.Catalog
		own, e := c.Enum(s.namespace, s.name), c.Enum(s.former.Namespace, s.former.Name)
		isDerived := func(t *catalog.Table) bool { return t.Derived != nil }
		if own == nil || e == nil || !catalogstore.Extends(e, own) || slices.ContainsFunc(c.Types().TablesWith(own), isDerived) {
			return problem.New(problem.WrongState, "a type was changed at the same time")
		}
		return d.MergeEnum(own, e, enumRenaming(c, own, e.Namespace, e.Name), r.Now)
	}))
	return err
}

// renameSteps orders the renames of some labels so that each new name is free. A cycle needs a spare name.
func renameSteps(labels []string, names map[string]string) (steps [][2]string) {
	labels, names = slices.Clone(labels), maps.Clone(names)
	for len(names) > 0 {
		pending := slices.Sorted(maps.Keys(names))
		from := pending[max(0, slices.IndexFunc(pending, func(old string) bool { return !slices.Contains(labels, names[old]) }))]
		goal, to := names[from], names[from]
		for i := 0; slices.Contains(labels, to); i++ {
			to = "spare_for_undrop_" + strconv.Itoa(i)
		}
		delete(names, from)
		if to != goal {
			names[to] = goal
		}
		labels[slices.Index(labels, from)], steps = to, append(steps, [2]string{from, to})
	}
	return steps
}
