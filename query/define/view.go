package define

import (
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/result"
	"kalamlog.dev/kalam/query/write"
)

// CreateView checks the query as if it ran now, and stores its text.
func (e *Engine) CreateView(ctx context.Context, of call.Statement, once write.Once, st parse.CreateView) (result.Summary, error) {
	s := &statement{e, of, once}
	cat, home := s.Catalog(s.Materializer), s.NamespaceOf(st.View)
	if err := s.mayCreateIn(cat, home); err != nil {
		return result.Summary{}, err
	}
	if st.IfNotExists && cat.StoredView(home, st.View.Name) != nil {
		return result.Summary{Position: s.Log.Position()}, nil
	}
	def, err := s.viewDefinition(ctx, cat, st)
	if err != nil {
		return result.Summary{}, s.Inner(err, st.Query.Text)
	}
	var retyped []read.TypeChange
	if old := cat.StoredView(home, st.View.Name); old != nil && st.Replace && authorize.For(cat, s.Caller).RequireOwner(old.Object()) == nil {
		retyped = s.retypedColumns(ctx, cat, old, def)
	}
	return s.alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		if !c.OnlyTemporarySince(cat.Version()) {
			return nil, duck.ErrCatalogChanged
		}
		old := c.StoredView(def.Namespace, def.Name)
		var readers []mutation.Mutation
		if old != nil && st.Replace {
			if err := authorize.For(c, s.Caller).RequireOwner(old.Object()); err != nil {
				return nil, err
			}
			if err := checkNotInlined(c, old, def); err != nil {
				return nil, err
			}
			if readers, err = s.followViewChange(ctx, c, old, def, retyped); err != nil {
				return nil, err
			}
			def.Owner, def.Comment = old.Owner, old.Comment
		}
		if err := s.mayReadAs(c, def.Owner); err != nil {
			return nil, err
		}
		all, err := ddl.Edit(c).CreateView(def, st.Replace, s.Now).Result()
		if err != nil || old != nil {
			return append(all, readers...), call.At(err, st.View.Position)
		}
		return s.ownedByCaller(c, def.Object(), all)
	})
}

// planView plans a query that is to be stored, and checks that the caller may run it.
func (s *statement) planView(ctx context.Context, c *catalog.Catalog, query parse.Select) (*read.Plan, error) {
	plan, err := s.Reads.Plan(ctx, s.Call, c, query)
	if err != nil {
		return nil, err
	}
	if plan.HasParameters() {
		return nil, problem.New(problem.InvalidDefinition, "a view has no parameters")
	}
	if err := plan.CheckCallerWords(); err != nil {
		return nil, err
	}
	if plan.FindsColumns() {
		return nil, problem.New(problem.InvalidDefinition, "the columns of a view do not change with its rows").
			WithHint("name the values that become columns: PIVOT t ON state IN ('new', 'paid')")
	}
	return plan, s.Reads.CheckRights(s.Call, plan)
}

func (s *statement) viewDefinition(ctx context.Context, c *catalog.Catalog, st parse.CreateView) (*catalog.StoredView, error) {
	plan, err := s.planView(ctx, c, st.Query)
	if err != nil {
		return nil, err
	}
	shown, err := s.Reads.Columns(ctx, s.Call, plan)
	if err != nil {
		return nil, err
	}
	if one := parse.PlainQuery(st.Query.Text); one != nil {
		if t, err := c.Table(s.NamespaceOf(one.From.Table), one.From.Table.Name); err == nil {
			keepDeclared(shown, one.Items, t.Schema())
		}
	}
	for i := range shown {
		char, ok := s.chars()[i]
		shown[i].Char, shown[i].Width = ok, char.Width
	}
	columns, err := viewColumns(shown, st.Columns)
	if err != nil {
		return nil, err
	}
	owner, err := s.owner()
	if err != nil {
		return nil, err
	}
	return &catalog.StoredView{
		Namespace: s.NamespaceOf(st.View), Name: st.View.Name, Query: st.Query.Text, Home: s.Namespace,
		Columns: columns, Uses: plan.Uses, Owner: owner,
	}, nil
}

// keepDeclared gives those columns of a query that are plain columns of its table the types that
// they are declared with there: VARCHAR(5), not TEXT.
func keepDeclared(shown []catalog.ViewColumn, items []parse.SelectItem, s *row.Schema) {
	types := declaredTypes(items, s)
	for i := range shown {
		if len(types) == len(shown) && types[i].Kind != datum.Null {
			shown[i].Type = types[i].Declared()
		}
	}
}

// viewColumns gives the columns of a query the names of the view's list, which may be shorter.
func viewColumns(shown []catalog.ViewColumn, names []string) ([]catalog.ViewColumn, error) {
	if len(names) > len(shown) {
		return nil, problem.New(problem.InvalidDefinition, "the view names %d columns and its query has %d", len(names), len(shown))
	}
	for i := range shown {
		if i < len(names) {
			shown[i].Name = names[i]
		}
		if slices.ContainsFunc(shown[:i], func(o catalog.ViewColumn) bool { return strings.EqualFold(o.Name, shown[i].Name) }) {
			return nil, problem.New(problem.DuplicateColumn, "column %q appears twice", shown[i].Name)
		}
	}
	return shown, nil
}

func (s *statement) dropView(c *catalog.Catalog, st parse.DropView) ([]mutation.Mutation, error) {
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
		return nil, s.withState(errWrongDrop(t), wrongObjectType)
	case st.IfExists:
		return nil, nil
	case problem.Is(err, problem.UnknownTable):
		return nil, problem.New(problem.UnknownTable, "view %s.%s does not exist", namespace, st.View.Name).WithHint("%s", problem.As(err).Hint)
	}
	return nil, err
}
