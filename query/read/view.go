package read

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"weak"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/references"
)

// maxViews is the largest number of views that one query may read, counted as often as they are
// used. A chain of views, each of which uses the next one twice, would otherwise make the query
// grow without limit.
const maxViews = 64

// expand returns a view as a subquery, and the scans in it. The view's query is checked again for
// each query that uses it. It reads its tables with the rights of the view's owner or invoker.
func (p *planner) expand(ctx context.Context, r *references.Table, v *catalog.StoredView, at *moment) (string, []scan, error) {
	if len(p.plan.Views) == maxViews {
		return "", nil, problem.New(problem.Unsupported, "the query opens more than %d views", maxViews)
	}
	text, err := p.viewQuery(v, parse.LongColumnsOf(r.Alias))
	if err != nil {
		return "", nil, inView(err, v)
	}
	sh, err := references.Of(ctx, p.db, text)
	if err != nil {
		return "", nil, inView(err, v)
	}
	invoker := cmp.Or(p.invoker, &p.caller)
	in := &planner{reader: p.reader, catalog: p.catalog, caller: authorize.ViewReader(p.catalog, v, *invoker), invoker: invoker, within: v, namespace: v.Home, Shape: sh, past: at, repeatable: p.repeatable, isolated: p.isolated, viewQuery: p.viewQuery}
	in.extents, in.strict = p.extents, p.strict
	in.plan = &Plan{Text: sh.Text, literals: sh.Literals, clock: sh.Clock, volatile: sh.Volatile, timed: sh.Timed, ticking: sh.Ticking, Views: append(p.plan.Views, v), past: p.plan.past}
	if err := in.rewrite(ctx); problem.Is(err, problem.Forbidden) && !v.Invoker {
		return "", nil, ownerDenied(v, err)
	} else if err != nil {
		return "", nil, inView(err, v)
	}
	p.plan.take(in.plan)
	p.narrowed = p.narrowed || in.narrowed
	before, behind := subquery(v, len(sh.Stars) > 0 && !in.hasChangedName(v))
	if typed := typedNulls(v, sh.Nulls); typed != "" {
		before, behind = "(SELECT * REPLACE ("+typed+") FROM "+before, behind+")"
	}
	sql := before + in.plan.sql + behind
	opening, closing := barriers(r, v, in.plan)
	closing.at = len(sql)
	return sql, slices.Concat([]scan{opening}, shifted(in.plan.scans(r.Listed), len(before)), []scan{closing}), nil
}

// ViewQuery returns the text that stands for a plain view in a query.
func ViewQuery(v *catalog.StoredView) string { return parse.WholeNumbers(queryOf(v)) }

// localView identifies a result of Engine.LocalView.
type localView struct {
	view *catalog.StoredView
	zone string
	long *extent.Set

	columns parse.LongColumns
	catalog weak.Pointer[catalog.Catalog] // set with columns, because the query then depends on the views that it reads
}

// viewQueries returns ViewQuery for a reader in a time zone. Without one, views keep those of their creators.
// Unless extents is nil, the queries suit the long values of their tables.
func (e *Engine) viewQueries(c *catalog.Catalog, zone string, extents *extent.Set) func(*catalog.StoredView, parse.LongColumns) (string, error) {
	return func(v *catalog.StoredView, columns parse.LongColumns) (text string, err error) {
		key := localView{view: v, zone: zone, columns: columns}
		if columns != "" {
			key.catalog = weak.Make(c)
		}
		if extents != nil && extents.OfView(c, v).IsLong() {
			key.long = cmp.Or(extents.Long(), extents)
		} else if zone == "" && columns == "" {
			return ViewQuery(v), nil
		}
		text, known := e.localViews.Get(key)
		if known {
			return text, nil
		}
		local := *v
		if local.Query, err = e.LocalView(c, v, zone, key.long, columns); err != nil {
			return "", err
		}
		text = ViewQuery(&local)
		e.localViews.Add(key, text)
		return text, nil
	}
}

// queryOf returns the query of a view as DuckDB is to read it. An earlier release may have stored
// it with fewer replacements. They would change the name that DuckDB gives to an expression, so a
// view with a *, whose columns are found by name, stays as it is if it has such a column.
func queryOf(v *catalog.StoredView) string {
	unnamed := func(c catalog.ViewColumn) bool { return strings.ContainsAny(c.Source, "('.") }
	if strings.Contains(v.Query, "*") && slices.ContainsFunc(v.Columns, unnamed) {
		return v.Query
	}
	return parse.Respelled(v.Query)
}

// subquery returns the text to put before and behind a view's query to give it the view's columns.
// The columns are named by their order, so that DuckDB may change the name that it gives to an
// expression. If the query has a *, they are found by name, because a view under the * may have
// been replaced by one that has them in another order.
func subquery(v *catalog.StoredView, star bool) (before, behind string) {
	columns := make([]string, len(v.Columns))
	for i, c := range v.Columns {
		columns[i] = sqlquote.Ident(c.Name)
		if star {
			columns[i] = sqlquote.Ident(c.Source) + " AS " + columns[i]
		}
	}
	list := strings.Join(columns, ", ")
	if star {
		return "(SELECT " + list + " FROM (", "))"
	}
	return "(SELECT * FROM (", ") AS v(" + list + "))"
}

// typedNulls returns the casts, joined by commas, that give columns without a type of their own the
// types that the view was created with.
func typedNulls(v *catalog.StoredView, nulls []references.Null) string {
	var casts []string
	for _, n := range nulls {
		if i := n.Index(len(v.Columns)); i >= 0 && v.Columns[i].Type != datum.Integer.String() {
			name := sqlquote.Ident(v.Columns[i].Name)
			casts = append(casts, "CAST("+name+" AS "+v.Columns[i].Type+") AS "+name)
		}
	}
	return strings.Join(casts, ", ")
}

// inView adds to a problem that it is in the view's query, and removes the position.
func inView(err error, v *catalog.StoredView) error {
	p := problem.As(err)
	if p == nil {
		return err
	}
	c := *p
	c.Position, c.Message = 0, "in view "+v.QualifiedName()+": "+p.Message
	return &c
}

// use records which columns of a table or view the query reads. If the query becomes a view, this
// is stored with it.
func (p *planner) use(r *references.Table, namespace, name string, columns []string) {
	at := slices.IndexFunc(p.plan.Uses, func(u catalog.ViewUse) bool { return u.Namespace == namespace && u.Name == name })
	if at < 0 {
		at = len(p.plan.Uses)
		p.plan.Uses = append(p.plan.Uses, catalog.ViewUse{Namespace: namespace, Name: name})
	}
	u := &p.plan.Uses[at]
	for _, c := range columns {
		if p.needs(r, c) && !slices.Contains(u.Columns, c) {
			u.Columns = append(u.Columns, c)
		}
	}
}

// needs reports whether the query may read a column of r, by its name, qualified or not, or by a *.
func (p *planner) needs(r *references.Table, column string) bool {
	if p.Natural || slices.ContainsFunc(p.Stars, func(s *references.Star) bool { return slices.Contains(s.Tables, r) }) {
		return true
	}
	known := func(table string) bool {
		return strings.EqualFold(table, r.Alias) || r.Alias == "" && strings.EqualFold(table, r.Name)
	}
	return slices.ContainsFunc(p.Columns, func(c references.Column) bool {
		for i, n := range c.Names {
			if strings.EqualFold(n, column) && (i == 0 || known(c.Names[i-1])) {
				return true
			}
		}
		return len(c.Names) == 1 && known(c.Names[0]) // the query uses the row as a whole
	})
}

// take adds the tables and views that a view reads to those of the query.
func (p *Plan) take(in *Plan) {
	p.Views, p.past = in.Views, in.past
	p.include(in)
}

// include adds the tables of another plan to those of p.
func (p *Plan) include(in *Plan) {
	p.enums, p.unknownType = append(p.enums, in.enums...), p.unknownType || in.unknownType
	p.clock, p.volatile = p.clock || in.clock, cmp.Or(p.volatile, in.volatile)
	p.timed, p.ticking = p.timed || in.timed, cmp.Or(p.ticking, in.ticking)
	for _, t := range in.Tables {
		if !slices.Contains(p.Tables, t) {
			p.Tables = append(p.Tables, t)
		}
	}
	for _, r := range in.readings {
		if !slices.Contains(p.readings, r) {
			p.readings = append(p.readings, r)
		}
	}
}

// Columns returns the columns that a query has as a subquery. There DuckDB gives different names to
// columns that have the same name in the query.
func (e *Engine) Columns(ctx context.Context, c *call.Call, p *Plan) ([]catalog.ViewColumn, error) {
	if err := p.misread(c); err != nil {
		return nil, err
	}
	const before = "SELECT * FROM ("
	q := *p
	q.edits = append([]edit{{with: before}}, p.edits...)
	snap, bound, err := e.openForColumns(ctx, c, p)
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	rows, err := snap.QueryInTime(ctx, before+bound.sql+") LIMIT 0", nil)
	if err != nil {
		return nil, q.readProblem(err)
	}
	defer rows.Close()
	shown := rows.Columns()
	columns := make([]catalog.ViewColumn, len(shown))
	for i, column := range p.columnsOf(shown) {
		columns[i] = catalog.ViewColumn{Name: column.Name, Source: shown[i].Name, Type: column.Type, Enum: rows.Enum(i)}
	}
	return columns, nil
}
