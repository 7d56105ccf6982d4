// Package plainview defines plain views. It also keeps the meaning of stored queries when the tables
// and views that they read gain or lose columns.
package plainview

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/derived"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/define/resultcolumn"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
)

// Definer runs one statement.
type Definer struct {
	*proposal.Definition
	Reads   *read.Engine
	Derived *derived.Definer // for the materialized views and queues that read a replaced view
	Binder  *rebind.Binder   // for the plain views that do
}

// Create checks the query as if it ran now, and stores its text.
func (s *Definer) Create(ctx context.Context, st parse.CreateView) (result.Summary, error) {
	cat, home := s.Catalog(s.Materializer), s.NamespaceOf(st.View)
	if err := s.MayCreateIn(cat, home); err != nil {
		return result.Summary{}, err
	}
	if st.IfNotExists && cat.StoredView(home, st.View.Name) != nil {
		return result.Summary{Position: s.Log.Position()}, nil
	}
	def, err := s.viewDefinition(ctx, cat, st)
	if err != nil {
		return result.Summary{}, s.Inner(err, st.Query.Text)
	}
	if err := setOptions(def, st.Options); err != nil {
		return result.Summary{}, err
	}
	var retyped rebind.Change
	if old := cat.StoredView(home, st.View.Name); old != nil && st.Replace && authorize.For(cat, s.Caller).RequireOwner(old.Object()) == nil {
		if retyped, err = s.retypedColumns(ctx, cat, old, def); err != nil {
			return result.Summary{}, err
		}
	}
	var followers derived.Followers
	sum, err := s.Edit(ctx, func(d *ddl.Editor) (err error) {
		c := d.Catalog
		if !c.OnlyTemporarySince(cat.Version()) {
			return restart.ErrCatalogChanged
		}
		if old := c.StoredView(def.Namespace, def.Name); old != nil && st.Replace {
			followers, err = s.replace(ctx, d, def, retyped, st.View.Position)
			return err
		}
		return cmp.Or(s.put(d, def, false, st.View.Position), d.Add(s.OwnedByCaller(c, def.Object(), nil)).Err())
	})
	if err == nil {
		sum.Warnings = s.Derived.Await(ctx, followers)
	}
	return sum, err
}

// put stores a view. position is that of its name.
func (s *Definer) put(d *ddl.Editor, v *catalog.StoredView, replace bool, position int) error {
	return cmp.Or(s.MayReadAs(d.Catalog, v.Owner), call.At(d.CreateView(v, replace, s.Now).Err(), position))
}

// replace stores next in place of the view of the same name, and adapts its readers.
func (s *Definer) replace(ctx context.Context, d *ddl.Editor, next *catalog.StoredView, retyped rebind.Change, position int) (none derived.Followers, _ error) {
	c := d.Catalog
	old := c.StoredView(next.Namespace, next.Name)
	if err := authorize.For(c, s.Caller).RequireOwner(old.Object()); err != nil {
		return none, err
	}
	before, after := old.ColumnNames(), next.ColumnNames()
	if all := derived.Inlining(c, old); all != nil && (len(after) < len(before) || !slices.Equal(before, after[:len(before)])) {
		return none, all[0].Dependent().Prevents("depends on the names and the order of the columns of %s", old.QualifiedName()).
			WithHint("add columns only at the end")
	}
	err := cmp.Or(s.Reads.CheckColumnChange(ctx, c, old.Namespace, old.Name, movedColumns(old, next)), s.Reads.CheckColumnOrder(ctx, c, old, next))
	next.Owner, next.Comment = old.Owner, old.Comment
	if err := cmp.Or(err, s.put(d, next, true, position)); err != nil {
		return none, err
	}
	added := slices.DeleteFunc(slices.Clone(after), func(name string) bool { return slices.Contains(before, name) })
	if err := s.Binder.FollowColumns(d, c, rebind.Columns{Relation: catalog.ViewUse{Namespace: old.Namespace, Name: old.Name}, Added: added}); err != nil {
		return none, err
	}
	if len(retyped.Columns) > 0 {
		binder := *s.Binder
		binder.Derived = nil
		if err := binder.Rebind(ctx, c, retyped, rebind.In(d)); err != nil {
			return none, err
		}
	}
	if old.Query == next.Query && old.Home == next.Home && len(before) == len(after) {
		return none, nil
	}
	return s.Derived.Follow(ctx, c, d, old)
}

func (s *Definer) viewDefinition(ctx context.Context, c *catalog.Catalog, st parse.CreateView) (*catalog.StoredView, error) {
	plan, err := s.Reads.PlanView(ctx, s.Call, c, st.Query)
	if err != nil {
		return nil, err
	}
	shown, err := rebind.ViewColumns(ctx, s.Definition, s.Reads, plan, st.Query.Text)
	if err != nil {
		return nil, err
	}
	columns, err := resultcolumn.Named(shown, st.Columns)
	if err != nil {
		return nil, err
	}
	owner, err := s.Owner()
	if err != nil {
		return nil, err
	}
	return &catalog.StoredView{
		Namespace: s.NamespaceOf(st.View), Name: st.View.Name, Query: st.Query.Text, Home: s.Namespace,
		Columns: columns, Uses: plan.Uses, Owner: owner,
	}, nil
}

// DropView returns the mutations of DROP VIEW.
func (s *Definer) DropView(c *catalog.Catalog, st parse.DropView) ([]mutation.Mutation, error) {
	namespace := s.NamespaceOf(st.View)
	if v := c.StoredView(namespace, st.View.Name); v != nil {
		if err := authorize.For(c, s.Caller).RequireOwner(v.Object()); err != nil {
			return nil, err
		}
		return ddl.Edit(c).DropView(v, st.Cascade).Result()
	}
	t, err := c.Table(namespace, st.View.Name)
	switch {
	case err == nil:
		return nil, s.WithState(proposal.ErrWrongDrop(t), proposal.WrongObjectType)
	case st.IfExists:
		return nil, nil
	case problem.Is(err, problem.UnknownTable):
		return nil, problem.New(problem.UnknownTable, "view %s.%s does not exist", namespace, st.View.Name).WithHint("%s", problem.As(err).Hint)
	}
	return nil, err
}
