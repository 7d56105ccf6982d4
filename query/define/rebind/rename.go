package rebind

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/define/derived"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// Rename is the new name of a table or view, or of a column of a table.
type Rename struct {
	Old, Next catalog.ViewUse // equal if a column is renamed
	From, To  string          // the column, as its table spells it
}

// Rename calls apply, which adds a rename to d, and makes the views, queues, policies, routines and named
// live queries follow it. The plans of incremental views refer to IDs, and remain unless they have whole rows.
func (b *Binder) Rename(ctx context.Context, d *ddl.Editor, name Rename, apply func() error) error {
	r := &renamer{Binder: b, Rename: name, edit: d, before: d.Catalog}
	steps := []func() error{
		func() error { return r.replaceViews(r.detached) }, // each mutation must leave the catalog valid
		apply,
		r.routines, // a view may inline one
		func() error {
			return r.replaceViews(func(v *catalog.StoredView) (*catalog.StoredView, error) { return r.view(ctx, v) })
		},
		r.regclasses, r.followIndirectly, r.policies,
		func() error { return b.resume(d) },
		func() error { return r.liveQueries(ctx) },
	}
	if name.From != "" {
		steps = append(steps, func() error { return b.rowsInPolicies(d, name.Next) }, func() error { return r.rowsInViews(ctx) })
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// RenameInBodies is the part of Rename that edits the routines. d has the rename, which may be zero, and before lacks it.
func (b *Binder) RenameInBodies(d *ddl.Editor, before *catalog.Catalog, name Rename) error {
	if name.Old.Name == "" {
		return nil
	}
	return (&renamer{Binder: b, Rename: name, edit: d, before: before}).routines()
}

// renamer holds the state of Binder.Rename.
type renamer struct {
	*Binder
	Rename
	edit   *ddl.Editor
	before *catalog.Catalog
	edited []*catalog.Object // the routines whose bodies have changed
}

// sources returns the editor for the sources of the definitions in a namespace.
func (r *renamer) sources(namespace string) pgsql.Rename {
	return pgsql.Rename{
		Before: r.options(r.before, namespace), After: r.options(r.edit.Catalog, namespace), Old: r.Old, Next: r.Next, From: r.From, To: r.To,
	}
}

func (r *renamer) concerns(v *catalog.StoredView) bool {
	use, found := v.UseOf(r.Old.String())
	return found && (r.From == "" || slices.Contains(use.Columns, r.From))
}

func (r *renamer) detached(v *catalog.StoredView) (*catalog.StoredView, error) {
	v = new(*v)
	v.Uses = slices.DeleteFunc(slices.Clone(v.Uses), func(u catalog.ViewUse) bool { return u.String() == r.Old.String() })
	return v, nil
}

// query returns v with the new name in its stored query.
func (r *renamer) query(ctx context.Context, v *catalog.StoredView) (*catalog.StoredView, error) {
	if r.From == "" {
		return r.Reads.Retarget(ctx, r.before, v, r.Old, r.Next)
	}
	return r.Reads.RenameColumn(ctx, r.before, v, r.before.TableNamed(r.Old.Namespace, r.Old.Name), r.From, r.To)
}

// view is like query, but translates the renamed source if v has one, so that later changes can use it.
func (r *renamer) view(ctx context.Context, v *catalog.StoredView) (*catalog.StoredView, error) {
	next, err := r.query(ctx, v)
	if err == nil && pgsql.IsTranslatedView(v.Query) {
		next.Query = cmp.Or(r.sources(v.Namespace).View(v, next), next.Query)
	}
	return next, err
}

// replaceViews stores the results of f for the original views and generations that have the old name.
func (r *renamer) replaceViews(f func(*catalog.StoredView) (*catalog.StoredView, error)) error {
	for _, v := range r.before.Dependents() {
		switch {
		case !r.concerns(v):
		case v.Table == nil:
			next, err := f(v)
			r.edit.Add(nil, err).CreateView(cmp.Or(next, v), true, v.Created)
		default:
			r.edit.ReplaceTable(ddl.WithGenerations(v.Table, func(g *catalog.Generation) {
				query := r.before.RefreshedQuery(v.Table, g)
				query.Table = v.Table
				if !r.concerns(query) {
					return
				}
				if next, err := f(query); r.edit.Add(nil, err).Err() == nil {
					g.Query, g.Uses = next.Query, next.Uses
				}
			}), r.Now)
		}
	}
	return r.edit.Apply()
}

func (r *renamer) policies() error {
	t := r.before.TableNamed(r.Old.Namespace, r.Old.Name)
	if t == nil { // policies cannot read views
		return nil
	}
	changed, err := policy.Rename{Before: r.before, After: r.edit.Catalog, Table: t.ID, From: r.From, To: r.To}.Policies(
		func(p *rights.Policy, condition string) (string, error) {
			d := policyOf(r.before, p)
			condition, err := r.sources(d.Table.Namespace).Policy(d.Table, condition)
			return condition, d.Refusal(err)
		})
	if err != nil {
		return err
	}
	for _, p := range changed {
		r.edit.ReplacePolicy(p)
	}
	if err := r.edit.Add(nil, r.capturedSources(changed)).Apply(); err != nil {
		return err
	}
	for _, p := range changed {
		if err := r.outdate(p); err != nil {
			return err
		}
	}
	return r.checkInlining(r.before, r.edit.Catalog, r.edited)
}

// capturedSources qualifies the new name of a column in the sources of the policies that do not use that column.
func (r *renamer) capturedSources(changed []*rights.Policy) error {
	if r.From == "" {
		return nil
	}
	for _, p := range policiesNaming(r.before, r.Old, r.To) {
		if slices.ContainsFunc(changed, func(o *rights.Policy) bool { return o.Table == p.Table.ID && o.Name == p.Name }) {
			continue
		}
		next, differs, err := withSources(p, r.sources(p.Table.Namespace).Policy)
		if err != nil {
			return p.Refusal(err)
		}
		if differs {
			r.edit.ReplacePolicy(next)
		}
	}
	return nil
}

// followIndirectly adapts the option event_time, and the digests of plain views that only the rename has
// outdated.
func (r *renamer) followIndirectly() error {
	for _, t := range r.edit.Catalog.DerivedTables() {
		changed := false
		next := ddl.WithGenerations(t, func(g *catalog.Generation) {
			old := r.before.TableByID(t.ID).Derived.Generation(g.Number)
			if digest := derived.Reach(r.edit.Catalog, g).DigestViews(); !bytes.Equal(g.Views, digest) && bytes.Equal(g.Views, derived.Reach(r.before, old).DigestViews()) {
				g.Views, changed = digest, true
			}
			g.EventTime = nil
			for _, name := range old.EventTime {
				g.EventTime = append(g.EventTime, r.eventTimes(g, name)...)
			}
			changed = changed || !slices.Equal(g.EventTime, old.EventTime)
		})
		if changed {
			r.edit.ReplaceTable(next, r.Now)
		}
	}
	return r.edit.Apply()
}

// eventTimes returns the names of the columns that an element of event_time has meant before the rename.
func (r *renamer) eventTimes(g *catalog.Generation, name string) (all []string) {
	meant := timedSources(r.before, g, name)
	if slices.Equal(meant, timedSources(r.edit.Catalog, g, name)) {
		return []string{name}
	}
	for _, id := range meant {
		t, column := r.edit.Catalog.TableByID(id), name[strings.LastIndex(name, ".")+1:]
		if place, ok := r.before.TableByID(id).Schema().Column(column); ok {
			column = t.Schema().Columns[place].Name
		}
		all = append(all, t.QualifiedName()+"."+column)
	}
	return all
}

// timedSources returns the sources to which an element of event_time applies. Streams take precedence.
func timedSources(c *catalog.Catalog, g *catalog.Generation, name string) []log.TableID {
	dot := strings.LastIndex(name, ".")
	var streams, all []log.TableID
	for _, s := range g.Sources {
		t := c.TableByID(s.Table)
		_, has := t.Schema().Column(name[dot+1:])
		has = has || name[dot+1:] == "_timestamp" && t.Kind == catalog.Stream
		if !has || slices.Contains(all, t.ID) || dot >= 0 && !strings.EqualFold(name[:dot], t.Name) && !strings.EqualFold(name[:dot], t.QualifiedName()) {
			continue
		}
		all = append(all, t.ID)
		if t.Kind == catalog.Stream || t.Kind == catalog.Events {
			streams = append(streams, t.ID)
		}
	}
	if streams != nil {
		return streams
	}
	return all
}
