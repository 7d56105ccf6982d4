package read

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/read/references"
)

// Retarget returns v with another name for a table or view that it reads. The old name becomes an alias.
func (e *Engine) Retarget(ctx context.Context, c *catalog.Catalog, v *catalog.StoredView, from, to catalog.ViewUse) (*catalog.StoredView, error) {
	return e.followRename(ctx, c, v, from.String(), func(p *planner, use *catalog.ViewUse) bool {
		use.Namespace, use.Name = to.Namespace, to.Name
		return p.replaceTable(from.Namespace, from.Name, func(r *references.Table) string { return p.takeHistory(r, to.Namespace, to.Name) })
	})
}

// RenameColumn returns v with another name for a column of t that it uses. Its own columns keep their
// names. Unless each reference can safely be replaced, a subquery gives the column its old name.
func (e *Engine) RenameColumn(ctx context.Context, c *catalog.Catalog, v *catalog.StoredView, t *catalog.Table, from, to string) (*catalog.StoredView, error) {
	return e.followRename(ctx, c, v, t.QualifiedName(), func(p *planner, use *catalog.ViewUse) bool {
		used := use.Columns
		use.Columns = slices.Clone(used)
		use.Columns[slices.Index(used, from)] = to
		return p.renameReferences(t, from, to) || p.unrecordedRead(t.Namespace, t.Name, duck.VisibleColumns(t), nil) == "" &&
			p.replaceTable(t.Namespace, t.Name, func(r *references.Table) string { return p.withOldName(r, t, used, from, to) })
	})
}

// followRename returns v after follow has edited its query and its use of a relation.
func (e *Engine) followRename(ctx context.Context, c *catalog.Catalog, v *catalog.StoredView, relation string, follow func(*planner, *catalog.ViewUse) bool) (*catalog.StoredView, error) {
	r, err := e.reader()
	if err != nil {
		return nil, err
	}
	sh, err := references.Of(ctx, r.db, queryOf(v))
	refusal := v.Prevents("uses %s in a way that cannot follow a rename", relation).
		WithHint("drop the view first, and create it again with the new name")
	if err != nil {
		return nil, cmp.Or[error](ctx.Err(), refusal.Because(err))
	}
	next := *v
	next.Uses = slices.Clone(v.Uses)
	use := &next.Uses[slices.IndexFunc(v.Uses, func(u catalog.ViewUse) bool { return u.String() == relation })]
	p := &planner{reader: r, catalog: c, within: v, namespace: v.Home, Shape: sh, plan: &Plan{Text: queryOf(v)}}
	complete := follow(p, use)
	if err = p.plan.apply(); err == nil {
		_, err = references.Of(ctx, r.db, p.plan.sql)
	}
	if err != nil || !complete {
		return nil, refusal
	}
	next.Query = p.plan.sql
	return &next, nil
}

// replaceTable replaces the references to a table, and reports whether it has found all and none of
// the replacements is empty.
func (p *planner) replaceTable(namespace, table string, replacement func(*references.Table) string) (found bool) {
	for _, r := range p.Tables {
		names, starts, end := p.tableName(r)
		if len(names) == 0 {
			return false
		}
		if n, name := p.inNamespace(names); r.CTE || n != namespace || name != table {
			continue
		}
		with := replacement(r)
		if with == "" {
			return false
		}
		if r.Alias == "" {
			with += " AS " + sqlquote.Ident(table)
		}
		p.plan.edits, found = append(p.plan.edits, edit{at: starts[0], end: end, with: with}), true
	}
	p.removeColumnSchemas()
	return found
}

// takeHistory removes the CHANGES or AS OF around r from the text, and returns the name of a table with it.
func (p *planner) takeHistory(r *references.Table, namespace, name string) string {
	_, _, end := p.tableName(r)
	item := sqlquote.Ident(namespace) + "." + sqlquote.Ident(name)
	take := func(at, end int) string {
		p.plan.edits = append(p.plan.edits, edit{at: at, end: end})
		return p.plan.Text[at:end]
	}
	if c := p.changesOf(r); c != nil {
		return take(c.Start, c.At) + item + take(end, c.End)
	}
	if i := p.asOfAfter(end); i >= 0 {
		return item + " " + take(p.AsOf[i].At, p.AsOf[i].End)
	}
	return item
}

// renameReferences replaces the references to a column, if that keeps the meaning of the query.
func (p *planner) renameReferences(t *catalog.Table, from, to string) bool {
	isTable := func(r *references.Table) bool { return p.isNamed(r, t.Namespace, t.Name) }
	columnsOf := func(r *references.Table) []string { // with the later ones, which the new name could mean
		names, _, _ := p.tableName(r)
		if len(names) == 0 {
			return nil
		}
		return p.allColumnNames(p.inNamespace(names))
	}
	all, ok := p.Renamable(columnsOf, isTable, from, to)
	for _, name := range all {
		with := sqlquote.Ident(to)
		if name.Item {
			with += " AS " + sqlquote.Ident(from)
		}
		p.plan.edits = append(p.plan.edits, edit{at: name.At, end: name.End, with: with})
	}
	return ok
}

// withOldName returns a subquery that has the used columns of t as they were before a rename. It
// returns "" if that would change the columns of a star.
func (p *planner) withOldName(r *references.Table, t *catalog.Table, used []string, from, to string) string {
	hidden, source := p.namedHidden(r), " FROM "+p.takeHistory(r, t.Namespace, t.Name)+")"
	switch {
	case r.Listed && len(p.Stars) > 0 && slices.ContainsFunc(p.within.Columns, isNamedAfterSubquery):
		return ""
	case p.changesOf(r) != nil: // its star has the system columns
		return "(SELECT * RENAME (" + sqlquote.Ident(to) + " AS " + sqlquote.Ident(from) + ")" + source
	case len(hidden) > 0 && p.needs(r, ""):
		return ""
	}
	var items []string
	for _, c := range duck.FullColumns(t) {
		switch {
		case c == from:
			items = append(items, sqlquote.Ident(to)+" AS "+sqlquote.Ident(from))
		case slices.Contains(hidden, c), slices.Contains(used, c) && !slices.Contains(p.hiddenOf(r), c):
			items = append(items, sqlquote.Ident(c))
		}
	}
	return "(SELECT " + strings.Join(items, ", ") + source
}

func isNamedAfterSubquery(c catalog.ViewColumn) bool { return strings.Contains(c.Source, "(SELECT ") }
