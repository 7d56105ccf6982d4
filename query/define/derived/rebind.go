package derived

import (
	"bytes"
	"cmp"
	"context"
	"reflect"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/define/resultcolumn"
	"kalamlog.dev/kalam/query/parse"
)

// This file makes views and queues follow a source that gets other types or another primary key. A view with
// a key is computed again. A queue or a stream keeps its rows, and continues catalog.FromCommit.

// SetAside makes views and queues cease to name their sources, so that these can change. readers must include
// all readers of each materialized view in it. The caller must store the plain views again, and Rebind the others.
func (s *Definer) SetAside(ctx context.Context, d *ddl.Editor, readers []*catalog.StoredView) error {
	for _, v := range readers {
		if v.Table == nil {
			plain := *cmp.Or(d.Catalog.StoredView(v.Namespace, v.Name), v)
			plain.Uses = nil
			d.CreateView(&plain, true, plain.Created)
			continue
		}
		if err := s.awaitSwitch(ctx, v.Table); err != nil {
			return err
		}
		d.ReplaceTable(ddl.WithGenerations(v.Table, func(g *catalog.Generation) { g.Uses, g.Outdated, g.Sources = nil, nil, nil }), s.Now)
	}
	return d.Apply()
}

// awaitSwitch waits until the committed active generation of t no longer needs the one that it continues.
func (s *Definer) awaitSwitch(ctx context.Context, t *catalog.Table) error {
	if t.IsNew() || !t.Derived.IsSwitching() {
		return nil
	}
	return s.awaitView(ctx, t.ID, func(t *catalog.Table) (bool, error) {
		if !t.Derived.IsSwitching() {
			return true, nil
		}
		status, err := s.Materializer.Readiness().ViewStatus(t, t.Derived.Active)
		return status.Stopped || status.Serves(), err
	})
}

// rebinding gives a view or queue a generation for its changed sources.
type rebinding struct {
	*derivation
	before    *catalog.Catalog
	edit      *ddl.Editor
	committed *catalog.Table // the view as other transactions see it, or nil
	changes   []columnChange
	former    *rebinding // has the query for before, if a rename has already changed it
}

// Rebind follows SetAside and the change of the sources. t is the definition in before, and query is its
// newest query for the catalog of d. Each table must be rebound after those that it reads.
func (s *Definer) Rebind(ctx context.Context, before *catalog.Catalog, d *ddl.Editor, t *catalog.Table, query string) error {
	if err := d.Apply(); err != nil {
		return err
	}
	return s.rebind(ctx, before, d, t, query, nil)
}

// Replan gives t, a table of d, a new generation if the rename of a column has changed its plan.
func (s *Definer) Replan(ctx context.Context, before *catalog.Catalog, d *ddl.Editor, t *catalog.Table) error {
	if err := s.awaitSwitch(ctx, t); err != nil {
		return err
	}
	former := &rebinding{derivation: s.restate(before, before.TableByID(t.ID)), before: before}
	return s.rebind(ctx, before, d, t, t.Derived.Generations()[0].Query, former)
}

func (s *Definer) rebind(ctx context.Context, before *catalog.Catalog, d *ddl.Editor, t *catalog.Table, query string, former *rebinding) error {
	if isRefreshing(t) { // the new generation overtakes it
		t = ddl.WithNext(t, nil)
	}
	b := &rebinding{derivation: s.restate(d.Catalog, t), before: before, edit: d, committed: before.Committed().TableByID(t.ID), former: former}
	changed, err := b.plan(ctx, query)
	switch {
	case err != nil:
		return b.explain(err)
	case !changed:
		return d.ReplaceTable(ddl.WithGenerations(t, b.adoptText), s.Now).Apply()
	case t.Derived.Next != nil && t.Derived.Active != nil:
		return errBeingBuilt(t)
	case t.AppendsResults():
		return b.resume(ctx)
	}
	return b.rebuild(ctx)
}

// plan plans the query, and reports whether the view needs another generation.
func (b *rebinding) plan(ctx context.Context, query string) (changed bool, _ error) {
	g, former := &b.generation, cmp.Or(b.former, b)
	if err := former.findUserColumn(ctx); err != nil {
		return false, err
	}
	g.UserColumn = former.generation.UserColumn
	previous, _ := former.planStored(b.before) // a view with refresh has no plan
	if err := b.setQuery(ctx, query); err != nil {
		return false, err
	}
	types, err := b.resultTypes(ctx)
	if err != nil {
		return false, err
	}
	if len(types) != len(b.columns) {
		return false, problem.New(problem.InvalidDefinition, "its query would have other columns")
	}
	if g.Refresh > 0 {
		b.compareTypes(nil, types)
		return b.changes != nil, nil
	}
	changed = !reflect.DeepEqual(previous.Sources, b.planned.Sources) || !dataflow.SamePlan(previous.Plan, b.planned.Plan)
	b.storePlan()
	b.compareTypes(previous.Types, types)
	return changed || b.changes != nil, nil
}

// asRoot returns the call with which a stored query is planned, because the caller need not have access to it.
func (b *rebinding) asRoot() *call.Call {
	root := *b.Call
	root.Caller, root.Namespace = identity.Root, b.generation.Home
	return &root
}

// findUserColumn sets Generation.UserColumn of an incremental view that has not stored it.
func (b *rebinding) findUserColumn(ctx context.Context) error {
	g := &b.generation
	if b.old.Kind != catalog.User || g.Refresh > 0 || g.Views != nil {
		return nil
	}
	for g.UserColumn = range b.columns { // only the right order gives the stored plan
		planned, err := b.planStored(b.before)
		if err == nil && dataflow.SamePlan(planned.Plan, g.Plan) {
			return nil
		}
	}
	plan, err := b.Reads.PlanStored(ctx, b.asRoot(), b.catalog, b.catalog.RefreshedQuery(b.old, g))
	if err != nil {
		return err
	}
	shown, err := b.Reads.Columns(ctx, b.asRoot(), plan)
	g.UserColumn = max(0, slices.IndexFunc(shown, func(c catalog.ViewColumn) bool { return c.Name == catalog.UserColumn }))
	return err
}

// setQuery sets the text of the generation, and what it uses. Further sources need the usual privileges.
func (b *rebinding) setQuery(ctx context.Context, query string) error {
	g := &b.generation
	old := Reach(b.before, g)
	if query != g.Query {
		plan, err := b.Reads.PlanView(ctx, b.asRoot(), b.catalog, parse.Select{Text: query})
		if err != nil {
			return err
		}
		g.Query, g.Uses = query, plan.Uses
	}
	now := Reach(b.catalog, g)
	if bytes.Equal(g.Views, old.DigestViews()) {
		g.Views = now.DigestViews()
	}
	isNew := func(t *catalog.Table) bool {
		return !slices.ContainsFunc(old.Tables, func(o *catalog.Table) bool { return t.QualifiedName() == o.QualifiedName() })
	}
	if !slices.ContainsFunc(now.Tables, isNew) {
		return nil
	}
	if g.Refresh > 0 {
		return b.protect(now)
	}
	return cmp.Or(b.mayMaintain(now), b.protect(now))
}

// adoptText gives the newest query to a generation whose plan is still valid.
func (b *rebinding) adoptText(g *catalog.Generation) {
	if next := &b.generation; g.Number == next.Number {
		g.Query, g.Uses, g.Views = next.Query, next.Uses, next.Views
	}
}

// explain words an error of the new plan. Only the owner of the view learns the cause, which can quote its query.
func (b *rebinding) explain(err error) error {
	p := problem.As(err)
	if p == nil || p.Code == problem.VersionConflict {
		return err
	}
	why := p.Message
	if authorize.For(b.before, b.Caller).RequireOwner(b.old.Object()) != nil {
		why = hiddenCause
	}
	return b.refusal(b.old, "cannot follow this change: %s", why).WithHint("replace or drop the %s first", b.old.Noun())
}

// refusal is catalog.StoredView.Prevents, but names t only to a caller who may know it.
func (b *rebinding) refusal(t *catalog.Table, format string, args ...any) *problem.Error {
	if !authorize.For(b.before, b.Caller).Sees(t) {
		return problem.New(problem.DependentObjects, format, args...).WithPrefix(catalog.HiddenDependent + " ")
	}
	return t.AsView().Prevents(format, args...)
}

// asExpired converts the refusal of a rebuild, which CREATE OR REPLACE could force.
func (b *rebinding) asExpired(err error) error {
	if !problem.Is(err, problem.InvalidDefinition) {
		return err
	}
	return b.refusal(b.old, "cannot follow this change, because it depends on rows that have expired or are final").
		WithHint("drop the %s first; CREATE TABLE ... AS can keep its rows", b.old.Noun())
}

// errUntraceable refuses a change after which the queue or stream t would lose or repeat rows.
func (b *rebinding) errUntraceable(t *catalog.Table, why string) error {
	return b.refusal(t, "cannot follow this change without losing or repeating rows: %s", why).
		WithHint("make the change in another way, or drop the %s first", t.Noun())
}

// sameType reports whether a column of one type holds the values of the other as they are.
func sameType(a, b datum.Type) bool { return a.Plain().Equal(b.Plain()) }

// resultTypes plans the query, and returns the types of its columns in the order of the table.
func (d *derivation) resultTypes(ctx context.Context) (types []datum.Type, err error) {
	g := &d.generation
	if g.Refresh == 0 {
		d.planned, err = d.planStored(d.catalog)
		return d.planned.Types, err
	}
	at := *d.Call
	at.Caller, at.Namespace = identity.Root, g.Home // the caller need not have access to the view
	plan, err := d.Reads.PlanStored(ctx, &at, d.catalog, d.catalog.RefreshedQuery(d.old, g))
	if err != nil {
		return nil, err
	}
	shown, err := d.Reads.Columns(ctx, &at, plan)
	for i := 0; i < len(shown) && err == nil; i++ {
		var t datum.Type
		if t, err = resultcolumn.Type(d.catalog, shown[i]); i == g.UserColumn {
			types = slices.Insert(types, 0, t)
		} else {
			types = append(types, t)
		}
	}
	return types, err
}
