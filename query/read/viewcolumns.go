package read

import (
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/references"
)

// A view is stored as text, so its names and stars are resolved again for each query. A column that
// was added or renamed since could capture one of them. Such columns are hidden from the view.

// laterColumns returns those of the columns of r that the query of a view could read now, but could
// not when the view was created. It is empty for the user's own query.
func (p *planner) laterColumns(r *references.Table, namespace, name string, columns []string) (later []string) {
	if p.within == nil {
		return nil
	}
	i := slices.IndexFunc(p.within.Uses, func(u catalog.ViewUse) bool { return u.Namespace == namespace && u.Name == name })
	if i < 0 {
		return nil
	}
	for _, c := range columns {
		if !slices.Contains(p.within.Uses[i].Columns, c) && p.needs(r, c) {
			later = append(later, c)
		}
	}
	return later
}

// resolveAsCreated is resolve without the later columns.
func (p *planner) resolveAsCreated(ctx context.Context, r *references.Table, at *moment, namespace, name string) (string, []scan, error) {
	later := p.laterColumns(r, namespace, name, p.allColumnNames(namespace, name))
	if len(later) == 0 {
		return p.resolve(ctx, r, at, namespace, name)
	}
	// A condition with such a name is about a column of another table.
	r.Where = slices.DeleteFunc(slices.Clone(r.Where), func(c references.Conjunct) bool {
		return slices.ContainsFunc(later, func(l string) bool { return strings.EqualFold(l, c.Column[len(c.Column)-1]) })
	})
	sql, scans, err := p.resolve(ctx, r, at, namespace, name)
	for i, c := range later {
		later[i] = sqlquote.Ident(c)
	}
	p.narrowed = true
	before := "(SELECT * EXCLUDE (" + strings.Join(later, ", ") + ") FROM "
	return before + sql + ")", shifted(scans, len(before)), err
}

// hasChangedName reports whether DuckDB may now give a column of v another name than when v was
// created. It names a subquery after its text, which has the lists of later columns.
func (p *planner) hasChangedName(v *catalog.StoredView) bool {
	return slices.ContainsFunc(v.Columns, func(c catalog.ViewColumn) bool {
		return isNamedAfterSubquery(c) && (p.narrowed || strings.Contains(c.Source, "* EXCLUDE ("))
	})
}

// CheckColumnChange returns an error if columns cannot be added to a table or view, or removed from
// it, because a view would read them in a way that its Uses do not record: by #2, t(a, b),
// name.upper(), or PIVOT without GROUP BY. Such columns cannot be told from later ones.
func (e *Engine) CheckColumnChange(ctx context.Context, c *catalog.Catalog, namespace, name string, columns []string) error {
	if len(columns) == 0 {
		return nil
	}
	return e.eachViewOf(ctx, c, namespace, name, func(p *planner, _ catalog.ViewUse) error {
		column := p.unrecordedRead(namespace, name, columns, columns)
		if column == "" {
			return nil
		}
		return p.within.Prevents("depends on whether %s.%s has a column %q", namespace, name, column).
			WithHint("drop the view first, or replace it by one that names its columns: without #2, t(a, b), name.upper() or PIVOT without GROUP BY")
	})
}

// CheckColumnOrder returns an error if next cannot replace old, because another view has a * that
// would get the same columns in another order.
func (e *Engine) CheckColumnOrder(ctx context.Context, c *catalog.Catalog, old, next *catalog.StoredView) error {
	before, after := old.ColumnNames(), next.ColumnNames()
	return e.eachViewOf(ctx, c, old.Namespace, old.Name, func(p *planner, use catalog.ViewUse) error {
		unused := func(column string) bool {
			return !slices.Contains(use.Columns, column) || !slices.Contains(after, column)
		}
		if slices.Equal(slices.DeleteFunc(slices.Clone(before), unused), slices.DeleteFunc(slices.Clone(after), unused)) {
			return nil
		}
		// No column has the empty name, so only a query that reads whole rows needs it.
		if !slices.ContainsFunc(p.Tables, func(r *references.Table) bool { return p.isNamed(r, old.Namespace, old.Name) && p.needs(r, "") }) {
			return nil
		}
		return p.within.Prevents("depends on the order of the columns of %s", old.QualifiedName()).
			WithHint("keep their order, or first replace that view by one that names its columns")
	})
}

// eachViewOf calls f with a planner for the query of each view that reads a table or view.
func (e *Engine) eachViewOf(ctx context.Context, c *catalog.Catalog, namespace, name string, f func(*planner, catalog.ViewUse) error) error {
	for _, v := range c.StoredQueries() {
		i := slices.IndexFunc(v.Uses, func(u catalog.ViewUse) bool { return u.Namespace == namespace && u.Name == name })
		if i < 0 {
			continue
		}
		r, err := e.reader()
		if err != nil {
			return err
		}
		sh, err := references.Of(ctx, r.db, queryOf(v))
		if err != nil {
			return inView(err, v)
		}
		if err := f(&planner{reader: r, catalog: c, within: v, namespace: v.Home, Shape: sh}, v.Uses[i]); err != nil {
			return err
		}
	}
	return nil
}

// isNamed reports whether r refers to the table or view with the given name.
func (p *planner) isNamed(r *references.Table, namespace, name string) bool {
	names, _, _ := p.tableName(r)
	if len(names) == 0 {
		return false
	}
	itsNamespace, itsName := p.inNamespace(names)
	return itsNamespace == namespace && itsName == name
}

// unrecordedRead returns one of columns that the query would read of a table or view although needs
// does not report it, or "". It assumes that the table or view also has the added columns.
func (p *planner) unrecordedRead(namespace, name string, columns, added []string) string {
	isChanged := func(r *references.Table) bool { return p.isNamed(r, namespace, name) }
	columnsOf := func(r *references.Table) []string {
		if isChanged(r) {
			return slices.Concat(p.columnNames(r), added)
		}
		return p.columnNames(r)
	}
	for _, r := range p.Tables {
		if r.Renamed == 0 || r.CTE || !isChanged(r) {
			continue
		}
		for i, column := range p.columnNames(r) {
			if i < r.Renamed && slices.Contains(columns, column) {
				return column
			}
		}
	}
	for _, read := range p.Reads(columnsOf) {
		if isChanged(read.Table) && slices.Contains(columns, read.Column) && !p.needs(read.Table, read.Column) {
			return read.Column
		}
	}
	return ""
}

// PlanView plans a query that is to be stored, and checks that the caller may run it.
func (e *Engine) PlanView(ctx context.Context, of *call.Call, c *catalog.Catalog, query parse.Select) (*Plan, error) {
	plan, err := e.Plan(ctx, of, c, query)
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
	return plan, e.CheckRights(of, plan)
}
