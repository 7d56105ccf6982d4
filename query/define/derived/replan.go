package derived

import (
	"cmp"
	"context"
	"reflect"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/view/viewplan"
)

// Inlining returns the incremental views and queues whose plans contain the plain view v.
func Inlining(c *catalog.Catalog, v *catalog.StoredView) (all []*catalog.Table) {
	for _, t := range c.DerivedTables() {
		if slices.ContainsFunc(t.Derived.Generations(), func(g *catalog.Generation) bool { return inlines(c, g, v) }) {
			all = append(all, t)
		}
	}
	return all
}

func inlines(c *catalog.Catalog, g *catalog.Generation, v *catalog.StoredView) bool {
	return g.Refresh == 0 && slices.Contains(Reach(c, g).Views, v)
}

// Reach returns a plan with only the plain views and the tables that the query of g reads in c.
func Reach(c *catalog.Catalog, g *catalog.Generation) *read.Plan {
	p := &read.Plan{Uses: g.Uses}
	for uses := slices.Clip(g.Uses); len(uses) > 0; uses = uses[1:] {
		if t := c.TableNamed(uses[0].Namespace, uses[0].Name); t != nil {
			p.Tables = append(p.Tables, t)
		} else if v := c.StoredView(uses[0].Namespace, uses[0].Name); v != nil && !slices.Contains(p.Views, v) {
			p.Views, uses = append(p.Views, v), append(uses, v.Uses...)
		}
	}
	return p
}

// Followers are the views and queues that are built again because a plain view was replaced.
type Followers struct {
	tables   []*catalog.Table
	warnings []string
}

// Follow adds to edit, which has replaced the plain view v of before, a new generation for each reader
// whose plan changes. It has the effect of CREATE OR REPLACE with the reader's own query.
func (s *Definer) Follow(ctx context.Context, before *catalog.Catalog, edit *ddl.Editor, v *catalog.StoredView) (f Followers, _ error) {
	for _, t := range Inlining(before, v) {
		if err := edit.Apply(); err != nil {
			return f, err
		}
		d, err := s.replan(ctx, before, edit, edit.Catalog.TableByID(t.ID))
		if err != nil {
			return f, s.errCannotFollow(before, t, v, err)
		}
		if d == nil {
			continue
		}
		f.tables = append(f.tables, edit.Catalog.TableByID(t.ID))
		for _, w := range d.warnings {
			f.warnings = append(f.warnings, t.QualifiedName()+": "+w)
		}
	}
	return f, nil
}

// Await waits for the builds of f. A failure is only a warning, because the plain view is replaced.
func (s *Definer) Await(ctx context.Context, f Followers) (warnings []string) {
	if s.Transaction() != nil {
		return f.warnings
	}
	return append(f.warnings, s.awaitAll(ctx, f.tables)...)
}

// errCannotFollow gives the reason only to the owner of t, because it can quote its query.
func (s *Definer) errCannotFollow(c *catalog.Catalog, t *catalog.Table, v *catalog.StoredView, cause error) error {
	p := problem.As(cause)
	if p == nil {
		return cause
	}
	why := p.Message
	if authorize.For(c, s.Caller).RequireOwner(t.Object()) != nil {
		why = "only its owner can rebuild it"
	}
	return t.Dependent().Prevents("cannot follow the new query of %s: %s", v.QualifiedName(), why).
		WithHint("give the new view another name, and switch the %s to it with CREATE OR REPLACE", t.Noun())
}

// replan gives t a generation for the plain views of edit. It returns nil if the plan for those of
// before is still valid.
func (s *Definer) replan(ctx context.Context, before *catalog.Catalog, edit *ddl.Editor, t *catalog.Table) (_ *derivation, err error) {
	c, d := edit.Catalog, s.restate(edit.Catalog, t)
	if d.generation.Refresh > 0 {
		return nil, errBeingBuilt(t)
	}
	if d.planned, err = d.planStored(c); err != nil {
		return nil, err
	}
	if d.isUnchanged(before) {
		return nil, nil
	}
	d.storePlan() // it adds to the sources that isUnchanged compares
	for i := range d.columns {
		d.columns[i].Type = d.planned.Types[i]
	}
	d.table = ddl.WithGenerations(d.table, func(g *catalog.Generation) { g.Outdated = sourceUses(before, g) })
	plan := Reach(c, &d.generation)
	if err := cmp.Or(authorize.For(c, s.Caller).RequireOwner(t.Object()), d.mayMaintain(plan), d.shape(ctx, plan)); err != nil {
		return nil, err
	}
	d.warnings = append(d.warnings, d.prepare(before, edit)...)
	if err := edit.ReplaceTable(ddl.WithNext(d.table, &d.generation), s.Now).Apply(); err != nil {
		return nil, err
	}
	return d, checkReplaceable(edit.Catalog, edit.Catalog.TableByID(t.ID)) // its owner may lack a new source
}

// restate returns the derivation that replaces t by its newest query and options.
func (s *Definer) restate(c *catalog.Catalog, t *catalog.Table) *derivation {
	g := *cmp.Or(t.Derived.Next, t.Derived.Active)
	d := &derivation{Definer: s, catalog: c, old: t, table: ddl.Alter(t).Table(), columns: append(t.QueryColumns(), g.Added...)}
	g.Added, g.Outdated, g.Cut, g.Start, g.KeepsRows = nil, nil, nil, catalog.FromScratch, false
	d.generation, d.Queue = g, t.IsQueue()
	if d.Queue {
		d.queue = *t.Derived.Queue
	}
	return d
}

// planStored plans the query of an existing view. It does not see the columns that were added since.
func (d *derivation) planStored(c *catalog.Catalog) (viewplan.Result, error) {
	g := &d.generation
	order := []int{g.UserColumn}
	for i := range d.columns {
		if i != g.UserColumn {
			order = append(order, i)
		}
	}
	o := d.planOptions(order)
	o.Catalog, o.Expiry, o.Within = c, g.Expiry, c.RefreshedQuery(d.old, g)
	return viewplan.Build(g.Query, o)
}

// isUnchanged reports whether the view has one generation, which was valid in before and still is. The
// stored plan cannot be compared, because another release may have made it.
func (d *derivation) isUnchanged(before *catalog.Catalog) bool {
	all := d.old.Derived.Generations()
	old, err := d.planStored(before)
	return err == nil && len(all) == 1 && all[0].Outdated == nil &&
		reflect.DeepEqual(old.Sources, d.planned.Sources) && dataflow.SamePlan(old.Plan, d.planned.Plan)
}

// sourceUses returns the value of Outdated for g.
func sourceUses(c *catalog.Catalog, g *catalog.Generation) []catalog.ViewUse {
	if g.Refresh > 0 {
		return nil
	}
	all := slices.Clone(g.Uses)
	for _, s := range g.Sources {
		t := c.TableByID(s.Table)
		use := catalog.ViewUse{Namespace: t.Namespace, Name: t.Name}
		for _, column := range t.Schema().Columns {
			if !column.Hidden && slices.Contains(s.Columns, int64(column.ID)) {
				use.Columns = append(use.Columns, column.Name)
			}
		}
		all = append(all, use)
	}
	return all
}
