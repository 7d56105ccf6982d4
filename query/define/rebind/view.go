package rebind

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/define/resultcolumn"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/read"
)

// view binds a view of any kind again, if what it reads has changed.
func (r *rebinder) view(ctx context.Context, d *ddl.Editor, dependent Dependent) error {
	v := dependent.View
	affected := r.change.isNamedBy(v) || r.change.Function != "" && dependent.Table != nil && dependent.Calls(r.change.Function)
	for _, column := range r.columns {
		if column.Alike || !column.IsReadBy(v) {
			continue
		}
		affected = true
		if column.Reinterprets && r.Reads.AffectsView(ctx, r.before, column, v) {
			return cmp.Or(ctx.Err(), r.refusal(dependent, errReinterpreted(column)))
		}
	}
	if dependent.Table != nil {
		return r.derivedTable(ctx, d, dependent, affected)
	}
	next := v
	if affected {
		readable, err := r.readable(d)
		if err == nil {
			next, err = r.plainView(ctx, readable.Catalog, dependent)
		}
		if err != nil {
			return r.refusal(dependent, err)
		}
	}
	r.columns = append(r.columns, RetypedView(v, next.Columns)...)
	if r.change.Label != nil {
		r.columns = append(r.columns, r.change.Label.columnsOfView(v)...)
	}
	r.replaced[v.QualifiedName()] = !reflect.DeepEqual(v, next)
	if !reflect.DeepEqual(d.Catalog.StoredView(v.Namespace, v.Name), next) {
		d.CreateView(next, true, v.Created)
	}
	return d.Err()
}

// refusal is Dependent.Refusal, but tells the cause only to the owner of a view or policy, whose text it can quote.
func (r *rebinder) refusal(d Dependent, cause error) error {
	if problem.As(cause) != nil && authorize.For(r.before, r.Caller).RequireOwner(d.Object()) != nil {
		cause = problem.New(problem.DependentObjects, "its definition depends on the old one")
	}
	return d.Refusal(cause)
}

// query returns the query of a view for c. st is nil unless that is a translation.
func (r *rebinder) query(ctx context.Context, c *catalog.Catalog, d Dependent) (query string, st *pgsql.Statement, err error) {
	switch {
	case pgsql.IsTranslatedView(d.View.Query):
	case r.change.replacesEnum():
		query, err = r.relabeledView(d.View)
		return query, nil, err
	default:
		query, err = r.relabeled(d.View.Query)
		return query, nil, err
	}
	translator, err := r.rebinding(r.before, c, r.change, d)
	if err != nil {
		return "", nil, err
	}
	translator.Edit = r.relabeled
	return translator.View(d.View, func() (string, error) {
		query, _, err := r.Reads.Restate(ctx, r.before, d.View)
		return query, err
	})
}

// plainView returns the definition of a plain view for c. Its columns keep their names.
func (r *rebinder) plainView(ctx context.Context, c *catalog.Catalog, d Dependent) (*catalog.StoredView, error) {
	query, st, err := r.query(ctx, c, d)
	if err != nil {
		return nil, err
	}
	next := *d.View
	next.Query, next.Columns = query, slices.Clone(next.Columns)
	after, err := r.describe(ctx, c, &next, st)
	if st != nil {
		for i := range min(len(after), len(next.Columns)) {
			after[i].Name = next.Columns[i].Name
			next.Columns[i] = after[i]
		}
		return &next, err
	}
	before, broken := r.describe(ctx, r.before, d.View, nil)
	switch {
	case problem.As(broken) != nil:
		return &next, nil //nolint:nilerr // the view was already invalid, so the change does not break it
	case err != nil || broken != nil || len(before) != len(after):
		return &next, cmp.Or(err, broken)
	}
	for i, column := range next.Columns {
		at := slices.IndexFunc(before, func(o catalog.ViewColumn) bool { return o.Source == column.Source })
		if at < 0 {
			at = i
		}
		if at < len(before) && !reflect.DeepEqual(before[at], after[at]) {
			next.Columns[i] = after[at]
			next.Columns[i].Name, next.Columns[i].Source = column.Name, column.Source
		}
	}
	return &next, nil
}

// describe returns the columns of the query of v in c. With a translation, it also sets v.Uses.
func (r *rebinder) describe(ctx context.Context, c *catalog.Catalog, v *catalog.StoredView, st *pgsql.Statement) ([]catalog.ViewColumn, error) {
	in := r.callIn(c, v.Namespace)
	in.Namespace, in.Translated = v.Home, st != nil
	var plan *read.Plan
	var err error
	if st != nil {
		in.Unscaled, in.Chars, in.Aliases = st.Unscaled, st.Chars, st.Aliases
		plan, err = r.Reads.Plan(ctx, in, c, parse.Select{Text: v.Query})
	} else {
		plan, err = r.Reads.PlanStored(ctx, in, c, v)
	}
	if err != nil {
		return nil, err
	}
	if st != nil {
		v.Uses = plan.Uses
	}
	return ViewColumns(ctx, r.Begin(call.Statement{Call: in, Text: v.Query}, r.Once), r.Reads, plan, v.Query)
}

// ViewColumns returns the columns that a plain view stores for the plan of its query.
func ViewColumns(ctx context.Context, s *proposal.Definition, reads *read.Engine, plan *read.Plan, query string) ([]catalog.ViewColumn, error) {
	shown, err := reads.Columns(ctx, s.Call, plan)
	if err != nil {
		return nil, err
	}
	if one := parse.PlainQuery(query); one != nil {
		if t := s.Catalog(s.Materializer).TableNamed(s.NamespaceOf(one.From.Table), one.From.Table.Name); t != nil {
			keepDeclared(shown, one.Items, t.Schema())
		}
	}
	for i := range shown {
		char, ok := s.CharColumns()[i]
		shown[i].Char, shown[i].Width, shown[i].Aliased = ok, char.Width, cmp.Or(shown[i].Aliased, s.AliasedColumn(i))
		if slices.Contains(s.Unscaled, i) && s.Writer.Has(feature.Routines) {
			shown[i].Width = 1
		}
	}
	return shown, nil
}

// keepDeclared gives those columns of a query that are plain columns of its table the types that
// they are declared with there: VARCHAR(5), not TEXT.
func keepDeclared(shown []catalog.ViewColumn, items []parse.SelectItem, s *row.Schema) {
	types := resultcolumn.DeclaredTypes(items, s)
	for i := range shown {
		switch {
		case len(types) != len(shown) || types[i].Kind == datum.Null:
		case parse.IsGrownNumeric(types[i]): // NUMERIC would stand for the initial scale
		case types[i].WithoutDomain().HasAlias():
			shown[i].Aliased = new(types[i].WithoutDomain())
		default:
			shown[i].Type = types[i].WithoutDomain().Declared()
		}
	}
}

// RetypedView returns the columns of v that have another type among next.
func RetypedView(v *catalog.StoredView, next []catalog.ViewColumn) (all []read.TypeChange) {
	for _, old := range v.Columns {
		i := slices.IndexFunc(next, func(c catalog.ViewColumn) bool { return c.Name == old.Name })
		if i < 0 {
			continue
		}
		from, to := columnOf(old), columnOf(next[i])
		if unknown := from.Type.Kind == datum.Null || to.Type.Kind == datum.Null; unknown && old.Type != next[i].Type || !bindsAlike(from, to) || old.Enum != next[i].Enum {
			all = append(all, read.TypeChange{
				Namespace: v.Namespace, Name: v.Name, Column: old.Name, Reinterprets: unknown || reinterprets(from.Type, to.Type) || old.Enum != "" && to.Type.Base().Kind == datum.Text,
			})
		}
	}
	return all
}

// columnOf returns the column of a table that resembles c. Its type is zero if no table can have it.
func columnOf(c catalog.ViewColumn) (column row.Column) {
	switch t, err := datum.ParseType(strings.Replace(c.Type, "HUGEINT", "DECIMAL(38,0)", 1)); {
	case c.Aliased != nil:
		column.Type = *c.Aliased
	case c.Enum != "":
		column.Type.Kind = datum.Text
	case err == nil && strings.TrimRight(c.Type, "[]") == "NUMERIC":
		column.Type = t.AsColumn()
	case err == nil:
		column.Type = t
	}
	if c.Char {
		column.Spelling = "bpchar"
	}
	return column
}

// derivedTable binds a materialized view or a queue again. affected tells that its own query may change.
func (r *rebinder) derivedTable(ctx context.Context, d *ddl.Editor, dependent Dependent, affected bool) (err error) {
	v, t := dependent.View, dependent.Table
	isReplaced := func(u catalog.ViewUse) bool { return r.replaced[u.String()] }
	if r.Derived == nil {
		if t.Derived.Generations()[0].Refresh > 0 && (affected || slices.ContainsFunc(v.Uses, isReplaced)) {
			return v.Prevents("depends on the types of the columns that it reads").WithHint(refusalHint, v.Noun())
		}
		return nil
	}
	query := v.Query
	if affected {
		if query, _, err = r.query(ctx, d.Catalog, dependent); err != nil {
			return r.refusal(dependent, err)
		}
	}
	if l := r.change.Label; l != nil && l.Convert == nil && t.AppendsResults() && (query != v.Query || slices.ContainsFunc(v.Uses, isReplaced)) {
		return v.Prevents("names a renamed label of a key or an array").WithHint(refusalHint, v.Noun())
	}
	if err := r.replan(ctx, d, t, query); err != nil {
		return err
	}
	r.columns = append(r.columns, Retyped(t, d.Catalog.TableNamed(t.Namespace, t.Name).Schema()).Columns...)
	if r.change.Label != nil {
		r.columns = append(r.columns, r.change.Label.columnsOfView(v)...)
	}
	return nil
}

// replan gives t a generation for query. DuckDB must bind that of a view with refresh.
func (r *rebinder) replan(ctx context.Context, d *ddl.Editor, t *catalog.Table, query string) error {
	if t.Derived.Generations()[0].Refresh == 0 || d.Catalog.IsPrivate() {
		return r.Derived.Rebind(ctx, r.before, d, t, query)
	}
	earlier, _ := d.Result() // readable returns the error
	private, err := r.readable(d)
	if err != nil {
		return err
	}
	all, err := private.Add(nil, r.Derived.Rebind(ctx, r.before, private, t, query)).Result()
	if err != nil {
		return err
	}
	return d.Add(all[len(earlier):], nil).Apply()
}
